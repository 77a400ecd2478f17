//! Several hosts: how to reach them, `raftq agent`, and `raftq fleet`.

use super::bad_input;
use raftq_bus::Access;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_control::status;
use raftq_fleet::PATIENCE_MIN;
use raftq_fleet::agent::{self, Allowed};
use raftq_fleet::controller::Settings;
use raftq_fleet::setup::{self, Ssh, keys, kubernetes};
use raftq_results::outcome::ENVIRONMENT;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const HEADING: &str = "Several hosts";

/// The default of `--fleet-prefix`.
const PREFIX: &str = "raftq";

/// How to reach the server of a fleet.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = HEADING)]
pub(super) struct ServerArgs {
    /// The NATS server that connects the hosts, each with a `raftq agent`; several servers of one
    /// cluster with commas; or `kubernetes` for the fleet of `raftq fleet up --kubernetes`
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    fleet: Vec<String>,
    /// First word of all subjects, to separate fleets that use the same server [default: raftq]
    #[arg(long, value_name = "WORD", value_parser = prefix)]
    fleet_prefix: Option<String>,
    /// Log in with this credentials file
    #[arg(long, value_name = "FILE", requires = "fleet", conflicts_with = "fleet_nkey")]
    fleet_creds: Option<PathBuf>,
    /// Log in with the key pair whose seed (SU...) is in this file
    #[arg(long, value_name = "FILE", requires = "fleet")]
    fleet_nkey: Option<PathBuf>,
    /// Log in with the token in this file, or with the user and the password on its two lines
    #[arg(long, value_name = "FILE", requires = "fleet")]
    fleet_login: Option<PathBuf>,
    /// Use TLS, and trust only servers whose certificate is signed by this one
    #[arg(long, value_name = "FILE", requires = "fleet")]
    fleet_ca: Option<PathBuf>,
    /// Present this client certificate
    #[arg(long, value_name = "FILE", requires_all = ["fleet", "fleet_key"])]
    fleet_cert: Option<PathBuf>,
    /// The key of that certificate
    #[arg(long, value_name = "FILE", requires = "fleet_cert")]
    fleet_key: Option<PathBuf>,
}

/// A word that can begin a subject, and name a bucket.
fn prefix(text: &str) -> Result<String, String> {
    let is_fine = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !text.is_empty() && text.len() <= 64 && text.chars().all(is_fine) {
        return Ok(text.to_owned());
    }
    Err("use up to 64 letters, digits, - and _".into())
}

impl ServerArgs {
    fn access(&self) -> Access {
        let prefix = self.fleet_prefix.clone().unwrap_or_else(|| PREFIX.into());
        let urls: Vec<String> = self.fleet.iter().map(|url| url.trim().to_owned()).collect();
        Access {
            credentials: self.fleet_creds.clone(),
            nkey: self.fleet_nkey.clone(),
            login: self.fleet_login.clone(),
            signing_key: None,
            ca: self.fleet_ca.clone(),
            certificate: self.fleet_cert.clone().zip(self.fleet_key.clone()),
            urls,
            prefix,
        }
    }
}

/// How a controller reaches a fleet, and signs its orders.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct ControllerArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Sign orders with the key in this file, controller.key of `raftq fleet keys` [default: the
    /// one that `raftq fleet up` creates]
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    fleet_signing_key: Option<PathBuf>,
}

impl ControllerArgs {
    fn access(&self) -> Access {
        Access { signing_key: self.fleet_signing_key.clone(), ..self.server.access() }
    }
}

/// How to control a fleet.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(mut_arg("fleet_signing_key", |key| key.requires("fleet")))]
pub(super) struct FleetArgs {
    #[command(flatten)]
    controller: ControllerArgs,
    /// Remove the rules on a host that does not hear from this raftq for so long [default: 3s]
    #[arg(long, value_name = "TIME", requires = "fleet", value_parser = timeout)]
    fleet_timeout: Option<Nanos>,
}

fn timeout(text: &str) -> Result<Nanos, String> {
    let time = raftq_core::rules::duration(text)?;
    if time < PATIENCE_MIN { Err("use at least 300ms".into()) } else { Ok(time) }
}

impl FleetArgs {
    pub(super) fn is_given(&self) -> bool {
        !self.controller.server.fleet.is_empty()
    }

    /// `None` without `--fleet`.
    pub(super) fn settings(&self) -> Option<Settings> {
        let mut access = Some(self.controller.access()).filter(|it| !it.urls.is_empty())?;
        if access.urls == [kubernetes::URL] {
            // Nothing has been started or changed yet.
            access = kubernetes::access().unwrap_or_else(|error| {
                let _ = super::failed(&error);
                std::process::exit(ENVIRONMENT.into())
            });
        }
        keys::complete(&mut access);
        Some(Settings {
            access,
            timeout: self.fleet_timeout.unwrap_or(Nanos::from_secs(3)),
            spreads_clients: false,
        })
    }

