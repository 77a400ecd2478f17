//! Requests through a driver, whose processes are shared between sessions or reused by later ones.

use super::driver_process::{Driver, Start, log};
use super::{Call, Destination, Transport, not_sent};
use crate::Result;
use crate::adapter::Inner;
use crate::adapter::file::DriverFields;
use crate::adapter::response::RawResponse;
use crate::adapter::texts::arguments;
use crate::clock::Deadline;
use crate::error::Context as _;
use crate::system::Failure;
use serde_json::json;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// All drivers, by their first line, which contains everything that they were started for. Every
/// session needs this map, so it is never locked while a driver starts or ends.
#[derive(Debug, Default)]
pub(in crate::adapter) struct Drivers {
    /// Drivers that several sessions use. Each ends with its last session. Its own mutex is locked
    /// while it starts, so that only sessions that need this driver wait.
    shared: HashMap<String, Arc<Mutex<Weak<Driver>>>>,
    /// Drivers whose session has ended, for reuse. If a driver ended with its session, one that
    /// starts more slowly than a request's time limit would never become ready.
    idle: HashMap<String, Vec<Arc<Driver>>>,
}

/// The requests of one session.
#[derive(Debug)]
pub(super) struct DriverCalls {
    adapter: Arc<Inner>,
    driver: Option<Arc<Driver>>,
    /// The first line (`hello`) of a driver that only this session uses.
    key: String,
}

impl Transport for DriverCalls {
    fn call(&mut self, call: &Call<'_>) -> Result<RawResponse, Failure> {
        let deadline = Deadline::after(call.limit);
        let fields = call.node.adapter.file.driver.as_ref().expect("checked when it was read");
        let driver = self.driver(fields, call).map_err(not_sent)?;
        driver.wait_ready(deadline).map_err(Failure::NotDone)?;
        let line = call.arguments.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
        let op = call.spec.driver.as_deref().unwrap_or_default();
        let raw = driver.call(op, line.collect(), deadline);
        if raw.is_err() && !fields.shared {
            // The driver may still be busy with this request, and would delay the next one.
            self.driver = None;
        }
        Ok(RawResponse::driver(raw?))
    }
}

impl DriverCalls {
    pub(super) fn new(node: &Destination) -> Self {
        Self { adapter: Arc::clone(&node.adapter), driver: None, key: String::new() }
    }

    /// Returns a working driver, and starts one if there is none.
    fn driver(&mut self, fields: &DriverFields, call: &Call<'_>) -> Result<Arc<Driver>> {
        if let Some(driver) = self.driver.as_ref().filter(|driver| driver.works()) {
            return Ok(Arc::clone(driver));
        }
        self.driver = None;
        let start = self.start(fields, call)?;
        let open = || {
            let failed = || format!("the driver {}", start.program.display());
            // Through its input: other users can read a command line.
            let (mut start, Destination { connection, socket, nodes, .. }) =
                (start.clone(), call.node);
            if let Some(connection) = connection {
                start.hello["connect"] = connection.for_driver(socket.ip(), nodes);
            }
            Driver::start(&start).map(Arc::new).context(failed)
        };
        // A driver calls from the network namespace of the thread that starts it.
        let netns = std::fs::read_link("/proc/thread-self/ns/net").unwrap_or_default();
        let key = format!("{} {}", netns.display(), start.hello);
        let driver = if fields.shared {
            let place = Arc::clone(self.drivers().shared.entry(key).or_default());
            let mut place = place.lock().unwrap_or_else(PoisonError::into_inner);
            let there = place.upgrade().filter(|driver| driver.works());
            let driver = there.map_or_else(open, Ok)?;
            *place = Arc::downgrade(&driver);
            driver
        } else {
            let idle = self.drivers().idle.get_mut(&key).and_then(Vec::pop);
            self.key = key;
            idle.filter(|driver| driver.works()).map_or_else(open, Ok)?
        };
        self.driver = Some(Arc::clone(&driver));
        Ok(driver)
    }

    fn drivers(&self) -> MutexGuard<'_, Drivers> {
        self.adapter.drivers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn start(&self, fields: &DriverFields, call: &Call<'_>) -> Result<Start> {
        let [node, nodes] = ["node", "nodes"].map(|it| call.fields.get_attr(it).ok());
        let fill = |text: &str| self.adapter.fill(text, call.fields);
        let program = fill(&fields.program.0).context(|| "driver.program".into())?;
        let env = fields.env.iter().map(|(name, text)| Ok((name.clone(), fill(&text.0)?)));
        let args = fields.args.iter().map(|arg| fill(&arg.0)).collect::<Result<Vec<_>>>()?;
        Ok(Start {
            program: self.adapter.program(&program)?,
            args: arguments(&args),
            env: env.collect::<Result<_>>()?,
            directory: call.node.directory.clone(),
            hello: json!({
                "hello": 1, "node": node, "nodes": nodes, "options": fields.options,
            }),
            log: call.node.logs.as_ref().map(|directory| log(directory, &call.node.name)),
            secrets: Arc::clone(&self.adapter.secrets),
        })
    }
}

impl Drop for DriverCalls {
    fn drop(&mut self) {
        let is_shared = self.adapter.file.driver.as_ref().is_none_or(|driver| driver.shared);
        if let Some(driver) = self.driver.take().filter(|driver| !is_shared && driver.works()) {
            let key = std::mem::take(&mut self.key);
            self.drivers().idle.entry(key).or_default().push(driver);
        }
    }
}
