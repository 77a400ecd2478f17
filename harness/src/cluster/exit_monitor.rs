//! Detects nodes that end unexpectedly, by the pidfds of their processes.
//!
//! One thread waits for all pidfds. When one fires, the thread makes the node check its state, and
//! the node reports its death once. An intended kill holds the node's lock until it is done, so it
//! is never reported as a death.

use super::exits::Deaths;
use super::node::Node;
use crate::Result;
use crate::error::Context;
use nix::sys::epoll::{Epoll, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::{EfdFlags, EventFd};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

/// The event data that ends the thread. Other values are the index of a node, counted from 0.
const STOP: u64 = u64::MAX;

/// How often nodes on other hosts are asked.
const EVERY_MS: u16 = 250;

/// The thread that waits for processes to end. Dropping this ends it.
#[derive(Debug)]
pub(super) struct ExitMonitor {
    stop: EventFd,
    thread: Option<JoinHandle<()>>,
}

impl ExitMonitor {
    /// With `asks`, nodes have no pidfd, and are asked regularly.
    pub(super) fn start(
        deaths: &Arc<Deaths>,
        nodes: &Arc<Vec<Mutex<Node>>>,
        asks: bool,
    ) -> Result<Self> {
        let failed = || "a thread that waits for processes to end".to_owned();
        let stop = EventFd::from_flags(EfdFlags::EFD_CLOEXEC).context(failed)?;
        deaths.epoll.add(&stop, EpollEvent::new(EpollFlags::EPOLLIN, STOP)).context(failed)?;
        let (deaths, nodes) = (Arc::clone(deaths), Arc::clone(nodes));
        let thread = std::thread::Builder::new().name("deaths".into());
        let thread = thread.spawn(move || watch(&deaths.epoll, &nodes, asks)).context(failed)?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for ExitMonitor {
    fn drop(&mut self) {
        let woken = self.stop.write(1);
        if let Some(thread) = self.thread.take().filter(|_| woken.is_ok()) {
            let _ = thread.join();
        }
    }
}

fn watch(epoll: &Epoll, nodes: &[Mutex<Node>], asks: bool) {
    let mut events = [EpollEvent::empty(); 8];
    loop {
        // If a signal interrupts the wait, the loop waits again.
        let limit = if asks { EVERY_MS.into() } else { EpollTimeout::NONE };
        let ready = epoll.wait(&mut events, limit).unwrap_or(0);
        for node in nodes.iter().filter(|_| asks) {
            node.lock().unwrap_or_else(PoisonError::into_inner).state();
        }
        for event in &events[..ready] {
            if event.data() == STOP {
                return;
            }
            let node = usize::try_from(event.data()).ok().and_then(|i| nodes.get(i));
            if let Some(node) = node {
                node.lock().unwrap_or_else(PoisonError::into_inner).state();
            }
        }
    }
}
