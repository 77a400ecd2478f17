//! The state of each member of a running cluster, which raftq prints whenever it ends.

use raftq_common::clock::{Deadline, now, pause};
use raftq_common::text::shown;
use raftq_core::rules::table::Node;
use raftq_harness::cluster::View;
use raftq_kernel::net::container;
use std::time::Duration;

/// How long the members may take to agree on a leader.
const AGREE_WITHIN: Duration = Duration::from_secs(2);
const STEP: Duration = Duration::from_millis(20);

/// A line with what each member reports from now on. `view` returns its latest response.
pub fn reported(names: &[String], view: impl Fn(usize) -> View) -> String {
    let (since, deadline) = (now(), Deadline::after(AGREE_WITHIN));
    loop {
        let fresh = |i| Some(view(i)).filter(|it| it.at >= since).unwrap_or_default();
        let views: Vec<View> = (0..names.len()).map(fresh).collect();
        let leaders = views.iter().flat_map(|it| &it.status).filter(|it| it.leads).count();
        let is_led =
            |it: &View| it.status.as_ref().is_some_and(|it| it.leads || it.leader.is_some());
        if (leaders == 1 && views.iter().all(is_led)) || deadline.passed() {
            return line(names.iter().zip(&views).map(|(name, view)| (name, state(view))));
        }
        pause(STEP);
    }
}

/// The same for containers of this host that cannot be asked. `None` for other nodes.
#[must_use]
pub fn of_containers(nodes: &[Node]) -> Option<String> {
    let state = |node: &Node| {
        let name = node.container()?;
        let runs = container::by_name(name).ok()?.is_some() || container::network_of(name).is_ok();
        Some(if runs { "runs" } else { "does not run" }.to_owned())
    };
    let states: Vec<String> = nodes.iter().map(state).collect::<Option<_>>()?;
    Some(line(nodes.iter().map(|node| &node.name).zip(states)))
}

fn state(view: &View) -> String {
    match &view.status {
        Some(status) if status.leads => "leads".into(),
        Some(status) if status.leader.is_some() => "follows".into(),
        Some(_) => "reports no leader".into(),
        None if view.why.is_empty() => "has reported no status".into(),
        None => format!("has reported no status ({})", view.why),
    }
}

fn line<'a>(states: impl Iterator<Item = (&'a String, String)>) -> String {
    let states: Vec<String> = states.map(|(name, state)| format!("{name} {state}")).collect();
    format!("raftq: members at the end: {}\n", shown(&states.join(", ")))
}
