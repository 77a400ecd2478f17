//! What the scenarios in `tests/scenarios/` need from an adapter.

use std::collections::{BTreeMap, BTreeSet};

/// The operations and `admin` requests of each scenario. They come from the table in the adapters'
/// manual, which a test compares with the files.
#[must_use]
pub(crate) fn of_shipped_scenarios() -> BTreeMap<String, BTreeSet<String>> {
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
            own.filter(|word| word != "small-log" && word != "compact").collect();
        for name in words(cells[0]) {
            needs.insert(name, own.clone());
        }
    }
    needs
}
