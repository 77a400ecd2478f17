//! Finds the protocol of an adapter that has none: one run with writes and elections is captured,
//! and the description that proves itself on that is written down.

use super::runs::write;
use super::yaml;
use raftq_common::Error;
use raftq_common::error::Context as _;
use raftq_core::observe::Event;
use raftq_core::rules::{Source, protocol_in};
use raftq_core::wire::Protocol;
use raftq_describe::proposal::{Proposal, propose, with_other};
use raftq_describe::recording::Recording;
use raftq_experiment::loads::missing;
use raftq_harness::adapter::Adapter;
use raftq_harness::workloads;
use raftq_results::directory::{PCAP, TLS_KEYS};
use raftq_results::facts::Fact;
use raftq_results::stored_run::{MessageFile, StoredRun};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

/// The file with the protocol, and the directory of the capture, in that of a hunt.
pub(super) const FILE: &str = "protocol.yaml";
pub(super) const RUN: &str = "survey";

/// The file with a proposal that has not proved itself. No run uses it.
const DRAFT: &str = "protocol-draft.yaml";

/// Kills or else pauses each node in turn, since nothing may show which of them leads.
pub(super) fn scenario(adapter: &Adapter, cluster: &Value, kills: bool) -> Value {
    let workload = workloads::ALL.iter().find(|it| missing(adapter, **it, &[]).is_empty());
    let load = workload.map(|it| json!({ "workload": it.name(), "clients": 2, "rate": 10 }));
    let wait = if adapter.leader_source().is_some() {
        json!({ "until": "commit", "within": "20s" })
    } else {
        json!({ "for": "5s" })
    };
    let mut steps = vec![wait.clone()];
    for node in 1..=adapter.usual_size() {
        let mut kill = wait.clone();
        (kill["node"], kill["do"]) =
            (format!("n{node}").into(), if kills { "kill" } else { "pause" }.into());
        steps.extend([kill, json!({ "for": "2s" })]);
    }
    json!({ "cluster": cluster, "load": load, "steps": steps, "settle": "100ms" })
}

/// That scenario as a file.
#[must_use]
pub fn scenario_text(adapter: &Adapter) -> String {
    let cluster = json!({ "adapter": adapter.name(), "nodes": adapter.usual_size() });
    yaml::text(&scenario(adapter, &cluster, true))
}

/// What such a run has captured.
pub fn recording(run: &Path) -> Result<Recording, Error> {
    let keys = run.join(TLS_KEYS);
    Recording::open(&run.join(PCAP), None, keys.exists().then_some(&keys)).map_err(|error| {
        let hint = "raftq captures what the nodes send to each other's `{{ node.address }}` and \
                    `peer` port";
        Error { hint: hint.into(), ..error }
    })
}

/// The longest time that such a run has waited for a write, in milliseconds.
pub(super) fn failover_ms(run: &Path) -> u64 {
    let waited = StoredRun::at(run).facts().filter_map(|it| match it.fact {
        Fact::Waited { what, took_ns, came: true, .. } if what == "commit" => Some(took_ns),
        _ => None,
    });
    waited.max().unwrap_or(0) / 1_000_000
}

/// Moves the capture of such a run into a directory.
pub(super) fn keep_capture(run: &Path, to: &Path) -> Result<(), Error> {
    let mut files = [PCAP, TLS_KEYS].into_iter().filter(|name| run.join(name).exists());
    let moved = |()| files.try_for_each(|name| fs::rename(run.join(name), to.join(name)));
    fs::create_dir_all(to).and_then(moved).context(|| format!("cannot write {}", to.display()))
}

/// Writes the protocol of the capture in a hunt's directory into its file.
pub(super) fn describe(adapter: &Adapter, out: &Path) -> Result<Proposal, Error> {
    let proposal = propose(&recording(&out.join(RUN))?, adapter.protos())?;
    let file = out.join(if proposal.flaw.is_some() { DRAFT } else { FILE });
    write(&file, &proposal.file(&out.join(RUN).join(PCAP), &file))?;
    let Some(flaw) = proposal.flaw else { return Ok(proposal) };
    let hint = format!("correct {}, and rename it to {FILE}", file.display());
    Err(Error { hint, ..flaw })
}

/// Adds the snapshots of a run to the proposal in that file. Returns their names, and the protocol.
pub(super) fn complete(out: &Path, run: &Path) -> Option<(String, Protocol)> {
    let file = out.join(FILE);
    let (mut text, mut names) = (Source::read(&file).ok()?.text().to_owned(), Vec::new());
    for event in StoredRun::at(run).messages().into_iter().flat_map(MessageFile::valid_events) {
        if let Event::Fit(fit) = event
            && let Some(longer) = with_other(&text, &fit.unlisted)
        {
            text = longer;
            names.push(format!("`{}`", fit.unlisted));
        }
    }
    names.first().and_then(|_| write(&file, &text).ok())?;
    Some((names.join(", "), known(out).ok()??))
}

/// The protocol in that file, which the user may have changed.
pub(super) fn known(out: &Path) -> Result<Option<Protocol>, Error> {
    let file = out.join(FILE);
    Ok(file.exists().then(|| protocol_in(&file)).transpose()?)
}
