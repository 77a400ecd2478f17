//! The limits that the owner of a host sets for all controllers: ports, kinds of faults, programs.

use crate::messages::{ControllerCommand, RequestBody};
use clap::ValueEnum;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::rules::host_faults::HostAction;
use raftq_core::rules::table::{Action, Node};
use raftq_harness::cluster::NodeAction;
use raftq_nemesis::foreign::NodeRequest;
use std::ops::RangeInclusive;

/// The default of `--allow-timeout`.
const TIMEOUT: Nanos = Nanos::from_secs(3_600);

/// What an agent lets controllers do.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Limits of an agent")]
pub struct Allowed {
    /// Refuse `raftq run` and rules with `command`, which start programs as root
    #[arg(long)]
    attach_only: bool,
    /// Refuse nodes with other ports, such as 2380,7000-7009; implies --attach-only
    #[arg(long, value_name = "PORTS", value_delimiter = ',', value_parser = ports)]
    allow_ports: Vec<RangeInclusive<u16>>,
    /// Refuse other kinds of faults; implies --attach-only
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    allow_faults: Vec<Kind>,
    /// Refuse a longer --fleet-timeout, for which faults outlast their controller [default: 1h]
    #[arg(long, value_name = "TIME", value_parser = raftq_core::rules::duration)]
    allow_timeout: Option<Nanos>,
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// Drop, delay, reorder, duplicate and reject packets, and reset connections
    Network,
    /// Change the bytes of packets
    Corrupt,
    /// Set the firewall mark of packets
    Mark,
    /// Record packets, and send them to the controller
    Capture,
    /// End a node's processes: kill, crash, stop
    Kill,
    /// Pause and resume them
    Pause,
    /// Trace them, and change their clocks
    Clock,
    /// Limit their CPU time
    Cpu,
    /// Limit their memory
    Memory,
    /// Limit their open files
    Files,
}

impl Allowed {
    /// Whether controllers may start programs. A program could evade all other limits.
    #[must_use]
    pub fn programs(&self) -> bool {
        !self.attach_only && self.allow_ports.is_empty() && self.allow_faults.is_empty()
    }

    /// The options that give another agent the same limits.
    pub(crate) fn options(&self) -> Vec<String> {
        let ports = self.allow_ports.iter();
        let ports = ports.map(|ports| format!("--allow-ports={}-{}", ports.start(), ports.end()));
        let kinds = self.allow_faults.iter().map(|kind| format!("--allow-faults={}", kind.word()));
        let timeout = self.allow_timeout.map(|time| format!("--allow-timeout={}ns", time.0));
        let attach_only = self.attach_only.then(|| "--attach-only".to_owned());
        ports.chain(kinds).chain(timeout).chain(attach_only).collect()
    }

    pub(super) fn request(&self, asked: &RequestBody) -> Result<(), Error> {
        match asked {
            RequestBody::Find { nodes, .. } => self.nodes(nodes),
            RequestBody::Join { timeout, .. } => self.timeout(*timeout),
            RequestBody::Attach(attach) if attach.capture.is_some() => {
                self.kind(Kind::Capture).map_err(|refusal| {
                    Error::with_hint(
                        refusal.message,
                        format!("use --capture none, or {}", refusal.hint),
                    )
                })
            }
            RequestBody::Node(_, NodeRequest::Act(_, action)) => self.action(action),
            RequestBody::Prepare { .. } => {
                self.program().map_err(|refusal| Error::with_hint(refusal.message, crate::NO_NODES))
            }
            RequestBody::Experiment(_)
            | RequestBody::Hunt { .. }
            | RequestBody::Finished
            | RequestBody::Fetch { .. }
            | RequestBody::Forget(_) => self.program(),
            RequestBody::Attach(_)
            | RequestBody::Node(_, NodeRequest::Loss | NodeRequest::FreeSpace)
            | RequestBody::Leave
            | RequestBody::Time
            | RequestBody::Start(_)
            | RequestBody::Repeat(_)
            | RequestBody::Capture(_) => Ok(()),
        }
    }

    pub(super) fn order(&self, order: &ControllerCommand) -> Result<(), Error> {
        match order {
            ControllerCommand::Adopt(table) => self.table(table),
            ControllerCommand::Moved(_, to) if to.is_empty() => self.silence(),
            ControllerCommand::Silence { .. } => self.silence(),
            ControllerCommand::EndSilence { .. }
            | ControllerCommand::Hear { .. }
            | ControllerCommand::Moved(..)
            | ControllerCommand::QueueAll(_)
            | ControllerCommand::AllWiped
            | ControllerCommand::Called(..)
            | ControllerCommand::StartAfter(_)
            | ControllerCommand::Observe
            | ControllerCommand::End => Ok(()),
        }
    }

