//! Detects peer packets that bypass the rules. This is reported at once, and the result is
//! undecided from then on.

use super::{Control, RULES_LOOK};
use crate::kernel::firewall::bypass_check::Gap;
use crate::results::gap::{self, Missing};
use crate::time::Nanos;

/// The most gaps that the main thread records. One is enough for the verdict.
const GAPS_MAX: usize = 200;

impl Control<'_> {
    /// Looks for all gaps at the end of the run, and for nodes that are still absent.
    pub(super) fn look_at_last(&mut self) {
        if let Err(error) = self.follow(true) {
            self.passed_unseen(format!("at the end raftq could not find its nodes: {error}"));
        }
        self.await_added_rules();
        self.check_client_ports();
        self.judge_steps();
        self.look_at_sockets(true);
        self.look_for_gaps(None);
    }

    /// Looks for changes of raftq's rules by other programs, and for nodes that have moved. `due`
    /// is when the main thread is needed for a fault.
    pub(super) fn look_for_gaps(&mut self, due: Option<Nanos>) {
        self.look_at_sockets(false);
        let gaps = self.attached.gaps(due);
        let removed = gaps.iter().filter(|(_, gap)| *gap == Gap::Removed);
        let removed: Vec<&str> = removed.map(|(place, _)| place.as_str()).collect();
        let mut found = Vec::new();
        if !removed.is_empty() {
            found.push(format!(
                "raftq's iptables rules were found removed or changed by another program ({}): \
                 packets pass unseen",
                removed.join(", ")
            ));
        }
        found.extend(gaps.iter().filter_map(|(place, gap)| sentence(place, gap)));
        if !self.look.nodes_moved {
            let moved = self.attached.moved_nodes();
            self.look.nodes_moved = !moved.is_empty();
            if self.look.nodes_moved {
                found.push(format!(
                    "nodes were found in another namespace than before, or in none ({}): their \
                     packets pass unseen; attach again",
                    moved.join(", ")
                ));
            }
        }
        let seconds = self.t().as_secs_f64();
        for what in found {
            self.passed_unseen(format!("{seconds:.1} s after the start {what}"));
        }
        let (losses, copies) = (self.attached.losses(), self.attached.arrived());
        self.look.growth.read(seconds, &self.attached.counters, losses, copies.as_deref());
    }

    /// Warns that packets may have bypassed the rules, and records the gap.
    pub(super) fn passed_unseen(&mut self, what: String) {
        self.report_gap(Missing::Packets, what);
    }

    /// Warns of a gap that began since the last regular check, and records it.
    pub(super) fn report_gap(&mut self, missing: Missing, cause: String) {
        let now = self.t();
        let span = (now.saturating_sub(RULES_LOOK).as_secs_f64(), now.as_secs_f64());
        let gaps = &mut self.end.gaps;
        if gaps.len() < GAPS_MAX || gaps.iter().all(|gap| gap.missing != missing) {
            gaps.push(gap::Gap::new(missing, &cause, span));
        }
        self.warn(cause);
    }
}

fn sentence(place: &str, gap: &Gap) -> Option<String> {
    Some(match gap {
        // The caller names all such places in one sentence.
        Gap::Removed => return None,
        Gap::Unbridged(why) => format!(
            "bridges in {place} hide their packets from iptables ({why}): packets pass unseen"
        ),
        Gap::Unread(why) => format!(
            "cannot read the iptables rules in {place} any more ({why}): packets may pass unseen"
        ),
        Gap::Taken { rule, is_new: true, .. } => format!(
            "another program's rule `{rule}` was found before raftq's in {place}: packets that it \
             takes pass unseen; remove it, or make it more specific"
        ),
        Gap::Taken { rule, packets, .. } => format!(
            "the rule `{rule}`, which comes before raftq's in {place}, had taken {packets} \
             packets: those of peers passed unseen; make it more specific"
        ),
    })
}
