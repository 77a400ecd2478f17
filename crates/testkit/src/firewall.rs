//! Reads firewall rules, to show that they are the same after a run as before it.
//!
//! Only reads. Comments, which contain dates, and counters are not compared.

use raftq_common::Result;
use raftq_harness::netns::Namespace;

/// The rules of one namespace: IPv4 and IPv6, and both iptables and nftables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules(String);

impl Rules {
    /// Reads the rules of a namespace.
    pub fn of(space: &Namespace) -> Result<Self> {
        let mut text = String::new();
        for program in ["iptables-save", "ip6tables-save"] {
            text += &plain(&space.run(program, &[])?.stdout);
        }
        // nft may not be installed. Then the rules of iptables are all that can be read.
        if let Ok(output) = space.run("nft", &["--stateless", "list", "ruleset"]) {
            text += &plain(&output.stdout);
        }
        Ok(Self(text))
    }

    /// The differences, one line each: `-` is a removed rule, `+` is an added one. Empty if there
    /// are none.
    #[must_use]
    pub fn changes(&self, after: &Self) -> Vec<String> {
        let is_missing = |text: &str, line: &str| !text.lines().any(|other| other == line);
        let gone = self.0.lines().filter(|line| is_missing(&after.0, line));
        let new = after.0.lines().filter(|line| is_missing(&self.0, line));
        let signed =
            gone.map(|line| format!("- {line}")).chain(new.map(|line| format!("+ {line}")));
        let changes: Vec<String> = signed.collect();
        if changes.is_empty() && self != after {
            return vec!["the same lines in another order or number".into()];
        }
        changes
    }
}

fn plain(save: &[u8]) -> String {
    let text = String::from_utf8_lossy(save);
    let rules = text.lines().filter(|line| !line.starts_with('#'));
    rules.map(|line| format!("{}\n", without_counters(line))).collect::<Vec<_>>().concat()
}

/// Removes the counters from a line such as `:INPUT ACCEPT [12:3456]`.
fn without_counters(line: &str) -> &str {
    match line.rfind(" [") {
        Some(at) if line.starts_with(':') && line.ends_with(']') => &line[..at],
        _ => line,
    }
}
