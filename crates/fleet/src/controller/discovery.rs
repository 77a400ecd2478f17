//! Finds the agents of a fleet, and asks them for their nodes.

use super::Fleet;
use super::link::ask_all;
use super::placement::{self, Placed};
use crate::messages::{GREETING, HELLO, Present, RequestBody, decode, error};
use crate::signed::is_id;
use crate::validate::is_text;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::status;
use raftq_core::rules::Table;
use raftq_kernel::net::topology::Nearness;
use std::time::Duration;

/// How long agents may take to answer.
const FIND_MAX: Duration = Duration::from_secs(3);

/// How long further agents are waited for when enough have answered.
const MORE: Duration = Duration::from_millis(250);

/// The most agents that are taken from the responses to one greeting.
const AGENTS_MAX: usize = 10_000;

impl Fleet {
    /// All agents, in the order of their hosts' names. Waits a while for as many as are needed.
    pub(super) fn greet(&self, needed: usize) -> Result<Vec<Present>, Error> {
        let mut present: Vec<Present> = Vec::new();
        let take = |answer: &[u8]| {
            if present.len() >= AGENTS_MAX {
                return false;
            }
            match decode::<Present>(answer) {
                Ok(one) if is_id(&one.agent) && is_text(&one.host) => present.push(one),
                Ok(_) => log::warn!("an agent whose id or name is not valid is ignored"),
                Err(why) => log::warn!("{why}"),
            }
            present.len() >= needed
        };
        self.bus.ask_all(HELLO, GREETING.into(), FIND_MAX, MORE, take).map_err(error)?;
        if present.is_empty() {
            return Err(Error::with_hint(
                format!("no agent is connected to {}", self.settings.access),
                "start `raftq agent` on each host, with the same --fleet and --fleet-prefix",
            ));
        }
        present.sort_by(|a, b| (&a.host, &a.agent).cmp(&(&b.host, &b.agent)));
        placement::same_version(&present)?;
        same_key(&present, self.signer.public().as_deref())?;
        Ok(present)
    }

    /// Asks all agents for the nodes of a table.
    pub(super) fn find(&self, table: &Table) -> Result<Vec<Placed>, Error> {
        let limit = clock::now_ns() + Nanos::from(FIND_MAX);
        let mut present: Vec<Present> = Vec::new();
        loop {
            let mut new = self.greet(1)?;
            new.retain(|one| present.iter().all(|known| known.agent != one.agent));
            let links: Vec<_> = new.iter().map(|one| self.link(one)).collect();
            let find = |one: &Present| RequestBody::Find {
                challenge: one.challenge.clone(),
                nodes: table.nodes.clone(),
            };
            let answers = ask_all(links.iter().zip(new.iter().map(find)), FIND_MAX);
            for (one, (answer, _)) in new.into_iter().zip(answers) {
                let none = |why: Error| (vec![Err(why.to_string()); table.nodes.len()], Vec::new());
                let (nodes, closed) = answer.unwrap_or_else(none);
                present.push(Present { nodes, closed, ..one });
            }
            let is_here =
                |i: usize| present.iter().any(|p| p.nodes.get(i) == Some(&Ok(Nearness::Here)));
            if (0..table.nodes.len()).all(is_here) || clock::now_ns() >= limit {
                return placement::assign(table, &present);
            }
        }
    }

    /// Says what it means if the server has no login, or these agents have no key.
    pub(super) fn warn_of_missing_keys(&self, present: &[&Present]) {
        let is_open = self.bus.is_open_to_all(&self.settings.access);
        if is_open {
            status::put(&format!("raftq: warning: {}\n", crate::NO_LOGIN));
        }
        for programs in [true, false] {
            let keyless = present.iter().filter(|one| one.controller.is_none());
            let hosts = keyless.filter(|one| one.programs == programs).map(|one| &*one.host);
            let hosts = hosts.collect::<Vec<_>>().join(", ");
            if !hosts.is_empty() {
                let what = crate::no_key(is_open, programs);
                status::put(&format!("raftq: warning: {hosts}: {what}\n"));
            }
        }
    }
}

/// An agent with another key would refuse every order.
fn same_key(present: &[Present], own: Option<&str>) -> Result<(), Error> {
    let keys = present.iter().filter_map(|one| Some((&one.host, one.controller.as_deref()?)));
    let Some((host, key)) = keys.into_iter().find(|(_, key)| Some(*key) != own) else {
        return Ok(());
    };
    let own = own.map_or("no key".into(), |own| format!("the key {own}"));
    Err(Error::with_hint(
        format!("{host} follows only the controller with the key {key}, and this raftq has {own}"),
        "name that controller's controller.key with --fleet-signing-key",
    ))
}
