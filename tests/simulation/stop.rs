//! The guard and the stop condition, in clusters that are damaged behind raftq's back.
//! `docs/steady-state.md` is their specification.

use crate::history::{History, Round};
use crate::script::{Damage, Input, Ms, NODES, Script, compile};
use crate::world;
use fastrand::Rng;
use raftq_results::gap::Missing;

/// The time for a failover of etcd, whose protocol the simulated cluster has.
const LIMIT: Ms = 8_000;

/// A round is judged at the next heartbeat, and reports and orders take their time.
const MARGIN: Ms = 750;

const RULES: [&str; 8] = [
    "between: [leader, rest], do: drop",
    "between: [n2, rest], do: cut",
    "from: n3, do: drop",
    "between: [n1, n3], do: drop",
    "do: { delay: 5ms }",
    "do: drop",
    "node: n2, do: pause",
    "node: random, do: kill",
];

fn script(seed: u64) -> Script {
    let mut rng = Rng::with_seed(seed);
    let rule = |rng: &mut Rng| {
        let (at, lasts) = (
            rng.i64(0..15_000),
            if rng.bool() { rng.i64(500..25_000) } else { rng.i64(500..2_000) },
        );
        let every = format!(", every: {}ms, times: 6", lasts + rng.i64(500..6_000));
        let every = if lasts < 2_000 { &*every } else { "" };
        format!("{{ {}, at: {at}ms, for: {lasts}ms{every} }}", RULES[rng.usize(..RULES.len())])
    };
    let rules: Vec<String> = (0..rng.u8(1..=3)).map(|_| rule(&mut rng)).collect();
    let (is_required, fleet) = (rng.u8(..5) > 0, if rng.bool() { "fleet" } else { "" });
    let mut script = Script::parse(&format!(
        "mode containers\nasked\n{fleet}\nlag {}ms\nfile {{ require_steady_state: {is_required}, \
         rules: [{}] }}",
        rng.u8(..20),
        rules.join(", ")
    ));
    for _ in 0..rng.u8(..5) {
        let (damage, node) = (Damage::ALL[rng.usize(..Damage::ALL.len())], rng.usize(..NODES));
        script.inputs.push((rng.i64(1..20_000), Input::Damage(damage, node, rng.i64(1..40_000))));
    }
    script.inputs.sort_by_key(|it| it.0);
    script
}

/// For how long a commit was expected in vain at this time.
fn waited(rounds: &[Round], t: Ms) -> Ms {
    let past = rounds.windows(2).rev().filter(|it| it[1].at <= t);
    let expected = past.take_while(|it| !it[1].commits).filter(|it| it[1].is_spared);
    expected.map(|it| it[1].at - it[0].at).sum()
}

/// The error of that time: each change between rounds with and without a quorum adds a heartbeat.
fn margin(rounds: &[Round]) -> Ms {
    let changes = rounds.windows(2).filter(|it| it[0].is_spared != it[1].is_spared);
    MARGIN + changes.map(|it| it[1].at - it[0].at).sum::<Ms>()
}

/// Returns whether raftq has stopped.
fn check(script: &Script, history: &History) -> Result<bool, String> {
    let rounds = &history.rounds[..history.rounds.partition_point(|it| it.at <= history.end)];
    let is_stopped = history.gaps.iter().any(|gap| gap.missing == Missing::Commits);
    let is_required = script.file["require_steady_state"] == true;
    let margin = margin(rounds);
    let overdue =
        rounds.iter().find(|it| it.is_disturbed && waited(rounds, it.at) > LIMIT + margin);
    // A fault may begin in a cluster that has stopped long ago, but then it ends at once.
    match overdue.filter(|it| is_required && (!is_stopped || history.end > it.at + MARGIN)) {
        Some(round) => Err(format!("a fault has outlasted the limit at {} ms", round.at)),
        None if !is_stopped => Ok(false),
        None if !is_required => Err("the file was not obeyed".into()),
        None if waited(rounds, history.end - MARGIN) < LIMIT - MARGIN - margin => {
            Err("no cause".into())
        }
        None if history.exit_code != 2 => Err("the exit code hides the stop".into()),
        None if !history.left.is_empty() => Err("a fault was left".into()),
        None => Ok(true),
    }
}

#[test]
fn no_fault_outlasts_the_last_commit_by_more_than_the_limit() {
    crate::give_up_privileges();
    let seeds = std::env::var("RAFTQ_STOP_SEEDS").map_or(200, |it| it.parse().expect("a number"));
    let mut stopped = 0;
    for seed in 0..seeds {
        let script = script(seed);
        let table = compile(&script.file).unwrap_or_else(|_| panic!("{script}")).table;
        let history = world::run(&script, table);
        assert!(history.refusal.is_none() && !history.rounds.is_empty(), "{script}\n{history}");
        let checked = check(&script, &history);
        stopped += u64::from(
            checked.unwrap_or_else(|why| panic!("seed {seed}: {why}\n{script}\n{history}")),
        );
    }
    println!("raftq has stopped in {stopped} of {seeds} runs");
    assert!((seeds / 20..seeds / 2).contains(&stopped), "{stopped} of {seeds} show too little");
}

#[test]
fn rules_are_refused_only_if_they_take_the_quorum_from_a_cluster_that_is_known_to_be_degraded() {
    crate::give_up_privileges();
    let run = |script: &Script| {
        world::run(script, compile(&script.file).unwrap_or_else(|_| panic!("{script}")).table)
    };
    let mut counts = [0; 2];
    for seed in 0..100 {
        let (mut script, mut rng) = (script(seed), Rng::with_seed(!seed));
        let (node, damage) = (rng.usize(1..NODES), Damage::ALL[rng.usize(..2)]);
        let hidden = (rng.u8(..4) == 0).then_some(Damage::Misreports);
        let first =
            hidden.into_iter().chain([damage]).map(|it| (0, Input::Damage(it, node, 99_000)));
        script.inputs.splice(..0, first);
        let (history, mut obeyed) = (run(&script), script.clone());
        obeyed.file["require_steady_state"] = false.into();
        let keeps_quorum = || run(&obeyed).rounds.iter().all(|it| it.is_spared_without[node]);
        let is_guarded = obeyed != script && hidden.is_none();
        let is_right = match &history.refusal {
            // Another draw could have taken the quorum.
            Some(_) => is_guarded && (script.to_string().contains("random") || !keeps_quorum()),
            None if is_guarded => keeps_quorum(),
            None => check(&script, &history).is_ok(),
        };
        assert!(is_right, "seed {seed}\n{script}\n{history}");
        counts[usize::from(history.refusal.is_some())] += u32::from(is_guarded);
    }
    assert!(counts.iter().all(|it| *it >= 5), "admitted and refused: {counts:?}");
}
