//! What a run has shown from outside: at the nodes, to the clients of the API, and in its result.

use crate::script::{Input, Ms, NODES};
use raftq_common::time::Nanos;
use raftq_core::wire::Kind;
use raftq_nemesis::Happened;
use raftq_results::gap::Gap;
use std::fmt;

/// Later than everything, with room for sums.
pub(crate) const NEVER: Ms = 1 << 40;

#[derive(Debug, Default)]
pub(crate) struct History {
    /// The longest that raftq takes to react.
    pub(crate) margin: Ms,
    /// The largest error of the times in here.
    pub(crate) jitter: Ms,
    pub(crate) inputs: Vec<Sent>,
    /// Who leads from each time on. All but the first were elected then.
    pub(crate) leaders: Vec<(Ms, Option<usize>)>,
    pub(crate) packets: Vec<Packet>,
    pub(crate) jobs: Vec<JobRecord>,
    /// What the cluster could do at each heartbeat, if its nodes are asked.
    pub(crate) rounds: Vec<Round>,
    pub(crate) events: Vec<Happened>,
    /// From when to when raftq was stopped.
    pub(crate) stops: Vec<(Ms, Ms)>,
    /// The faults that were in force when raftq stopped or ended.
    pub(crate) left: Vec<(Ms, usize, String)>,
    /// When raftq released the cluster for good.
    pub(crate) end: Ms,
    /// Why raftq did not start.
    pub(crate) refusal: Option<String>,
    pub(crate) exit_code: u8,
    pub(crate) gaps: Vec<Gap>,
}

#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) at: Ms,
    pub(crate) input: Input,
    pub(crate) replies: Vec<Reply>,
}

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) at: Ms,
    pub(crate) is_ok: bool,
    pub(crate) text: String,
}

/// A datagram with the payload `ping`. Each is a flow of its own, so none waits for another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packet {
    pub(crate) sent: Ms,
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) kind: Kind,
    pub(crate) arrived: Option<Ms>,
    /// False if a pause of a real node has falsified these times.
    pub(crate) is_timed: bool,
}

/// One round of heartbeats.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    pub(crate) at: Ms,
    /// Whether a fault of raftq has affected it.
    pub(crate) is_disturbed: bool,
    /// Whether those faults alone have left a quorum.
    pub(crate) is_spared: bool,
    /// The same for a quorum without each node.
    pub(crate) is_spared_without: [bool; NODES],
    pub(crate) commits: bool,
}

/// An action on a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct JobRecord {
    pub(crate) action: &'static str,
    pub(crate) node: usize,
    pub(crate) undo: bool,
    pub(crate) keeps_down: bool,
    pub(crate) ordered: Ms,
    pub(crate) done: Ms,
    pub(crate) result: JobEnd,
    /// The names of the rules that packets met when it was ordered.
    pub(crate) active_rules: Vec<String>,
    /// The node's process afterwards, if that was seen.
    pub(crate) leaves: Option<Process>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Process {
    Runs,
    Paused,
    Down,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum JobEnd {
    #[default]
    Done,
    Failed,
    /// It has failed to undo a fault.
    Left,
}

pub(crate) fn ms(time: Nanos) -> Ms {
    time.0.div_ceil(1_000_000).cast_signed().min(NEVER)
}

pub(crate) fn nanos(time: Ms) -> Nanos {
    Nanos::from_millis(time.max(0).cast_unsigned())
}

impl fmt::Display for JobRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{} n{}", if self.undo { "undo " } else { "" }, self.action, self.node + 1)
    }
}

/// Everything but the packets, in the order of time.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines: Vec<_> = self.events.iter().map(|it| (ms(it.t), it.to_string())).collect();
        for job in &self.jobs {
            lines.push((job.ordered, format!("job: {job}, {:?} at {}", job.result, job.done)));
        }
        let replies = self.inputs.iter().flat_map(|sent| &sent.replies);
        lines.extend(
            replies.map(|it| (it.at, format!("reply: {}", if it.is_ok { "ok" } else { &it.text }))),
        );
        lines.sort_by_key(|line| line.0);
        lines.truncate(80);
        lines.extend(self.gaps.iter().map(|gap| (self.end, format!("gap: {}", gap.cause))));
        lines.push((self.end, format!("exit code {}", self.exit_code)));
        lines.iter().try_for_each(|(at, line)| writeln!(f, "# {at:6} {}", line.replace('\n', "")))
    }
}
