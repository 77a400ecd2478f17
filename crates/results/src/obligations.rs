//! What the user has declared, and whether it was observed.
//!
//! Each declaration creates an obligation, and only an observation discharges it. So code that
//! forgets to report leaves the result undecided, not "holds". Declare from the user's files, in
//! other code than that which observes.
//!
//! ```
//! use raftq_results::obligations::{Declared, Obligations};
//!
//! let mut all = Obligations::from_iter(["n1", "n2"].map(|name| Declared::Node(name.into())));
//! all.observe(&Declared::Node("n1".into()), Ok(()));
//! let gaps = all.into_gaps((0.0, 5.0));
//! assert!(gaps.len() == 1 && gaps[0].cause.starts_with("no packet of n2"));
//! ```

use super::gap::{Gap, Missing};
use std::collections::HashMap;

/// Something that the user has declared.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Declared {
    /// A node, by name. It has to send and receive packets, and to use its peer ports.
    Node(String),
    /// The address of a node, by its name. Responses have to arrive from there.
    Responses(String),
    /// A rule or a step on packets, by name. It has to act on one.
    Rule(String),
    /// A rule or a step on nodes, by name. It has to be in force for about as long as it says.
    Fault(String),
    /// The protocol. Each byte between peers has to be accounted for.
    Protocol,
    /// A path in the description of the protocol. It has to be found in a message.
    DescriptionPath(String),
    /// A path in the adapter. It has to be found in a response.
    AdapterPath(String),
    /// A limit of the scenario, by its key. A check has to apply it.
    Limit(&'static str),
    /// A word in the scenario's `require`. It has to happen after the rules have started.
    Situation(&'static str),
    /// The acknowledged writes. They have to be read at the end.
    Writes,
}

/// The obligations of a run.
#[derive(Clone, Debug, Default)]
pub struct Obligations {
    order: Vec<Declared>,
    observed: HashMap<Declared, Option<Result<(), String>>>,
}

impl Obligations {
    /// Creates an obligation, unless it exists.
    pub fn declare(&mut self, declared: Declared) {
        if !self.observed.contains_key(&declared) {
            self.observed.insert(declared.clone(), None);
            self.order.push(declared);
        }
    }

    /// Discharges an obligation, or says what was seen instead. The first error stays. What was not
    /// declared, or was waived, is ignored.
    pub fn observe(&mut self, declared: &Declared, seen: Result<(), String>) {
        if let Some(state @ (None | Some(Ok(())))) = self.observed.get_mut(declared) {
            *state = Some(seen);
        }
    }

    /// A gap for each open obligation, with the next step. `span` is as in [`Gap::new`].
    #[must_use]
    pub fn into_gaps(mut self, span: (f64, f64)) -> Vec<Gap> {
        let gap = |declared: &Declared| {
            let seen = self.observed.remove(declared).flatten();
            let why = seen.unwrap_or_else(|| Err(declared.unobserved())).err()?;
            Some(Gap::new(declared.missing(), format!("{why}; {}", declared.next_step()), span))
        };
        self.order.iter().filter_map(gap).collect()
    }
}

impl FromIterator<Declared> for Obligations {
    fn from_iter<I: IntoIterator<Item = Declared>>(declared: I) -> Self {
        let mut all = Self::default();
        declared.into_iter().for_each(|one| all.declare(one));
        all
    }
}

impl Declared {
    fn missing(&self) -> Missing {
        match self {
            Self::Node(_) | Self::Responses(_) => Missing::Node,
            Self::Rule(_) => Missing::Match,
            Self::Fault(_) => Missing::Fault,
            Self::Protocol | Self::DescriptionPath(_) => Missing::Messages,
            Self::AdapterPath(_) => Missing::History,
            Self::Limit(_) => Missing::Checks,
            Self::Situation(_) => Missing::Situation,
            Self::Writes => Missing::FinalReads,
        }
    }

    /// The cause, if there was no observation at all.
    fn unobserved(&self) -> String {
        match self {
            Self::Node(name) => format!("no packet of {name} was seen"),
            Self::Responses(name) => format!("no response of {name} was seen"),
            Self::Rule(name) => format!("rule `{name}` never matched"),
            Self::Fault(name) => format!("`{name}` was not done"),
            Self::Protocol => "the record of messages has no end mark".into(),
            Self::DescriptionPath(path) => format!("no message had the description's {path}"),
            Self::AdapterPath(path) => format!("no response had the adapter's {path}"),
            Self::Limit(key) => format!("the limit `{key}` was not applied"),
            Self::Situation(word) => format!("the scenario requires `{word}`, and none was seen"),
            Self::Writes => "acknowledged writes were not read at the end".into(),
        }
    }

    /// The next command, or the key that waives the obligation.
    fn next_step(&self) -> &'static str {
        match self {
            Self::Node(_) => {
                "compare its address and port with `ss -tuanp`, or name it in `cluster.optional`"
            }
            Self::Responses(_) => {
                "let the nodes dial their own addresses, as with a headless Service"
            }
            Self::Rule(_) | Self::Fault(_) => "`optional: true` allows that",
            Self::Protocol => "let raftq end by itself or with Ctrl-C, with room on its disk",
            Self::DescriptionPath(_) => "`raftq decode` shows how a capture is read",
            Self::AdapterPath(path) if path == "connect" => "run it again with valid credentials",
            Self::AdapterPath(_) => "`raftq adapter check` shows the responses",
            Self::Limit(_) => "add its check to `checks`, or remove it",
            Self::Situation(_) => "without `require` the run need not test that",
            Self::Writes => "`checks` without `durable` allows that",
        }
    }
}
