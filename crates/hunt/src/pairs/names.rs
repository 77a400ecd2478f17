//! The names by which `--moves` selects pairs.

use super::disturbance::Disturbance;
use super::situation::Situation;
use crate::calls::Calls;

/// The released move that ended nodes at a file operation.
const AT_DISK: &str = "end nodes at a sync or rename";

/// The name of a pair, and that of the released move that it stands for. Without a situation, it is
/// that of all file points.
pub(crate) fn of(situation: Option<Situation>, fault: Disturbance) -> Vec<String> {
    use Disturbance::{Cut, Kill, Loss, OneWay, PowerFailure};
    use Situation::{Compaction, Defragmentation, Follower, Leader, Learner, Message};
    let released = match (situation, fault) {
        (None | Some(Follower | Leader), Kill | PowerFailure) => Some(AT_DISK.into()),
        (Some(Compaction | Defragmentation), _) => Some("tidy a store".into()),
        (Some(Learner), _) => Some("add a learner".into()),
        (Some(Follower | Leader), Loss) => Some("lose packets".into()),
        (Some(Follower | Leader), OneWay) => Some("cut one direction".into()),
        (Some(Situation::SnapshotReceiver), Cut) => Some("lose snapshot".into()),
        (Some(Message(target)), Cut) => Some(format!("lose {}", target.word())),
        _ => None,
    };
    let place = situation.map_or("a file operation", Situation::name);
    released.into_iter().chain([format!("{} at {place}", fault.name())]).collect()
}

pub(crate) fn all(calls: &Calls) -> Vec<String> {
    let calls = || calls.keys().copied();
    let row = |situation| Disturbance::all(calls()).flat_map(move |it| of(Some(situation), it));
    let at_points = Disturbance::AT_POINTS.into_iter().flat_map(|it| of(None, it));
    Situation::all(calls()).flat_map(row).chain(at_points).collect()
}
