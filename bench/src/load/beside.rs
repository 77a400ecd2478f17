//! Runs raftq, and the clients of an experiment in the same process.
//!
//! `raftq run` does the same: both share an address space, an allocator and the cores. The clients
//! call a map instead of a real system. A response takes a millisecond, so that every call puts its
//! thread to sleep and wakes it, as a call over a socket does. The history is written to a file.

use crate::Fault;
use clap::Args;
use raftq_attach::{Options as Attach, QueueKind};
use raftq_common::clock::{now, pause, since};
use raftq_control::Run;
use raftq_core::rules::Inputs;
use raftq_harness::clients::{Gate, HistoryWriter, Load, Plan, Sessions};
use raftq_harness::history::{Header, VERSION};
use raftq_harness::system::{Failure, Request, Response, Session};
use raftq_kernel::process::signals::Signals;
use serde_json::json;
use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The response time of the map.
const ANSWER: Duration = Duration::from_millis(1);

#[derive(Args)]
pub(crate) struct Options {
    rules: PathBuf,
    /// The file for the history of the clients
    history: PathBuf,
    /// The number of clients
    #[arg(long, default_value_t = 0)]
    clients: usize,
    /// Calls per second of all clients together
    #[arg(long, default_value_t = 5_000)]
    rate: u32,
}

/// Attaches raftq and lets clients call until SIGINT. Prints raftq's result and the answered calls
/// per second as one JSON document.
pub(crate) fn beside(options: &Options) -> Result<(), Fault> {
    // Called before any thread starts, so that all threads leave signals to raftq.
    let _signals = Signals::block()?;
    let inputs = || Inputs::read(&options.rules, None, &[])?.compile();
    let table = inputs().map_err(|report| report.render(false))?.table;
    let clients = (options.clients > 0).then(|| clients(options)).transpose()?;
    let run = Run {
        options: Attach {
            queue: QueueKind::Raw,
            urgent: true,
            flavour: None,
            trace: None,
            pcap: None,
            wire: None,
            inline: Some("the benchmark measures queued packets"),
            local: None,
            alone: None,
            closed: &[],
            observes: false,
            secrets: None,
        },
        lasts: Some(raftq_common::time::Nanos::from_secs(60)),
        quiet: false,
        reload: Box::new(|_| inputs()),
        load: Box::new(|_, _| inputs()),
        listen: None,
        host: None,
        record: None,
        failovers: None,
        on_event: None,
        beside: None,
        behind: None,
        attach: None,
        controller: None,
    };
    let outcome = raftq_control::run(table, &run).map_err(|error| error.to_string())?;
    let mut answered = 0.0;
    if let Some((load, writer, start)) = clients {
        answered = load.answered() as f64 / since(start).as_secs_f64();
        let stopped = load.stop();
        if stopped.counts.unrecorded > 0 {
            return Err("the history could not be written".into());
        }
        writer.finish()?;
    }
    println!("{}", json!({ "answered_per_s": answered, "network": outcome }));
    Ok(())
}

fn clients(options: &Options) -> Result<(Load, HistoryWriter, Duration), Fault> {
    let plan = Plan {
        gate: Gate::default(),
        serving: Arc::default(),
        workload: &raftq_harness::workloads::register::Register,
        run_id: String::new(),
        clients: options.clients,
        rate: Some(options.rate),
        keys: 100,
        skew: 0.0,
        mix: Vec::new(),
        think: Duration::ZERO,
        backs_off: false,
        timeout: Duration::from_secs(1),
        earlier: 0,
        settings: [].into(),
        sticky: raftq_harness::clients::Sticky::None,
        per_key: 200,
        seed: 1,
        epoch: now(),
        netns: None,
        nodes: vec!["map".into()],
    };
    let workload = plan.workload.name();
    let header = Header {
        isolation: None,
        raftq_history: VERSION,
        doubts: [].into(),
        workload,
        promises: BTreeMap::new(),
        seed: 1,
    };
    let writer = HistoryWriter::create(&options.history, &header)?;
    let map = Arc::new(Mutex::new(HashMap::new()));
    let sessions: Sessions = Arc::new(move |_| Ok(Box::new(Map(Arc::clone(&map)))));
    let load = Load::start(plan, sessions, writer.recorder())?;
    Ok((load, writer, now()))
}

/// A connection to the map.
struct Map(Arc<Mutex<HashMap<String, String>>>);

impl Session for Map {
    fn call(&mut self, request: &Request, _: Duration) -> Result<Response, Failure> {
        pause(ANSWER);
        let mut map = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(match request {
            Request::Read { key } => Response::Value(map.get(key).cloned()),
            Request::Write { key, value } => {
                map.insert(key.clone(), value.clone());
                Response::Done
            }
            Request::Create { key, value } if !map.contains_key(key) => {
                map.insert(key.clone(), value.clone());
                Response::Done
            }
            Request::Cas { key, from, to } if map.get(key) == Some(from) => {
                map.insert(key.clone(), to.clone());
                Response::Done
            }
            Request::Create { .. } | Request::Cas { .. } | Request::Extra(..) => Response::Refused,
            Request::Remove { .. } | Request::List { .. } => {
                return Err(Failure::NotDone("this map has no such call".into()));
            }
        })
    }
}
