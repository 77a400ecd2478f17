//! Assumes the nodes of a file, so that `raftq lint` runs no binary and sends no request.

use super::names::Names;
use raftq_common::Error;
use raftq_core::rules::locator::{Deployment, Located, Locator, Wanted};
use raftq_core::rules::table::Place;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::OnceLock;

/// Looks up only Compose projects, which are read from `/proc`.
#[derive(Debug)]
pub struct Offline {
    /// The words of the files that could be pods of a `StatefulSet`: its name, and the number.
    mentioned: BTreeSet<(String, u8)>,
    pods_min: u8,
    assumed: OnceLock<Vec<String>>,
}

impl Offline {
    /// Assumes the pods that `text` mentions, and at least `pods_min`.
    #[must_use]
    pub fn new(text: &str, pods_min: u8) -> Self {
        let pod = |word: &str| {
            let (set, number) = word.rsplit_once('-')?;
            Some((set.to_owned(), number.parse().ok()?))
        };
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        let mentioned = words.filter(|it| it.starts_with(char::is_alphabetic)).filter_map(pod);
        Self { mentioned: mentioned.collect(), pods_min, assumed: OnceLock::new() }
    }

    /// The pods that were assumed, if any.
    #[must_use]
    pub fn assumed(&self) -> Option<&[String]> {
        self.assumed.get().map(Vec::as_slice)
    }

    fn pods(&self, set: Option<&str>) -> Vec<String> {
        let mut pods = self.mentioned.clone();
        pods.retain(|pod| set.is_none_or(|set| pod.0 == set));
        let (name, last) = pods.last().cloned().unwrap_or((set.unwrap_or("pod").into(), 0));
        pods.extend((0..last.max(self.pods_min)).map(|number| (name.clone(), number)));
        pods.iter().map(|(set, number)| format!("{set}-{number}")).collect()
    }
}

impl Locator for Offline {
    fn locate(&self, wanted: &Wanted) -> Result<Vec<Located>, Error> {
        let node = |name: &String, place| Located {
            name: name.clone(),
            addresses: vec![Ipv4Addr::UNSPECIFIED.into()],
            place,
        };
        let container = |name: &String| node(name, Place::Container(name.clone()));
        let pods = |set| self.assumed.get_or_init(|| self.pods(set)).iter().map(container);
        Ok(match wanted {
            Wanted::All(Deployment::Compose(_), _) => Names::new(false).locate(wanted)?,
            Wanted::All(Deployment::StatefulSet { name, .. }, _) => {
                pods(Some(name.as_str())).collect()
            }
            Wanted::All(Deployment::Selector { .. }, _) => pods(None).collect(),
            Wanted::Container(name) => vec![container(name)],
            Wanted::Unit(name, _) => vec![node(name, Place::Unit(name.clone()))],
            Wanted::Host(name, _) => vec![node(name, Place::Unsaid)],
        })
    }
}
