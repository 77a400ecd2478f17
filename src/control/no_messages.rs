//! Detects that no message of a cluster can be read, although it should be: often the addresses are
//! those for clients, or the traffic is encrypted.

use super::Control;
use crate::datapath::monitor::counts::Tally;
use crate::time::Nanos;

/// After this long a message was read from any cluster that is up: heartbeats come every second at
/// least.
const TIMEOUT: Nanos = Nanos::from_secs(5);

impl Control<'_> {
    /// Whether the wire is watched for messages, and none was read so far.
    pub(super) fn has_no_messages(&self) -> bool {
        let is_silent = |tally: &Tally| tally.missed() == 0 && tally.kinds().all(|(_, n)| n == 0);
        self.attached.tally().is_some_and(is_silent)
    }

    /// Whether only the wire could show who leads, and no message was read. Then rules that need a
    /// leader are not waited for beyond the run's time.
    pub(super) fn waits_in_vain(&self) -> bool {
        self.has_no_messages() && !self.disturb.can_ask()
    }

    /// Warns once if rules need messages and none was read for a while, or until the end.
    pub(super) fn warn_of_silence(&mut self, is_over: bool) {
        let table = &self.attached.table;
        let Some(protocol) = table.protocol.filter(|_| !self.reported.silence) else { return };
        let needs =
            table.needs_messages() || (self.disturb.is_waiting() && !self.disturb.can_ask());
        if !needs || !(is_over || self.t() >= TIMEOUT) || !self.has_no_messages() {
            return;
        }
        self.reported.silence = true;
        let at = table.nodes.first().and_then(|node| node.endpoints.first());
        let at = at.map_or(String::new(), |at| format!(", such as {}", at.socket_addr()));
        self.warn(format!(
            "no Raft message of {} was seen at the addresses in `cluster.nodes`{at}: use the ports \
             at which the nodes reach each other, not those for clients; TLS needs --read-tls, or \
             `peer_tls` in the adapter",
            protocol.name,
        ));
    }
}
