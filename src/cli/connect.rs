//! The options that say how to connect to a running cluster. They apply to the whole process, and
//! to the raftq processes that it starts: the runs of a hunt, and the removal of keys.

use clap::{Arg, ArgAction, ArgMatches, Command};
use raftq_common::Error;
use raftq_common::error::Context as _;
use raftq_control::status;
use raftq_core::rules::Source;
use raftq_harness::adapter::{self, Adapter, Settings};
use raftq_kernel::net::container::Container;
use raftq_kernel::process::environment;
use raftq_nemesis::discovered::target::Target;
use std::net::IpAddr;
use std::path::Path;

/// Names a file as `--connect` does.
const VARIABLE: &str = "RAFTQ_CONNECT";

const HEADING: &str = "Credentials (also from variables such as ETCDCTL_USER and VAULT_TOKEN)";

/// The commands that ask a running cluster. The first is raftq without a command.
const COMMANDS: [&str; 11] = [
    "",
    "attach",
    "cut",
    "watch",
    "run",
    "hunt",
    "replay",
    "new rules",
    "new scenario",
    "clean",
    "remove-keys",
];

/// Each option that is a setting, with the name of its value and its help.
const OPTIONS: [[&str; 3]; 8] = [
    ["user", "NAME[:PASSWORD]", "Log in as this user"],
    ["password-file", "FILE", "The password, where other users cannot read it"],
    ["token-file", "FILE", "Log in with this token"],
    ["cacert", "FILE", "Use TLS, and trust this authority"],
    ["cert", "FILE", "The client certificate"],
    ["key", "FILE", "Its private key"],
    ["server-name", "NAME", "The name in the nodes' certificates [default: each node's]"],
    ["client-port", "N", "The nodes' port for clients [default: the adapter's]"],
];

/// Adds the options to the commands that have them.
pub(super) fn add_options(root: Command) -> Command {
    with_options(root, "")
}

fn with_options(command: Command, words: &str) -> Command {
    let command = command.mut_subcommands(|it| {
        let words = format!("{words} {}", it.get_name());
        with_options(it, words.trim())
    });
    if !COMMANDS.contains(&words) {
        return command;
    }
    let needed = matches!(words, "run" | "hunt" | "replay").then_some("running");
    let option = |[name, value, help]: [&'static str; 3]| {
        let option = Arg::new(name).long(name).value_name(value).help(help).help_heading(HEADING);
        needed.into_iter().fold(option, Arg::requires)
    };
    let more = "A YAML file with these settings, or one setting, such as mount=kv (repeatable)";
    let more = option(["connect", "FILE|NAME=VALUE", more]).action(ArgAction::Append);
    command.args(OPTIONS.map(option)).arg(more)
}

/// Reads the options. Call it before a thread is started.
pub(super) fn apply(mut matches: &ArgMatches) -> Result<(), Error> {
    let mut words = Vec::new();
    while let Some((word, inner)) = matches.subcommand() {
        words.push(word);
        matches = inner;
    }
    if !COMMANDS.contains(&words.join(" ").as_str()) {
        return Ok(());
    }
    adapter::find_names_by(names_at);
    let inherited = std::env::var_os(VARIABLE).filter(|it| !it.is_empty());
    let inherited = inherited.map(|path| Settings::read(path.as_ref())).transpose();
    let mut settings = inherited.context(|| VARIABLE.into())?.unwrap_or_default();
    let mut pairs = Vec::new();
    let is_name =
        |text: &str| text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
    for text in matches.get_many::<String>("connect").into_iter().flatten() {
        match text.split_once('=').filter(|(name, _)| is_name(name)) {
            Some((name, value)) => pairs.push((name.to_owned(), value.to_owned())),
            None => settings = Settings::read(text.as_ref())?.over(settings),
        }
    }
    let given =
        |[name, ..]: [&str; 3]| Some((name.to_owned(), matches.get_one::<String>(name)?.clone()));
    pairs.extend(OPTIONS.into_iter().filter_map(given));
    let settings = Settings::of(pairs, Path::new(""))?.over(settings);
    if settings == Settings::default() {
        return Ok(());
    }
    environment::set(VARIABLE, settings.give()?.as_os_str())
        .context(|| format!("setting {VARIABLE}"))
}

/// Whether the user has given any of the options.
pub(super) fn has_settings() -> bool {
    std::env::var_os(VARIABLE).is_some_and(|it| !it.is_empty())
}

/// The names of the container or the pod with this address.
fn names_at(address: IpAddr) -> Vec<String> {
    let all = Container::all().into_iter();
    let own = all.filter(|one| one.has_own_network() && one.addresses().contains(&address));
    own.flat_map(|one| [one.short_name().to_owned(), one.name]).collect()
}

/// The `cluster` section for containers or pods whose nodes cannot be asked, if it `is_enough`.
/// Otherwise this returns the `error` of finding them.
pub(super) fn without_asking(
    target: &Target,
    adapter: &Adapter,
    error: Error,
    is_enough: impl FnOnce(&Source) -> bool,
) -> Result<Source, Error> {
    let is_possible = target.is_named() && adapter.cannot_ask(&error);
    let cluster = target.cluster(Some(adapter)).ok().filter(|it| is_possible && is_enough(it));
    let Some(cluster) = cluster else { return Err(error) };
    status::put(&format!(
        "raftq: warning: raftq cannot ask the nodes who leads, and uses only their peer port: \
         {error}\n"
    ));
    Ok(cluster)
}

/// The same as the text of a new file.
pub(super) fn section(target: &Target, adapter: &Adapter, error: Error) -> Result<String, Error> {
    without_asking(target, adapter, error, |_| true).map(|it| as_section(&it))
}

/// The cluster of a command line as the text of a new file.
pub(super) fn as_section(source: &Source) -> String {
    let all: serde_json::Value = serde_json::from_str(source.text()).unwrap_or_default();
    format!("cluster: {}\n", all["cluster"])
}
