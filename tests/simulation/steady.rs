//! With `require_steady_state`, a fault waits until the members are back, and then has its length.

use crate::history::History;
use crate::script::{Ms, Script};

const RULES: [&str; 5] = [
    "between: [n2, rest], do: drop",
    "between: [leader, rest], do: drop",
    "from: random, do: drop",
    "node: leader, do: kill",
    "node: n2, do: pause",
];

/// How far the first and the last lost packet may be from the ends of a fault.
const MARGIN: Ms = 250;

/// From when to when the nodes have felt a fault.
fn felt(history: &History) -> Option<(Ms, Ms)> {
    let lost = history.packets.iter().filter(|it| it.arrived.is_none() && it.sent < history.end);
    let times: Vec<Ms> =
        lost.map(|it| it.sent).chain(history.jobs.iter().map(|it| it.ordered)).collect();
    Some((*times.iter().min()?, *times.iter().max()?))
}

#[test]
fn a_fault_waits_for_the_steady_state_only_if_its_file_requires_that() {
    crate::give_up_privileges();
    for seed in 0..60 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (rule, mode) = (RULES[rng.usize(..RULES.len())], ["containers", "run"][rng.usize(..2)]);
        let (at, is_required, is_lasting) =
            (rng.i64(500..2_000), rng.u8(..4) > 0, rng.u8(..6) == 0);
        let unsteady = if is_lasting { 100_000 } else { rng.i64(1..5_000) };
        let script = Script::parse(&format!(
            "mode {mode}\nbusy\nfile {{ require_steady_state: {is_required}, rules: [{{ {rule}, \
             at: {at}ms, for: 1s }}] }}\n100ms unsteady {unsteady}ms"
        ));
        let history = crate::simulate(&script).0;
        let is_right = match felt(&history) {
            felt if is_required && is_lasting => felt.is_none() && history.exit_code != 0,
            None => false,
            Some((from, to)) => {
                let due = if is_required { at.max(100 + unsteady) } else { at };
                // If the engine starts the rule, no table brings packets at its start.
                let margin = if rule == RULES[0] && !is_required { 2 * MARGIN } else { MARGIN };
                (due..due + MARGIN).contains(&from) && (to - from - 1_000).abs() < margin
            }
        };
        assert!(is_right, "seed {seed}: felt {:?}\n{script}\n{history}", felt(&history));
    }
}
