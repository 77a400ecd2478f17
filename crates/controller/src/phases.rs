//! Reports when the phases of a table begin and end. Pure, and without effect on packets.

use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_results::event::Happened;
use raftq_results::facts::Fact;

/// The phases that began or ended after `from`, or since the start, and until `to`, in order of
/// time. At the same moment, ends come first.
#[must_use]
pub fn between(table: &Table, from: Option<Nanos>, to: Nanos) -> Vec<Happened> {
    let mut all = Vec::new();
    for phase in &table.phases {
        let edges = [(phase.end, false), (phase.start, true)];
        let within = |(at, _): &(Nanos, bool)| *at <= to && from.is_none_or(|from| *at > from);
        all.extend(edges.into_iter().filter(within).map(|(at, begins)| (at, begins, &phase.name)));
    }
    all.sort_by_key(|(at, begins, _)| (*at, *begins));
    let announce = |(at, begins, name): (Nanos, bool, &String)| {
        Happened::rule(at, name, if begins { "phase begins" } else { "phase ends" })
            .with(Some(Fact::RulePhase { begins }))
    };
    all.into_iter().map(announce).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_edge_is_reported_once_and_ends_come_first() {
        let text = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1 } }\nrules: []\n\
                    phases: [{ name: one, for: 1s }, { name: two, for: 2s }]\n";
        let table = raftq_core::rules::compile("rules", text, &[]).expect("it is right").table;
        let mut reported = Vec::new();
        let mut from = None;
        for ms in [0, 500, 1_000, 1_100, 9_000] {
            let to = Nanos::from_millis(ms);
            reported.extend(between(&table, from, to).iter().map(|it| format!("{} {it}", it.t.0)));
            from = Some(to);
        }
        let wanted = [
            "0 \"one\" phase begins",
            "1000000000 \"one\" phase ends",
            "1000000000 \"two\" phase begins",
            "3000000000 \"two\" phase ends",
        ];
        assert_eq!(reported, wanted);
    }
}
