//! The attached raftq of one cluster of a test, as a child process.

use super::host_ports::Relay;
use super::test_outcome::Tests;
use nix::sys::signal::Signal;
use raftq_attach::one_process;
use raftq_common::error::Context as _;
use raftq_common::text::{on_terminal, shown};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::api::Created;
use raftq_core::packet::{Endpoint, NODES_MAX};
use raftq_core::rules::table::Node;
use raftq_core::rules::{Inputs, Source};
use raftq_discover::names::Names;
use raftq_harness::adapter::Adapter;
use raftq_harness::process::{Launch, Process};
use raftq_kernel::control_socket::http::Response;
use raftq_kernel::net::topology;
use raftq_results::directory::REPORT;
use raftq_results::session_summary::SessionSummary;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdicts::{CheckVerdict, RunVerdict};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::net::{TcpListener, ToSocketAddrs as _};
use std::path::{Path, PathBuf};

/// What an attached raftq prints before its URL.
const READY: &str = "the API is at ";

const UNCHECKED: &str = "no invariant was checked: that needs messages in a `protocol`";

/// It ends with its test, whatever its rules are.
const LASTS: &str = "--for=1000h";

/// The files next to the directory of a cluster: its rule file, and what its raftq has printed.
const RULES: &str = "yaml";
const LOG: &str = "log";

/// When it is first checked again that the nodes are distinguishable. The time doubles from then
/// on.
const FIRST_CHECK: Nanos = Nanos::from_millis(500);

/// The most reasons that are given for a cluster. Its report has all.
const GAPS_MAX: usize = 8;

/// A cluster that raftq is attached to, or is attaching to.
pub(super) struct Cluster {
    pub(super) name: String,
    /// The call whose connection it ends with.
    pub(super) held_by: Option<u64>,
    pub(super) tests: Tests,
    nodes: Vec<Node>,
    /// Whether its messages distinguish nodes in one process.
    names_senders: bool,
    directory: PathBuf,
    process: Process,
    /// The call that waits until raftq is attached.
    attaching: Option<u64>,
    /// Those that wait for the result; `None` until it was asked to end.
    detaching: Option<Vec<u64>>,
    /// Why its nodes could not be distinguished at some time.
    indistinct: Option<Error>,
    started: Nanos,
    next_check: Nanos,
}

/// The result of a cluster.
#[derive(Serialize)]
pub(super) struct Judged {
    pub(super) name: String,
    pub(super) verdict: RunVerdict,
    /// The violations, or why it is undecided, or that no invariant was checked.
    why: Vec<String>,
    report: Option<PathBuf>,
    #[serde(skip)]
    is_checked: bool,
    #[serde(skip)]
    pub(super) tests: Tests,
    #[serde(skip)]
    directory: PathBuf,
}

impl Cluster {
    /// Starts to attach to the `number`-th cluster, for the call `id`.
    pub(super) fn start(
        id: u64,
        created: Created,
        parent: &Path,
        number: u64,
        others: &[Self],
        relay: Option<&Relay>,
    ) -> Result<Self, Error> {
        let Created { mut fields, is_held } = created;
        let wish = fields.remove("name");
        let wish = wish.as_ref().and_then(Value::as_str).unwrap_or("cluster").chars().take(60);
        let wish: String = wish.map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
        let name = format!("{number}-{wish}");
        fields.get_mut("nodes").into_iter().for_each(resolve_localhost);
        let (protocol, mut args) = take_adapter(&mut fields)?;
        let source = Source::new("the cluster", rule_file(&fields, protocol.as_deref()));
        let inputs = Inputs { locator: Some(Names::new(false)), ..Inputs::of(source) };
        let table = inputs.compile().map_err(|it| Error::input(it.render(false)))?.table;
        // As compiled, it contains the files that it names relative to the working directory.
        fields.remove("protocol");
        let names_senders = one_process::names_senders(&table);
        let (text, nodes) = (rule_file(&fields, table.protocol.map(|it| it.yaml())), table.nodes);
        others.iter().try_for_each(|other| other.refuse_same_address(&nodes))?;
        let plan = topology::plan(&nodes)?;
        relay.iter().try_for_each(|relay| relay.refuse_nodes_of_host(&nodes))?;
        if !names_senders {
            one_process::check(&nodes, &plan)?;
        }
        args.extend((nodes.len() < NODES_MAX).then(|| "--local-clients".into()));
        let directory = parent.join(&name);
        let (rules, log) = (directory.with_extension(RULES), directory.with_extension(LOG));
        let written = fs::create_dir_all(parent).and_then(|()| fs::write(&rules, text));
        written.context(|| format!("cannot write {}", rules.display()))?;
        args.extend(
            ["--listen=127.0.0.1:0", "--inline", "--allow-process-faults", LASTS].map(Into::into),
        );
        let files = ["--rules".into(), rules.into(), "--out".into(), directory.clone().into()];
        let process = Process::spawn(Launch {
            name: "raftq".into(),
            program: std::env::current_exe().context(|| "cannot find raftq itself".into())?,
            args: args.into_iter().map(Into::into).chain(files).collect(),
            env: vec![("NO_COLOR".into(), "1".into())],
            netns: None,
            stdout: log.clone(),
            stderr: log,
            ended_by: Signal::SIGTERM,
        })?;
        let (held_by, attaching) = (is_held.then_some(id), Some(id));
        Ok(Self {
            name,
            held_by,
            tests: Tests::new(&directory),
            nodes,
            names_senders,
            directory,
            process,
            attaching,
            detaching: None,
            indistinct: None,
            started: clock::now_ns(),
            next_check: clock::now_ns() + FIRST_CHECK,
        })
    }

