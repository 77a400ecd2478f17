//! What a seed has much of. Each uses only some kinds of rules and inputs, so that these meet each
//! other often (Groce et al., "Swarm Testing", 2012).

use super::Generator;
use crate::script::Input;
use fastrand::Rng;

/// Shares are in percent.
pub(super) struct Mix {
    /// The share of rules on nodes.
    pub(super) faults: u32,
    pub(super) events: u32,
    /// The share of rules with `where`, and of faults that a packet triggers.
    pub(super) conditions: u32,
    /// The share of long rules, which most inputs find active.
    pub(super) long: u32,
    /// The share of inputs that come together with another one, or with the edge of a rule.
    pub(super) races: u32,
    /// The chance of `--for`, and that of Ctrl-C.
    pub(super) limits: u32,
    pub(super) rules: usize,
    /// The chance of steps, and the share of those that do not wait.
    pub(super) steps: u32,
    pub(super) hasty_steps: u32,
    /// Whether the rules name groups in place of nodes and roles.
    pub(super) has_groups: bool,
    pub(super) inputs: Vec<Kind>,
    pub(super) edits: Vec<Edit>,
}

pub(super) type Kind = fn(&mut Generator) -> Input;

/// How a loaded file differs from the last one.
#[derive(Clone, Copy)]
pub(super) enum Edit {
    Same,
    Earlier,
    Added,
    Emptied,
    Removed,
    Reordered,
    Renamed,
    Retimed,
    Changed,
    Regrouped,
}

const SLOW: Kind = |it| Input::Slow(it.node(), it.pick(&[150, 700, 1_800, 3_300]));

/// The kinds of inputs: the share of seeds that use one, and its weight there.
const KINDS: [(u32, usize, Kind); 11] = [
    (40, 6, Generator::switch),
    (40, 6, Generator::load),
    (15, 4, Generator::add_or_remove),
    (100, 1, Generator::event),
    (20, 1, |it| Input::Idle(it.pick(&[1_500, 4_000, 9_000]))),
    (25, 2, SLOW),
    (12, 1, |it| Input::Fail(it.node())),
    (15, 1, |it| Input::Suspend(it.pick(&[700, 3_000]))),
    (8, 1, |it| Input::Starve(it.pick(&[300, 1_200, 3_300]))),
    (10, 1, |it| Input::Snapshot(it.leader)),
    (10, 1, |_| Input::List),
];

impl Mix {
    /// Most seeds are about one subject.
    pub(super) fn draw(random: &mut Rng) -> Self {
        use Edit::{Added, Changed, Earlier, Emptied, Regrouped, Removed, Renamed, Retimed, Same};
        let (mix, few) = (Self::of_anything(random), random.usize(1..3));
        let [load, switch, event]: [Kind; 3] =
            [Generator::load, Generator::switch, Generator::event];
        match random.u32(0..13) {
            // Edits of active rules on packets.
            0 => {
                let edits = vec![Changed, Changed, Changed, Retimed, Removed];
                let inputs = vec![load, load, event];
                Self { faults: 0, long: 80, races: 0, rules: few, inputs, edits, ..mix }
            }
            // Faults that leave the file, and come back.
            1 => {
                let edits = vec![Earlier, Removed, Renamed, Retimed, Changed];
                Self {
                    faults: 100,
                    long: 0,
                    races: 0,
                    rules: few,
                    inputs: vec![load, load, load, switch],
                    edits,
                    ..mix
                }
            }
            // Switches of rules with events.
            2 => Self { events: 100, long: 0, races: 0, rules: 1, inputs: vec![switch; 4], ..mix },
            // Requests that race with triggers.
            3 => {
                let (inputs, edits) = (vec![switch, switch, load], vec![Same, Earlier, Emptied]);
                Self { faults: 100, conditions: 60, races: 70, rules: 1, inputs, edits, ..mix }
            }
            // Runs that end by themselves.
            4 => Self { events: 35, long: 50, limits: 0, rules: 2, inputs: vec![event], ..mix },
            // Timed faults that are late.
            5 => Self { faults: 80, events: 0, conditions: 0, long: 0, inputs: vec![SLOW], ..mix },
            // Groups whose first use races with an event.
            6 if random.bool() => {
                let (inputs, edits) = (vec![event, event, event, switch, load], vec![Added]);
                Self {
                    has_groups: true,
                    events: 50,
                    conditions: 0,
                    races: 90,
                    inputs,
                    edits,
                    ..mix
                }
            }
            // Groups that loads add, remove, reorder and change.
            6 => {
                let edits = vec![Regrouped, Regrouped, Regrouped, Added, Changed, Earlier];
                let inputs = vec![load, load, load, event];
                Self { has_groups: true, conditions: 0, races: 0, rules: few, inputs, edits, ..mix }
            }
            // Steps that follow each other at once.
            7 => Self { steps: 100, hasty_steps: 70, faults: 65, inputs: vec![event], ..mix },
            _ => mix,
        }
    }

    fn of_anything(random: &mut Rng) -> Self {
        use Edit::{Added, Changed, Earlier, Emptied, Removed, Renamed, Reordered, Retimed, Same};
        let edits =
            [Same, Earlier, Added, Added, Emptied, Removed, Reordered, Renamed, Retimed, Changed];
        let edits = (0..random.u32(2..6)).filter_map(|_| random.choice(edits)).collect();
        let used = KINDS.iter().filter(|kind| random.u32(0..100) < kind.0);
        let inputs = used.flat_map(|kind| vec![kind.2; kind.1]).collect();
        let mut pick = |all: &[u32]| all[random.usize(..all.len())];
        Self {
            faults: pick(&[0, 35, 65, 100]),
            events: pick(&[0, 0, 30, 70]),
            conditions: pick(&[0, 15, 30, 80]),
            long: pick(&[0, 0, 0, 30, 80]),
            races: pick(&[0, 0, 10, 50]),
            limits: 55,
            rules: pick(&[1, 1, 2, 2, 3, 3, 5]) as usize,
            steps: 15,
            hasty_steps: 25,
            has_groups: false,
            inputs,
            edits,
        }
    }
}