    /// The same options, for another raftq.
    pub(super) fn words(&self) -> Vec<String> {
        let ControllerArgs { server, fleet_signing_key } = &self.controller;
        let path = |path: &Option<PathBuf>| path.as_ref().map(|it| it.display().to_string());
        let given = [
            ("", self.is_given().then(|| server.fleet.join(","))),
            ("-prefix", server.fleet_prefix.clone()),
            ("-creds", path(&server.fleet_creds)),
            ("-nkey", path(&server.fleet_nkey)),
            ("-login", path(&server.fleet_login)),
            ("-ca", path(&server.fleet_ca)),
            ("-cert", path(&server.fleet_cert)),
            ("-key", path(&server.fleet_key)),
            ("-signing-key", path(fleet_signing_key)),
            ("-timeout", self.fleet_timeout.map(|time| format!("{}ns", time.0))),
        ];
        given.into_iter().filter_map(|(name, it)| Some(format!("--fleet{name}={}", it?))).collect()
    }
}

/// How to run an experiment on a fleet.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct FleetRunArgs {
    #[command(flatten)]
    control: FleetArgs,
    /// Let clients call from the hosts of the nodes, instead of this one
    #[arg(long, requires = "fleet")]
    spread_clients: bool,
}

impl FleetRunArgs {
    pub(super) fn is_given(&self) -> bool {
        self.control.is_given()
    }

    /// The options that reach the same fleet.
    pub(super) fn words(&self) -> Vec<String> {
        self.control.words()
    }

    /// `None` without `--fleet`.
    pub(super) fn settings(&self) -> Option<Settings> {
        Some(Settings { spreads_clients: self.spread_clients, ..self.control.settings()? })
    }
}

/// Arguments of `raftq agent`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("fleet", |url| url.required(true)))]
pub(super) struct AgentArgs {
    #[command(flatten)]
    options: agent::Options,
    #[command(flatten)]
    server: ServerArgs,
}

/// Serves controllers until it is ended.
pub(super) fn serve(args: &AgentArgs) -> ExitCode {
    let mut access = args.server.access();
    keys::complete(&mut access);
    match access.check().and_then(|()| args.options.key()) {
        Ok(key) => ended("agent", agent::serve(&access, &args.options, key)),
        Err(e) => bad_input(&format!("raftq agent: {e}\n")),
    }
}