    /// Faults of nodes are checked when they are requested: they may be meant for other hosts.
    pub(super) fn table(&self, table: &Table) -> Result<(), Error> {
        self.nodes(&table.nodes)?;
        if table.has_decoder_program() {
            self.program()?;
        }
        let mut actions = table.rules.iter().flat_map(|rule| &rule.actions);
        actions.try_for_each(|action| match action {
            Action::Accept => Ok(()),
            Action::Trigger(_) => self.silence(),
            Action::Corrupt(_) => self.kind(Kind::Corrupt),
            Action::Mark(_) => self.kind(Kind::Mark),
            Action::Drop(_)
            | Action::Reset
            | Action::Stall { .. }
            | Action::Delay(_)
            | Action::Lose(_)
            | Action::Reorder(_)
            | Action::Duplicate(_)
            | Action::Rate(_)
            | Action::Slot(_)
            | Action::Reject(_)
            | Action::Breakpoint
            | Action::Hold(_) => self.kind(Kind::Network),
        })
    }

    fn nodes(&self, nodes: &[Node]) -> Result<(), Error> {
        let is_allowed = |port: &u16| {
            self.allow_ports.is_empty() || self.allow_ports.iter().any(|it| it.contains(port))
        };
        let mut ports = nodes.iter().flat_map(|node| &node.endpoints).map(|end| end.port);
        ports.find(|port| !is_allowed(port)).map_or(Ok(()), |port| {
            let why = format!("its agent does not allow port {port}");
            Err(Error::with_hint(why, "add it to the agent's --allow-ports"))
        })
    }

    fn timeout(&self, timeout: Nanos) -> Result<(), Error> {
        let most = self.allow_timeout.unwrap_or(TIMEOUT);
        if timeout <= most {
            return Ok(());
        }
        let why = format!("its agent allows no --fleet-timeout above {} s", most.as_secs_f64());
        Err(Error::with_hint(why, "use a shorter one, or raise the agent's --allow-timeout"))
    }

    fn action(&self, action: &NodeAction) -> Result<(), Error> {
        self.kind(match action {
            NodeAction::Kill | NodeAction::Stop | NodeAction::Start(_) => Kind::Kill,
            NodeAction::Pause | NodeAction::CheckPause | NodeAction::Resume => Kind::Pause,
            NodeAction::Inject(activation) => match activation.fault.action() {
                HostAction::Clock => Kind::Clock,
                HostAction::Cpu => Kind::Cpu,
                HostAction::Memory => Kind::Memory,
                HostAction::Files => Kind::Files,
                _ => return self.program(),
            },
            // Only a fault that was allowed can be in force.
            NodeAction::End(_) => return Ok(()),
            NodeAction::Wipe
            | NodeAction::Sync
            | NodeAction::BeginLoad
            | NodeAction::ListOtherFiles
            | NodeAction::ReportOtherFiles
            | NodeAction::ReportDiskUse => {
                return self.program();
            }
        })
    }

    /// The packets of a node are dropped while it is killed or paused.
    fn silence(&self) -> Result<(), Error> {
        self.kind(Kind::Kill).or(self.kind(Kind::Pause)).or(self.kind(Kind::Network))
    }

    fn kind(&self, kind: Kind) -> Result<(), Error> {
        if self.allow_faults.is_empty() || self.allow_faults.contains(&kind) {
            return Ok(());
        }
        let why = format!("its agent does not allow `{}`", kind.word());
        Err(Error::with_hint(why, "add it to the agent's --allow-faults"))
    }

    fn program(&self) -> Result<(), Error> {
        if self.programs() {
            return Ok(());
        }
        let hint = "start it without --attach-only, --allow-ports and --allow-faults";
        Err(Error::with_hint("its agent starts no nodes or commands", hint))
    }
}

impl Kind {
    fn word(self) -> String {
        self.to_possible_value().expect("no kind is hidden").get_name().to_owned()
    }
}

fn ports(text: &str) -> Result<RangeInclusive<u16>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.trim().parse(), last.trim().parse()) {
        (Ok(first), Ok(last)) if 0 < first && first <= last => Ok(first..=last),
        _ => Err("use a port such as 2380, or a range such as 7000-7009".into()),
    }
}
