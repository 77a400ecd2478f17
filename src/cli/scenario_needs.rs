//! What the scenarios in `tests/scenarios/` need from an adapter.

use std::collections::{BTreeMap, BTreeSet};

/// Scenarios, with their operations and `admin` requests. A test compares this with their files.
const NEEDS: [(&[&str], &[&str]); 10] = [
    (&["bridge", "clock", "demo", "disk", "healthy", "partition"], &["read", "write"]),
    (&["pause", "pressure", "slow", "snapshot", "wan", "watched"], &["read", "write"]),
    (&["flaky", "queue", "storm", "workloads"], &["read", "write", "cas", "create"]),
    (&["sanity"], &["read", "write", "cas", "create", "remove"]),
    (&["ids", "watch"], &["write"]),
    (&["upgrade"], &["write", "list", "remove", "add_learner", "promote"]),
    (&["power"], &["write", "list"]),
    (&["restart"], &["read", "write", "list"]),
    (&["membership"], &["read", "write", "list", "add", "remove"]),
    (&["clients"], &["read", "write", "create", "list", "remove"]),
];

/// The operations and `admin` requests of each scenario.
#[must_use]
pub(crate) fn of_shipped_scenarios() -> BTreeMap<String, BTreeSet<String>> {
    let mut all = BTreeMap::new();
    for (scenarios, needs) in NEEDS {
        let needs: BTreeSet<String> = needs.iter().map(ToString::to_string).collect();
        all.extend(scenarios.iter().map(|&name| (name.to_owned(), needs.clone())));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_harness::adapter::SMALL_LOG;
    use raftq_harness::system::Operation;
    use raftq_nemesis::cluster_host::needs;
    use raftq_scenario::{Replacements, Scenario};

    fn in_manual() -> BTreeMap<String, BTreeSet<String>> {
        let text = include_str!("../../adapters/README.md");
        let rows = text.split("| scenario |").nth(1).expect("the table").lines().skip(2);
        let words = |cell: &str| -> Vec<String> {
            cell.split('`').skip(1).step_by(2).map(str::to_owned).collect()
        };
        let mut needs = BTreeMap::new();
        for row in rows.take_while(|row| row.starts_with('|')) {
            let cells: Vec<&str> = row.split('|').skip(1).collect();
            let own = words(cells[1]).into_iter().chain(words(cells[2]));
            let own: BTreeSet<String> =
                own.filter(|word| word != SMALL_LOG && word != "compact").collect();
            for name in words(cells[0]) {
                needs.insert(name, own.clone());
            }
        }
        needs
    }

    #[test]
    fn the_manual_says_what_each_shipped_scenario_needs() {
        let documented = in_manual();
        assert_eq!(documented, of_shipped_scenarios());
        let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
        let mut seen = 0;
        for path in std::fs::read_dir(directory).expect("scenarios").flatten().map(|one| one.path())
        {
            if path.extension().is_none_or(|ending| ending != "yaml") {
                continue;
            }
            let (scenario, _) =
                Scenario::load(&path, &Replacements::default()).expect("it is right");
            let loads = scenario.loads.iter();
            let operations = loads.flat_map(|load| load.workload.operations(&load.mix));
            // The probe writes all the time, whatever the workload is.
            let operations = operations.chain([Operation::Write]).map(|one| one.word().to_owned());
            let table = scenario
                .rehearse(Some(raftq_core::wire::protocols::embedded::PROTOCOL))
                .expect("it compiles")
                .table;
            let faults = table.faults.iter().filter(|fault| !fault.optional);
            let calls = faults.flat_map(needs).map(|call| call.to_string());
            let needed: BTreeSet<String> = operations.chain(calls).collect();
            assert_eq!(documented.get(&scenario.name), Some(&needed), "{}", scenario.name);
            seen += 1;
        }
        assert_eq!(seen, documented.len());
    }
}