/// The commands of `raftq fleet`.
#[derive(Clone, Debug, clap::Subcommand)]
pub(super) enum SetupCommand {
    /// Copy raftq to hosts and start their agents; without --fleet also a server, on the first one
    #[command(mut_arg("ssh", |hosts| hosts.required_unless_present("kubernetes")))]
    #[command(mut_arg("kubernetes", |flag| {
        flag.conflicts_with_all(["program", "ServerArgs", "Allowed"])
    }))]
    Up {
        #[command(flatten)]
        hosts: HostArgs,
        /// With --kubernetes: the image of the agents
        #[arg(long, value_name = "NAME", requires = "kubernetes")]
        #[arg(default_value = kubernetes::IMAGE)]
        image: String,
        /// With --kubernetes: the image of the NATS server
        #[arg(long, value_name = "NAME", default_value = "nats:2", requires = "kubernetes")]
        server_image: String,
        /// The raftq to copy [default: this one]
        #[arg(long, value_name = "FILE")]
        program: Option<PathBuf>,
        #[command(flatten)]
        controller: Box<ControllerArgs>,
        #[command(flatten)]
        allowed: Allowed,
    },
    /// End what `up` has started, and remove its files; without --ssh on all of its hosts
    Down {
        #[command(flatten)]
        hosts: HostArgs,
        /// The fleet to remove
        #[arg(long, value_name = "WORD", value_parser = prefix, default_value = PREFIX)]
        fleet_prefix: String,
    },
    /// Create the keys for a fleet that is set up without `up`, and the settings of its server
    Keys {
        /// Where to write them
        #[arg(value_name = "DIRECTORY")]
        directory: PathBuf,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub(super) struct HostArgs {
    /// Hosts on which ssh logs in as root, or as a user with sudo, without a password
    #[arg(long, value_name = "[USER@]HOST,...", value_delimiter = ',')]
    ssh: Vec<String>,
    /// Settings for ssh, instead of ~/.ssh/config
    #[arg(long, value_name = "FILE", requires = "ssh")]
    ssh_config: Option<PathBuf>,
    /// The hosts are the nodes of the Kubernetes cluster of kubectl's context
    #[arg(long, conflicts_with = "ssh")]
    kubernetes: bool,
}

impl HostArgs {
    fn of(&self, prefix: &str) -> Vec<Ssh> {
        let config = self.ssh_config.as_ref().and_then(|path| std::path::absolute(path).ok());
        let ssh = |host: &String| Ssh {
            host: host.trim().into(),
            config: config.clone(),
            prefix: prefix.into(),
        };
        self.ssh.iter().map(ssh).collect()
    }
}

/// Sets a fleet up, or removes it.
pub(super) fn set_up(command: &SetupCommand) -> ExitCode {
    let say = |line: &str| status::put(&format!("raftq fleet: {line}\n"));
    let result = match command {
        SetupCommand::Down { hosts, .. } if hosts.kubernetes => kubernetes::down(&say),
        SetupCommand::Up { hosts, image, server_image, .. } if hosts.kubernetes => {
            kubernetes::up(image, server_image, &say).map(|()| {
                let example = "raftq cut --statefulset NAME --fleet kubernetes";
                status::print_result(false, &format!("The fleet is up. Try: {example}\n"));
            })
        }
        SetupCommand::Down { hosts, fleet_prefix } => {
            setup::down(&hosts.of(fleet_prefix), fleet_prefix, &say)
        }
        SetupCommand::Up { hosts, program, controller, allowed, .. } => {
            let access = controller.access();
            let is_given = !access.urls.is_empty();
            if let Err(e) = if is_given { access.check() } else { access.signer().map(drop) } {
                return bad_input(&format!("raftq fleet: {e}\n"));
            }
            let program = program.clone().or_else(|| std::env::current_exe().ok());
            let agent = setup::Agent { program: &program.unwrap_or_default(), allowed };
            let hosts = hosts.of(&access.prefix);
            match setup::restart(&hosts, &access.prefix, &say) {
                Ok(false) => {}
                restarted => return ended("fleet", restarted.map(drop)),
            }
            setup::up(&hosts, access, agent, &say).map(|access| {
                let is_demo = allowed.programs() && setup::has_room_for_demo(&hosts);
                let command = if is_demo { "raftq demo" } else { "sudo raftq --rules FILE" };
                let options = if is_given {
                    "with the same --fleet options".into()
                } else {
                    options(&access)
                };
                status::print_result(
                    false,
                    &format!("The fleet is up. Try: {command} {options}\n"),
                );
            })
        }
        SetupCommand::Keys { directory } => {
            keys::create(directory).map(|()| status::print_result(false, &about_keys(directory)))
        }
    };
    ended("fleet", result)
}

/// The options for a fleet whose server `up` has started.
fn options(access: &Access) -> String {
    let key = access.signing_key.as_ref();
    let key = key.map_or_default(|key| format!("--fleet-signing-key {} ", key.display()));
    match access.prefix.as_str() {
        PREFIX => format!("{key}--fleet nats://{access}"),
        prefix => format!("{key}--fleet nats://{access} --fleet-prefix {prefix}"),
    }
}

fn about_keys(directory: &Path) -> String {
    format!(
        "Wrote to {}:\n\
         nats.conf       for the server:             nats-server --config FILE\n\
         key             for agents and controller:  --fleet-nkey FILE\n\
         controller.pub  for agents:                 --controller-key FILE\n\
         controller.key  for the controller only:    --fleet-signing-key FILE\n",
        directory.display()
    )
}

fn ended(command: &str, result: Result<(), Error>) -> ExitCode {
    let Err(error) = result else { return ExitCode::SUCCESS };
    status::put(&format!("raftq {command}: {error}\n"));
    ExitCode::from(ENVIRONMENT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args as _, FromArgMatches as _};
    use std::collections::BTreeSet;

    #[test]
    fn every_option_is_passed_on_to_another_raftq() {
        // All at once, although some exclude each other.
        let command = FleetArgs::augment_args(clap::Command::new("raftq"))
            .mut_args(|arg| arg.conflicts_with(clap::builder::Resettable::Reset));
        let options = command.get_arguments().filter_map(clap::Arg::get_long);
        let given: BTreeSet<String> =
            options.map(|name| format!("--{name}=1000000000ns")).collect();
        let matches = command.no_binary_name(true).try_get_matches_from(&given).expect("valid");
        let words = FleetArgs::from_arg_matches(&matches).expect("valid").words();
        assert_eq!(BTreeSet::from_iter(words), given);
    }
}
