//! Watchers that stop reading, so that the buffers of their node fill up.

use super::plan::Sessions;
use crate::clock::{now, since};
use crate::system::{Extra, Failure, Promise, Request, Response, Session};
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The argument of a watch that has its pause, in milliseconds. The history does not have it.
const PAUSE_MS: &str = "pause_ms";

/// The slow watches of one load.
#[derive(Clone, Debug)]
pub struct SlowWatches(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    pause: Duration,
    is_due: AtomicBool,
    has_completed: AtomicBool,
}

struct SlowSession {
    below: Box<dyn Session>,
    shared: Arc<Shared>,
}

impl SlowWatches {
    /// There are none if the pause is zero.
    #[must_use]
    pub fn new(pause: Duration) -> Self {
        Self(Arc::new(Shared { pause, is_due: true.into(), has_completed: false.into() }))
    }

    /// Every second watch of these sessions is not read for a while, and lasts that much longer.
    #[must_use]
    pub fn sessions(&self, below: Sessions) -> Sessions {
        if self.0.pause.is_zero() {
            return below;
        }
        let shared = Arc::clone(&self.0);
        Arc::new(move |node| {
            Ok(Box::new(SlowSession { below: below(node)?, shared: Arc::clone(&shared) }))
        })
    }

    /// Whether some were wanted, and none has been answered.
    #[must_use]
    pub fn are_missing(&self) -> bool {
        !self.0.pause.is_zero() && !self.0.has_completed.load(Ordering::Relaxed)
    }
}

/// Makes the pause of a watch that was just opened. A load that stops unparks its clients, and the
/// watch is then given up.
pub(crate) fn pause(asked: &Value) -> Result<(), Failure> {
    let Some(pause) = asked[PAUSE_MS].as_u64().map(Duration::from_millis) else { return Ok(()) };
    let began = now();
    std::thread::park_timeout(pause);
    if since(began) < pause {
        return Err(Failure::NotDone("the load stopped during the pause of the watch".into()));
    }
    Ok(())
}

impl Session for SlowSession {
    fn call(&mut self, request: &Request, limit: Duration) -> Result<Response, Failure> {
        let Shared { pause, is_due, has_completed } = &*self.shared;
        match request {
            Request::Extra(Extra::Watch, asked) if is_due.fetch_not(Ordering::Relaxed) => {
                let mut asked = asked.clone();
                asked[PAUSE_MS] = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX).into();
                let result = self.below.call(&Request::Extra(Extra::Watch, asked), limit + *pause);
                has_completed.fetch_or(matches!(result, Ok(Response::Data(_))), Ordering::Relaxed);
                result
            }
            _ => self.below.call(request, limit),
        }
    }

    fn promise(&self) -> Option<Promise> {
        self.below.promise()
    }
}
