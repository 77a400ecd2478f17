//! Everything that determines one run, and its text:
//!
//! ```text
//! mode signals
//! for 5s
//! file { rules: [{ name: a, node: leader, do: pause, at: 1s, for: 2s }] }
//! 1200ms elect n2
//! 1500ms off a
//! ```

use crate::flow;
use raftq_control::api::To;
use raftq_core::membership::NodeBits;
use raftq_core::rules::{Compiled, Inputs, RandomGroups, Report, Source};
use serde_json::Value;
use std::fmt;

/// Milliseconds. Times count from the start of the rules.
pub(crate) type Ms = i64;

pub(crate) const NODES: usize = 3;

const CLUSTER: &str = "cluster: { protocol: etcd, optional: any, max_rate: 100, nodes: \
                       { n1: 10.0.0.1:7000, n2: 10.0.0.2:7000, n3: 10.0.0.3:7000 } }";

#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent settings")]
pub(crate) struct Script {
    pub(crate) mode: Mode,
    /// The verdict loop is on another host.
    pub(crate) is_fleet: bool,
    /// There is no leader until the first `elect`; otherwise n1 leads.
    pub(crate) is_leaderless: bool,
    /// Besides the heartbeats, packets come right before and after each new table.
    pub(crate) is_busy: bool,
    /// The nodes are asked whether they commit, so the stop condition applies.
    pub(crate) is_asked: bool,
    /// The longest that an order or a report is on its way.
    pub(crate) lag: Ms,
    /// `--for`, or `lasts` of a scenario.
    pub(crate) lasts: Option<Ms>,
    pub(crate) file: Value,
    pub(crate) inputs: Vec<(Ms, Input)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Attached, without `--allow-process-faults`.
    #[default]
    Attach,
    /// Attached to processes that raftq cannot start again.
    Signals,
    Containers,
    Run,
    Exec,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Input {
    Switch(To, String, Option<Ms>),
    Load(Value),
    /// The rule file is changed, and raftq gets SIGHUP.
    Hangup(Value),
    Add(Value),
    Remove(String),
    /// Reads the list of rules, the status and the verdict.
    List,
    Interrupt,
    /// Ctrl-Z, and `fg` after this time.
    Suspend(Ms),
    Elect(usize),
    /// This node sends a snapshot.
    Snapshot(usize),
    /// The event of a client at a node.
    Client(String, usize),
    /// No heartbeat is sent for this time.
    Idle(Ms),
    /// A member is not as it was at first, for this time.
    Unsteady(Ms),
    /// Something happens to a node for this time, unknown to raftq.
    Damage(Damage, usize, Ms),
    /// The main thread gets no CPU for this time.
    Starve(Ms),
    /// The next job on this node takes this time.
    Slow(usize, Ms),
    /// The next job on this node fails.
    Fail(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    Dies,
    /// It responds, but is too far behind to help with a commit.
    Lags,
    /// It loses its link to the next node.
    Unlinked,
    /// It says that all members follow a leader.
    Misreports,
}

impl Damage {
    pub(crate) const ALL: [Self; 4] = [Self::Dies, Self::Lags, Self::Unlinked, Self::Misreports];

    fn word(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl Mode {
    pub(crate) const ALL: [Self; 5] =
        [Self::Attach, Self::Signals, Self::Containers, Self::Run, Self::Exec];

    fn word(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl Script {
    /// The nodes that are dead or behind from the start, and do not hide it.
    pub(crate) fn known_down(&self) -> NodeBits {
        let has = |kind, node| {
            self.inputs
                .iter()
                .any(|it| matches!(*it, (0, Input::Damage(a, b, _)) if (a, b) == (kind, node)))
        };
        let is_down = |node: &usize| {
            (has(Damage::Dies, *node) || has(Damage::Lags, *node))
                && !has(Damage::Misreports, *node)
        };
        (0..NODES).filter(is_down).fold(0, |all, node| all | 1 << node)
    }

    pub(crate) fn parse(text: &str) -> Self {
        let mut script = Self::default();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match first_word(line) {
                ("mode", word) => {
                    let mode = Mode::ALL.into_iter().find(|mode| mode.word() == word);
                    script.mode = mode.expect("a mode");
                }
                ("fleet", _) => script.is_fleet = true,
                ("leaderless", _) => script.is_leaderless = true,
                ("busy", _) => script.is_busy = true,
                ("asked", _) => script.is_asked = true,
                ("lag", time) => script.lag = parse_time(time),
                ("for", time) => script.lasts = Some(parse_time(time)),
                ("file", file) => script.file = flow::parse(file),
                (time, input) => script.inputs.push((parse_time(time), Input::parse(input))),
            }
        }
        script
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settings = [
            Some(format!("mode {}", self.mode.word())),
            self.is_fleet.then(|| "fleet".into()),
            self.is_leaderless.then(|| "leaderless".into()),
            self.is_busy.then(|| "busy".into()),
            self.is_asked.then(|| "asked".into()),
            (self.lag > 0).then(|| format!("lag {}", time(self.lag))),
            self.lasts.map(|lasts| format!("for {}", time(lasts))),
            Some(format!("file {}", flow::show(&self.file))),
        ];
        settings.iter().flatten().try_for_each(|line| writeln!(f, "{line}"))?;
        self.inputs.iter().try_for_each(|(at, input)| writeln!(f, "{} {input}", time(*at)))
    }
}

impl Input {
    fn parse(text: &str) -> Self {
        let (word, rest) = first_word(text);
        let (first, second) = first_word(rest);
        let node = |name: &str| name[1..].parse::<usize>().expect("a node") - 1;
        match word {
            "on" => match rest.split_once(" --for ") {
                Some((name, time)) => Self::Switch(To::On, name.into(), Some(parse_time(time))),
                None => Self::Switch(To::On, rest.into(), None),
            },
            "off" => Self::Switch(To::Off, rest.into(), None),
            "auto" => Self::Switch(To::Auto, rest.into(), None),
            "load" => Self::Load(flow::parse(rest)),
            "hangup" => Self::Hangup(flow::parse(rest)),
            "add" => Self::Add(flow::parse(rest)),
            "remove" => Self::Remove(rest.into()),
            "list" => Self::List,
            "interrupt" => Self::Interrupt,
            "suspend" => Self::Suspend(parse_time(rest)),
            "elect" => Self::Elect(node(rest)),
            "snapshot" => Self::Snapshot(node(rest)),
            "client" => Self::Client(first.into(), node(second)),
            "idle" => Self::Idle(parse_time(rest)),
            "unsteady" => Self::Unsteady(parse_time(rest)),
            "starve" => Self::Starve(parse_time(rest)),
            "slow" => Self::Slow(node(first), parse_time(second)),
            "fail" => Self::Fail(node(rest)),
            _ => match Damage::ALL.into_iter().find(|it| it.word() == word) {
                Some(damage) => Self::Damage(damage, node(first), parse_time(second)),
                None => panic!("`{text}` is no input"),
            },
        }
    }
}

impl fmt::Display for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Switch(to, name, None) => write!(f, "{} {name}", to.word()),
            Self::Switch(_, name, Some(lasts)) => write!(f, "on {name} --for {}", time(*lasts)),
            Self::Load(file) => write!(f, "load {}", flow::show(file)),
            Self::Hangup(file) => write!(f, "hangup {}", flow::show(file)),
            Self::Add(rule) => write!(f, "add {}", flow::show(rule)),
            Self::Remove(name) => write!(f, "remove {name}"),
            Self::List => write!(f, "list"),
            Self::Interrupt => write!(f, "interrupt"),
            Self::Suspend(lasts) => write!(f, "suspend {}", time(*lasts)),
            Self::Elect(node) => write!(f, "elect n{}", node + 1),
            Self::Snapshot(node) => write!(f, "snapshot n{}", node + 1),
            Self::Client(event, node) => write!(f, "client {event} n{}", node + 1),
            Self::Idle(lasts) => write!(f, "idle {}", time(*lasts)),
            Self::Unsteady(lasts) => write!(f, "unsteady {}", time(*lasts)),
            Self::Damage(it, node, lasts) => {
                write!(f, "{} n{} {}", it.word(), node + 1, time(*lasts))
            }
            Self::Starve(lasts) => write!(f, "starve {}", time(*lasts)),
            Self::Slow(node, lasts) => write!(f, "slow n{} {}", node + 1, time(*lasts)),
            Self::Fail(node) => write!(f, "fail n{}", node + 1),
        }
    }
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

pub(crate) fn time(ms: Ms) -> String {
    if ms % 1000 == 0 { format!("{}s", ms / 1000) } else { format!("{ms}ms") }
}

pub(crate) fn parse_time(text: &str) -> Ms {
    let number: Ms = text.trim_end_matches(['m', 's']).parse().expect("a time in s or ms");
    if text.ends_with("ms") { number } else { number * 1000 }
}

/// Compiles rules for the simulated cluster.
pub(crate) fn compile_source(
    rules: Source,
    earlier_groups: RandomGroups,
) -> Result<Compiled, Report> {
    Inputs { cluster: Some(Source::new("cluster", CLUSTER)), earlier_groups, ..Inputs::of(rules) }
        .compile()
}

pub(crate) fn compile(file: &Value) -> Result<Compiled, Report> {
    compile_source(Source::new("rules", flow::rule_file(file)), RandomGroups::new())
}