    pub(super) fn endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        self.nodes.iter().flat_map(|node| &node.endpoints)
    }

    fn refuse_same_address(&self, nodes: &[Node]) -> Result<(), Error> {
        let mut wanted = nodes.iter().flat_map(|node| &node.endpoints);
        let same = wanted.find(|end| self.endpoints().any(|own| own == *end));
        same.filter(|_| self.detaching.is_none()).map_or(Ok(()), |end| {
            let why = format!("{} belongs to the cluster {}", end.socket_addr(), self.name);
            Err(Error::with_hint(why, "tests that run in parallel need other addresses or ports"))
        })
    }

    /// Nodes may start after raftq has attached, and end before it detaches.
    fn check_processes(&mut self) {
        let check =
            || topology::plan(&self.nodes).and_then(|it| one_process::check(&self.nodes, &it));
        if !self.names_senders {
            self.indistinct = self.indistinct.take().or_else(|| check().err());
        }
        let now = clock::now_ns();
        self.next_check = now + now.saturating_sub(self.started);
    }

    /// Sends a signal to its raftq, unless that has ended.
    pub(super) fn signal(&self, signal: Signal) {
        let _ = self.process.signal(signal);
    }

    /// Asks its raftq to end. The call `id` gets the result.
    pub(super) fn detach(&mut self, id: Option<u64>) {
        if self.detaching.is_none() {
            self.check_processes();
            self.signal(Signal::SIGTERM);
        }
        self.detaching.get_or_insert_default().extend(id);
    }

    /// Responds to the calls that need not wait any more. Once its raftq has ended, returns the
    /// result, which a cluster does not have if raftq was never attached.
    #[expect(clippy::option_option, reason = "as described")]
    pub(super) fn look(&mut self, answer: impl Fn(u64, Response)) -> Option<Option<Judged>> {
        if self.detaching.is_none() && clock::now_ns() >= self.next_check {
            self.check_processes();
        }
        let has_ended = self.process.ended().is_some();
        if let Some(id) = self.attaching {
            let log = self.process.stderr();
            if let Some((url, _)) =
                log.split_once(READY).and_then(|(_, rest)| rest.split_once('\n'))
            {
                answer(id, Response::json(200, &json!({ "name": self.name, "url": url })));
                self.attaching = None;
            } else if has_ended {
                let why = log.trim().trim_start_matches("raftq: ");
                answer(id, Response::error(409, why, "`raftq doctor` shows what is missing"));
                remove_files(&self.directory);
                return Some(None);
            }
        }
        let mut judged = has_ended.then(|| self.judged())?;
        judged.tests.mark_report();
        for id in self.detaching.iter().flatten() {
            answer(*id, Response::json(200, &json!(judged)));
        }
        Some(Some(judged))
    }

    fn judged(&self) -> Judged {
        let text = StoredRun::at(&self.directory).summary_text().unwrap_or_default();
        let summary = SessionSummary::read(&text);
        let is_checked = summary.as_ref().is_ok_and(|summary| summary.checked);
        let (verdict, why) = match summary {
            Err(_) => {
                let log = self.directory.with_extension(LOG);
                (RunVerdict::Failed, vec![format!("raftq has no result; see {}", log.display())])
            }
            Ok(summary) if summary.verdict == RunVerdict::Violated => {
                let violated =
                    summary.findings.into_iter().filter(|it| it.verdict == CheckVerdict::Violated);
                (RunVerdict::Violated, violated.map(|it| it.detail).collect())
            }
            Ok(SessionSummary { verdict, network, .. }) => {
                // The clients know no verdict for a rule that never matched.
                let is_open = self.indistinct.is_some() || verdict == RunVerdict::NeverMatched;
                let verdict = if is_open { RunVerdict::Undecided } else { verdict };
                let own = self.indistinct.iter().map(ToString::to_string);
                let mut why: Vec<String> = own.chain(network.why).collect();
                for gap in network.gaps.into_iter().filter(|_| verdict != RunVerdict::Holds) {
                    if why.len() < GAPS_MAX && why.iter().all(|said| !said.contains(&gap.cause)) {
                        why.push(gap.cause);
                    }
                }
                let unchecked =
                    (verdict == RunVerdict::Holds && !is_checked).then(|| UNCHECKED.into());
                (verdict, why.into_iter().chain(unchecked).collect())
            }
        };
        let report = Some(self.directory.join(REPORT)).filter(|path| path.exists());
        let (tests, directory) = (self.tests.clone(), self.directory.clone());
        Judged { name: self.name.clone(), verdict, why, report, is_checked, tests, directory }
    }
}

