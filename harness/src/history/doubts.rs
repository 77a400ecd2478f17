//! Records in a history why its run has not trusted a check, so that `raftq check` agrees.

use super::Header;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;

/// Sets [`Header::doubts`] in a history that is complete. After an error the file is unchanged.
pub fn record_doubts(path: &Path, doubts: BTreeMap<String, String>) -> io::Result<()> {
    let (mut old, mut first) = (BufReader::new(File::open(path)?), String::new());
    old.read_line(&mut first)?;
    let header = serde_json::to_string(&Header { doubts, ..serde_json::from_str(&first)? })?;
    let temporary = path.with_extension("new");
    let mut new = File::create_new(&temporary)?;
    let copied = writeln!(new, "{header}").and_then(|()| io::copy(&mut old, &mut new));
    copied.and_then(|_| fs::rename(&temporary, path)).inspect_err(|_| {
        let _ = fs::remove_file(&temporary);
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Budget;
    use raftq_common::ledger::CheckVerdict::{Holds, Undecided, Violated};

    const HISTORY: &str = r#"{"raftq_history":1,"workload":"register"}
{"t":1,"process":1,"type":"invoke","f":"write","key":"k","value":"a"}
{"t":2,"process":1,"type":"ok","f":"write","key":"k","value":"a"}
{"t":3,"process":1,"type":"invoke","f":"read","key":"k"}
{"t":4,"process":1,"type":"ok","f":"read","key":"k","value":"READ"}
"#;

    #[test]
    fn a_recorded_doubt_makes_only_its_own_check_undecided() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("history.jsonl");
        for (read, doubted, expected) in [
            ("a", "durable", Holds),
            ("b", "durable", Violated),
            ("a", "linearizable", Undecided),
            ("b", "linearizable", Undecided),
        ] {
            fs::write(&path, HISTORY.replace("READ", read)).expect("a history");
            record_doubts(&path, [(doubted.into(), "a wrong field".into())].into()).expect("room");
            let judgement = crate::workloads::judge(&path, Budget::default()).expect("a history");
            assert_eq!(judgement.ledger().verdict(), expected, "{judgement:?}");
        }
    }
}
