//! What a user can do with a Compose project in which no shipped adapter can run an experiment.

use raftq_common::text::shown;
use raftq_control::status;
use raftq_core::rules::locator::Deployment;
use raftq_discover::survey;
use raftq_harness::adapter::Adapter;
use raftq_results::commands::privileged;

/// The project of the current directory.
pub(super) fn this_project() -> Deployment {
    Deployment::Compose(".".into())
}

/// After a refusal, prints a command that works if the deployment is such a project.
pub(super) fn advise(deployment: Option<&Deployment>) {
    status::put(&deployment.and_then(advice).unwrap_or_default());
}

fn advice(deployment: &Deployment) -> Option<String> {
    let Deployment::Compose(project) = deployment else { return None };
    let fits = |name| Adapter::load(name).and_then(|it| it.for_running_cluster()).is_ok();
    if survey::adapter_for(deployment).ok()?.is_some_and(fits) {
        return None;
    }
    let (port, nodes) = survey::peers_in_project(project)?;
    let words = ["cut", nodes.first()?, "--compose", project, "--port", &port.to_string()];
    Some(format!(
        "raftq: {} are connected at port {port}. This cuts one off without an adapter or a login, \
         and takes --probe:\n       {}\n",
        shown(&nodes.join(", ")),
        shown(&privileged(&words)),
    ))
}
