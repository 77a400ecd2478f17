//! `raftq cut`: one cut, without a rule file.

use super::discovery::{self, Discovered};
use super::{AttachArgs, Target, run};
use crate::cli::fleet::FleetArgs;
use crate::cli::probe::ProbeArgs;
use crate::cli::{bad_input, no_adapter};
use raftq_common::Error;
use raftq_common::text::shown;
use raftq_common::time::Nanos;
use raftq_control::failover::Cut;
use raftq_control::status;
use raftq_core::rules::{Inputs, Source};
use raftq_discover::survey;
use raftq_kernel::doctor;
use serde_json::json;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

const LASTS: Nanos = Nanos::from_secs(10);

/// Arguments of `raftq cut`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("lasts", |it| it.help("Length of the cut [default: 10s, or until failover]")))]
#[command(
    after_help = "Without options for the cluster, that of this directory's Compose project \
                        is cut. Outside of a project it is the only one on this host."
)]
pub(in crate::cli) struct CutArgs {
    /// The node: its name, or a role
    #[arg(default_value = "leader")]
    node: String,
    /// Write a directory with a report
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Show the cluster and what would be done to it, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    probe: ProbeArgs,
    #[command(flatten)]
    fleet: FleetArgs,
}

pub(in crate::cli) fn cut(
    CutArgs { node, out, dry_run, mut target, probe, fleet }: CutArgs,
) -> ExitCode {
    if let Some(Err(error)) = (!fleet.is_given()).then(doctor::privileged) {
        return crate::cli::failed(&error);
    }
    if !target.is_given() {
        if let Err(denial) = raftq_kernel::process::apparmor::sees_host() {
            return crate::cli::failed(&denial);
        }
        match (&survey::all()[..], survey::etcd()) {
            ([only], _) => target.seen = Some(only.clone()),
            ([], Some(url)) => {
                if let Err(error) = check_guess(&url) {
                    return crate::cli::failed(&error);
                }
                target.adapter.get_or_insert_with(|| "etcd".into());
                target.attach.push(url);
            }
            ([], None) if survey::is_in_project() => {
                let code = bad_input(
                    "raftq: the Compose project of this directory runs no cluster that a shipped \
                     adapter fits; start it, or name a service, --compose and --port\n",
                );
                no_adapter::advise(Some(&no_adapter::this_project()));
                return code;
            }
            ([], None) => {
                return bad_input(
                    "raftq: found no cluster that a shipped adapter fits; name one with --compose, \
                     --statefulset or --selector and --port, or with --adapter NAME and --attach \
                     URL, or write `raftq new rules`\n",
                );
            }
            (several, _) => {
                let mut text = "raftq: several clusters run on this host; name one:\n".to_owned();
                for seen in several {
                    let _ = writeln!(text, "  {}    {seen}", seen.options());
                }
                return bad_input(&text);
            }
        }
    }
    let (lasts, cut, longer) = if let Some(lasts) = target.lasts.take() {
        (lasts, Cut::Exact, String::new())
    } else {
        let probed = if probe.is_given() { " and the application answers" } else { "" };
        (LASTS, Cut::AtLeast(LASTS), format!(" (longer, until a new leader is elected{probed})"))
    };
    let place = target.seen.as_ref().map_or(String::new(), |seen| format!(", among {seen}"));
    let seconds = lasts.as_secs_f64();
    let will = if dry_run { "would" } else { "will" };
    status::put(&format!("raftq: {will} cut `{node}` off for {seconds} s{longer}{place}\n"));
    let lasts = format!("{}ms", lasts.0.div_ceil(1_000_000));
    let rule = json!({ "name": "cut", "between": [node, "rest"], "do": "drop", "for": lasts });
    let text =
        Some(Source::new("cut", format!("rules:\n  - {rule}\nrequire_steady_state: true\n")));
    let capture_max = raftq_core::rules::size(super::CAPTURE_MAX).expect("it is a size");
    let cut = Some(cut);
    run(&AttachArgs {
        text,
        cut,
        target,
        capture_max,
        out,
        dry_run,
        probe,
        fleet,
        ..AttachArgs::default()
    })
}

/// Refuses the etcd of this host if the user's own client would call none of its port.
fn check_guess(url: &str) -> Result<(), Error> {
    let port = |url: &str| url.trim_end_matches('/').rsplit(':').next()?.parse::<u16>().ok();
    let named = std::env::var("ETCDCTL_ENDPOINTS").unwrap_or_default();
    if named.is_empty() || named.split(',').any(|it| port(it.trim()) == port(url)) {
        return Ok(());
    }
    Err(Error::input_with_hint(
        format!("an etcd listens at {url}, but ETCDCTL_ENDPOINTS has {}", shown(&named)),
        "name the one to cut: --adapter etcd --attach URL",
    ))
}

/// What to type instead, if the cut fails only because nothing shows the leader.
pub(super) fn needs_name(args: &AttachArgs, known: &Discovered) -> Option<String> {
    let inputs = Inputs { knows_leader: true, ..discovery::read(args, known).ok()? };
    let names: Vec<String> =
        inputs.compile().ok()?.table.nodes.into_iter().map(|it| it.name).collect();
    let file = args.target.cluster.iter().map(|path| format!("--cluster={}", path.display()));
    let options: Vec<String> =
        args.target.deployment.words().chain(file).chain(args.fleet.words()).collect();
    let words: Vec<&str> =
        ["cut", names.first()?].into_iter().chain(options.iter().map(|it| &**it)).collect();
    Some(format!(
        "raftq: nothing shows which node leads; name one of {}:\n       {}\n",
        shown(&names.join(", ")),
        raftq_results::commands::privileged(&words),
    ))
}
