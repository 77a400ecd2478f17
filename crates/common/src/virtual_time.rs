//! Virtual time for one thread, for simulations: the clock moves only while the thread waits, and
//! a wait runs the rest of the simulated world instead of sleeping.

use crate::time::Nanos;
use std::cell::{Cell, RefCell};

/// Runs the world up to a time, or until the waiting thread may have an input. Returns the time
/// that it has reached.
type World = Box<dyn FnMut(Nanos) -> Nanos>;

thread_local! {
    // Has no destructor, so reading it is a single load, and never allocates.
    static NOW: Cell<Option<Nanos>> = const { Cell::new(None) };
    static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
}

/// This thread has virtual time until this is dropped.
#[derive(Debug)]
pub struct VirtualTime(());

impl VirtualTime {
    /// Sets the clock of this thread to `now`.
    #[must_use]
    pub fn begin(now: Nanos, world: World) -> Self {
        NOW.set(Some(now));
        WORLD.set(Some(world));
        Self(())
    }
}

impl Drop for VirtualTime {
    fn drop(&mut self) {
        NOW.set(None);
        WORLD.set(None);
    }
}

/// The time of this thread, if it is virtual.
#[must_use]
#[inline]
pub fn now() -> Option<Nanos> {
    NOW.get()
}

/// Runs the world until `is_ready`, for `timeout` at most. Returns false at once if this thread has
/// real time.
#[inline]
pub fn wait(timeout: Nanos, mut is_ready: impl FnMut() -> bool) -> bool {
    let Some(start) = now() else { return false };
    let until = start + timeout;
    while now().is_some_and(|now| now < until) && !is_ready() {
        NOW.set(WORLD.with_borrow_mut(|world| world.as_mut().map(|run| run(until))));
    }
    true
}