/// Replaces each `localhost:PORT` by the addresses that it has for the nodes.
fn resolve_localhost(value: &mut Value) {
    match value {
        Value::String(text) if text.starts_with("localhost:") => {
            let all = text.to_socket_addrs().into_iter().flatten();
            // `/etc/hosts` may have `::1` on a host without IPv6.
            let usable = all.filter(|at| TcpListener::bind((at.ip(), 0)).is_ok());
            let usable: BTreeSet<String> = usable.map(|at| at.to_string()).collect();
            if !usable.is_empty() {
                *value = json!(usable);
            }
        }
        Value::Array(all) => {
            all.iter_mut().for_each(resolve_localhost);
            let items = |one: &Value| one.as_array().cloned().unwrap_or_else(|| vec![one.clone()]);
            *all = all.iter().flat_map(items).collect();
        }
        Value::Object(map) => map.values_mut().for_each(resolve_localhost),
        _ => {}
    }
}

fn rule_file(cluster: &Map<String, Value>, protocol: Option<&str>) -> String {
    let mut text = "rules: []\ncluster:\n".to_owned();
    for (key, value) in cluster {
        let _ = writeln!(text, "  {}: {value}", json!(key));
    }
    text.extend(protocol.map(|protocol| format!("  protocol: {protocol}\n")));
    text
}

/// Takes `adapter` and `urls` out of a cluster. Returns the adapter's protocol, unless the cluster
/// has its own, and the options by which the nodes are asked who leads.
fn take_adapter(fields: &mut Map<String, Value>) -> Result<(Option<String>, Vec<String>), Error> {
    let (adapter, urls) = (fields.remove("adapter"), fields.remove("urls"));
    let name = match (&adapter, &urls) {
        (None, None) => return Ok((None, Vec::new())),
        (Some(Value::String(name)), _) => name,
        _ => return Err(Error::input("`adapter` has to be the name or the path of an adapter")),
    };
    let protocol = Adapter::load(name)?.protocol().filter(|_| !fields.contains_key("protocol"));
    let protocol = protocol.map(|protocol| protocol.yaml().to_string());
    let Some(urls) = urls else { return Ok((protocol, Vec::new())) };
    let nodes = fields.get("nodes").and_then(Value::as_object).into_iter().flat_map(Map::keys);
    let attach = nodes.map(|node| {
        let url = urls[node].as_str().ok_or_else(|| Error::input(format!("`urls` has no {node}")));
        url.map(|url| format!("--attach={url}"))
    });
    Ok((protocol, attach.chain([Ok(format!("--adapter={name}"))]).collect::<Result<_, _>>()?))
}

fn remove_files(directory: &Path) {
    let _ = fs::remove_dir_all(directory);
    for ending in [RULES, LOG] {
        let _ = fs::remove_file(directory.with_extension(ending));
    }
}

impl Judged {
    /// Whether it holds, and there is nothing to add to that.
    pub(super) fn is_plain(&self) -> bool {
        self.verdict == RunVerdict::Holds && self.why.is_empty()
    }

    pub(super) fn text(&self) -> String {
        let word = match self.verdict {
            RunVerdict::Holds if self.tests.has_failed() => "a test failed",
            RunVerdict::Holds if !self.is_checked => "not checked",
            verdict => verdict.word(),
        };
        let mut text = format!("raftq exec: {word}: {}\n", self.name);
        for why in &self.why {
            let _ = writeln!(text, "  {}", on_terminal(why, false));
        }
        let report = self.report.iter().filter(|path| path.exists());
        text.extend(report.map(|it| format!("  report    {}\n", shown(&it.to_string_lossy()))));
        text
    }

    pub(super) fn remove_files(&self) {
        remove_files(&self.directory);
    }
}
