//! The reference model: what `docs/life-cycle.md` and `docs/control.md` say a script has to do.
//!
//! It goes through the inputs in order, and lists the activations of each rule. Their times are
//! spans, because raftq takes a moment. If an input races with the start or the end of a rule, or
//! the manual leaves room, that rule is *unpredictable* until it is switched off or removed. Then
//! only the number and the undoing of its faults are checked. Other rules stay predictable.
//!
//! ```text
//! starts.rs    the schedule, events and triggers      packets.rs   what the receivers must see
//! switches.rs  `on`, `off`, `auto`, single rules      jobs.rs      what must be done to nodes
//! loads.rs     other files                            ending.rs    when the run must end
//! steps.rs     steps                                  result.rs    the gaps and the exit code
//!                                                     groups.rs    the nodes of random groups
//! ```

mod ending;
mod groups;
mod jobs;
mod loads;
mod order;
mod packets;
mod result;
mod span;
mod spec;
mod starts;
mod steps;
mod switches;

pub(crate) use spec::is_allowed;

use crate::flow::items;
use crate::history::{History, NEVER, Sent};
use crate::script::{Input, Mode, Ms, NODES, Script};
use crate::vocabulary::{Harm, allows};
use raftq_control::api::To;
use span::{Span, Truth};
use spec::{Group, Roles, Set, Spec};
use std::rc::Rc;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Property {
    Panic,
    /// No fault comes more often than the file and the switches allow, or without permission.
    ExtraFault,
    MissingFault,
    /// A fault is undone at its time, and before raftq stops or ends.
    Undo,
    /// Each packet meets the rules that are active, whatever is loaded or switched beside them.
    Packet,
    /// A random group keeps its nodes.
    Group,
    /// Each request gets one reply, which is a refusal only where the manual says so.
    Reply,
    /// No step acts on a node before the earlier ones are in force.
    Order,
    EndsEarly,
    EndsLate,
    /// The result names each rule that has not done what was planned.
    MissingGap,
    /// It names no other rule.
    FalseAlarm,
}

#[derive(Clone, Debug)]
pub(crate) struct Violation {
    pub(crate) property: Property,
    pub(crate) at: Ms,
    pub(crate) what: String,
}

struct Model<'a> {
    script: &'a Script,
    history: &'a History,
    margin: Ms,
    /// All that there ever were. A rule that a load has changed is two of them.
    rules: Vec<Rule>,
    /// From each time on, the rules in the order of the file.
    files: Vec<(Span, Vec<usize>)>,
    /// From each time on, the random groups.
    groups: Vec<(Ms, Vec<Group>)>,
    /// When packets may wait for the nodes of such a group.
    picks: Vec<Span>,
    steps: steps::Steps,
    /// For each job, whether an activation accounts for it.
    claimed: Vec<bool>,
    /// When raftq was ending: no start and no reply is required then.
    closing: Span,
    /// The latest end of the run, according to the inputs so far.
    deadline: Ms,
    /// From when it is unknown which rules are in force.
    lost_at: Ms,
    /// Whether Ctrl-Z has interrupted a rule.
    was_active_at_stop: bool,
    /// Each with its rule, if it only counts while that is predictable.
    violations: Vec<(Option<usize>, Violation)>,
}

struct Rule {
    spec: Rc<Spec>,
    /// All names that it has had. `rule ` stands for a number that the manual does not give.
    names: Vec<String>,
    origin: Origin,
    since: Ms,
    switch: To,
    /// The end of `rules on --for` of a trigger, whose fault may be over sooner.
    on_until: Option<Span>,
    was_switched: bool,
    was_edited: bool,
    /// How often it was active on packets before a load changed what it does.
    former_activations: usize,
    /// Scheduled starts before this time are dealt with.
    cursor: Ms,
    /// How many events have counted.
    events: u64,
    last_event: Ms,
    last_input: Span,
    /// Whether a load has come since it was switched off.
    was_loaded_while_off: bool,
    activations: Vec<Activation>,
    /// The activation of a fault that waits for its packet, and when it stops waiting.
    armed: Option<(Activation, Span)>,
    unpredictable: Vec<Span>,
    /// The most activations that the files and the switches allow.
    allowance: u64,
    /// When a load or a client has removed it.
    removed: Option<Span>,
    /// The same rule, after a load has changed or restored it.
    successor: Option<usize>,
    /// Why the result may or must name it.
    gaps: Vec<(Truth, &'static str)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    File,
    Client,
    Step,
}

#[derive(Clone, Debug, Default)]
struct Activation {
    due: Ms,
    /// Its end according to the file, if the schedule has started it.
    planned_end: Option<Ms>,
    /// For a fault: from its first job until the last one is done.
    start: Span,
    end: Span,
    length: Span,
    roles: Roles,
    /// The sets of links that it may have.
    links: Vec<Set>,
    jobs: Vec<usize>,
    is_counted: bool,
    is_by_switch: bool,
    /// Whether an input has ended it.
    is_cut: bool,
    has_acted: Truth,
}

pub(crate) fn check(script: &Script, history: &History) -> Vec<Violation> {
    let is_allowed = items(&script.file["rules"]).iter().all(|it| is_allowed(script.mode, it));
    let wrong = |property, what| vec![Violation { property, at: 0, what }];
    match (&history.refusal, is_allowed) {
        (Some(why), true) if script.file["steps"].is_null() => wrong(Property::Reply, why.clone()),
        (Some(_), _) => Vec::new(),
        (None, false) => wrong(Property::ExtraFault, "raftq has accepted the file".into()),
        (None, true) => Model::of(script, history).check(),
    }
}

/// Whether the model says of all rules what they do.
pub(crate) fn is_predictable(script: &Script, history: &History) -> bool {
    Model::of(script, history).rules.iter().all(Rule::is_predictable)
}

impl<'a> Model<'a> {
    fn of(script: &'a Script, history: &'a History) -> Self {
        let specs = Spec::all(&script.file).expect("raftq has run it");
        let mut model = Self {
            script,
            history,
            margin: history.margin,
            files: vec![(Span::at(-NEVER), (0..specs.len()).collect())],
            rules: specs.into_iter().map(|spec| Rule::new(spec, Origin::File, 0)).collect(),
            groups: vec![(0, Group::all(&script.file))],
            picks: Vec::new(),
            steps: steps::Steps::default(),
            claimed: vec![false; history.jobs.len()],
            closing: Span::NEVER,
            deadline: NEVER,
            lost_at: NEVER,
            was_active_at_stop: false,
            violations: Vec::new(),
        };
        model.closing = model.find_closing();
        model.take_steps();
        model.follow_inputs();
        model
    }

    fn follow_inputs(&mut self) {
        let history = self.history;
        let mut inputs = history.inputs.iter().peekable();
        let mut elections =
            history.leaders.iter().skip(1).filter_map(|it| Some((it.0, it.1?))).peekable();
        let mut packets = history.packets.iter().peekable();
        self.update_deadline(0);
        loop {
            let start = self.next_start();
            let input = inputs.peek().map_or(NEVER, |it| it.at);
            let election = elections.peek().map_or(NEVER, |it| it.0);
            let t = start.map_or(NEVER, |it| it.1.lo).min(input).min(election);
            while let Some(packet) =
                packets.next_if(|it| it.sent < t.min(history.end) - history.jitter)
            {
                self.try_triggers(packet);
            }
            if t > history.end {
                return self.disarm(history.end);
            }
            self.disarm(t);
            if let Some((rule, planned)) = start.filter(|it| it.1.lo == t) {
                self.start_by_schedule(rule, planned);
            } else if let Some((_, node)) = elections.next_if(|it| it.0 == t) {
                self.on_event(t, None, node);
            } else if let Some(sent) = inputs.next() {
                self.on_input(sent);
            }
            self.update_deadline(t);
        }
    }

    fn on_input(&mut self, sent: &Sent) {
        let t = sent.at;
        let confirmed = sent.replies.first().map_or(self.awake(t) + self.margin, |it| it.at);
        let when = Span::new(t, confirmed);
        match &sent.input {
            Input::Switch(to, name, lasts) => self.switch(sent, when, (*to, *lasts), name),
            Input::Load(file) | Input::Hangup(file) => {
                self.load(sent, when, file);
                self.present().into_iter().for_each(|r| self.may_pick(r, when));
            }
            Input::Add(rule) => self.add(sent, when, rule),
            Input::Remove(name) => self.remove(sent, when, name),
            Input::List => _ = self.check_reply(sent, Truth::Yes),
            Input::Client(event, node) => self.on_event(t, Some(event), *node),
            Input::Suspend(_) if !self.script.is_fleet => self.suspend(t),
            _ => {}
        }
        // A starved main thread is late for everything that the engine does not do alone.
        if self.starvations().any(|it| it.has(t)) {
            for r in 0..self.rules.len() {
                let Rule { spec, last_input, removed, .. } = &self.rules[r];
                let is_late = !spec.is_plain() || spec.follows_client() || last_input.hi >= t;
                if is_late && removed.is_none_or(|it| it.hi + self.margin >= t) {
                    self.give_up(r, t);
                }
            }
        }
    }

    fn check(mut self) -> Vec<Violation> {
        self.check_end();
        self.check_jobs();
        (0..NODES).for_each(|node| self.check_process(node));
        self.check_packets();
        self.check_groups();
        self.check_result();
        let counts = |(rule, it): &&(Option<usize>, Violation)| {
            rule.is_none_or(|r| it.at < self.closing.lo && !self.may_confuse(r, it.at))
        };
        let mut all: Vec<_> =
            self.violations.iter().filter(counts).map(|it| it.1.clone()).collect();
        all.sort_by_key(|it| it.at);
        all
    }

    fn fail(&mut self, property: Property, at: Ms, what: String) {
        self.violations.push((None, Violation { property, at, what }));
    }

    /// The same, unless raftq was ending, or the rule turns out to be unpredictable by then.
    fn blame(&mut self, r: usize, property: Property, at: Ms, what: &str) {
        let what = format!("`{}` {what}", self.rules[r].spec.name);
        self.violations.push((Some(r), Violation { property, at, what }));
    }

    /// The rules in force.
    fn present(&self) -> Vec<usize> {
        let (_, file) = self.files.last().expect("there is a first file");
        file.iter().copied().filter(|r| self.rules[*r].removed.is_none()).collect()
    }

    /// Whether a fault is over as soon as it is done.
    fn is_instant(&self, spec: &Spec) -> bool {
        spec.fault.is_some_and(|(_, harm)| {
            harm == Harm::Instant
                || (harm == Harm::Ends && !allows(self.script.mode, Mode::Containers))
        })
    }

    /// Whether a fault ends a container without `for`, so that its restart policy applies.
    fn is_left_to_supervisor(&self, spec: &Spec) -> bool {
        let is_final =
            spec.fault.is_some_and(|it| it.1 == Harm::Ends) && !spec.has("for") && !spec.has("in");
        is_final && self.script.mode == Mode::Containers
    }

    /// A rule is unpredictable from `t` on.
    fn give_up(&mut self, r: usize, t: Ms) {
        let from = t - self.margin;
        let rule = &mut self.rules[r];
        rule.unpredictable.push(Span::new(from, NEVER));
        rule.armed = None;
        let mut is_awaited = false;
        for it in rule.activations.iter_mut().filter(|it| it.end.hi >= from) {
            is_awaited |= it.planned_end.is_some_and(|end| end <= t) && it.end.hi > t + self.margin;
            (it.end, it.is_cut) = (it.end.min(Span::new(from, t)), true);
            it.jobs.drain(..).for_each(|job| self.claimed[job] = false);
        }
        self.bound_unpredictable(r);
        if is_awaited {
            self.give_up_waiting_rules(t);
        }
    }

    /// A rule that is off or removed does nothing, whatever it did before.
    fn bound_unpredictable(&mut self, r: usize) {
        let rule = &self.rules[r];
        if rule.switch == To::Off || rule.removed.is_some() {
            let end = self.quiet_after(rule.last_input.hi, |_| true) + self.margin;
            self.rules[r].unpredictable.iter_mut().for_each(|it| it.hi = it.hi.min(end));
        }
    }

    /// The activation for which these rules wait has changed.
    fn give_up_waiting_rules(&mut self, t: Ms) {
        for r in self.present() {
            let rule = &self.rules[r];
            let mut all = rule.activations.iter().chain(rule.armed.iter().map(|it| &it.0));
            if all.any(|it| it.planned_end.is_some() && !it.is_cut && it.start.hi > t) {
                self.give_up(r, t);
            }
        }
    }

    fn starvations(&self) -> impl Iterator<Item = Span> {
        self.history.inputs.iter().filter_map(|sent| match sent.input {
            Input::Starve(lasts) => Some(Span::new(sent.at, sent.at + lasts + self.margin)),
            _ => None,
        })
    }

    /// From each Ctrl-Z until raftq has continued.
    fn suspensions(&self) -> impl Iterator<Item = Span> {
        let History { inputs, stops, .. } = self.history;
        let all = inputs.iter().filter(|it| matches!(it.input, Input::Suspend(_)));
        all.filter(|_| !self.script.is_fleet).map(|sent| {
            // A signal that has come during one stop causes the next.
            let later = stops.iter().copied().filter(|stop| stop.0 >= sent.at);
            let stop = later.reduce(|a, b| if b.0 <= a.1 + self.margin { (a.0, b.1) } else { a });
            Span::new(sent.at, stop.map_or(NEVER, |it| it.1 + self.margin))
        })
    }

    /// The first time from `t` on at which the main thread can react.
    fn awake(&self, t: Ms) -> Ms {
        let mut all = self.starvations().chain(self.suspensions());
        all.find(|it| it.lo <= t + self.margin && t < it.hi).map_or(t, |it| self.awake(it.hi))
    }
}

impl Rule {
    fn new(spec: Rc<Spec>, origin: Origin, since: Ms) -> Self {
        Self {
            names: vec![spec.name.clone()],
            origin,
            since,
            switch: To::Auto,
            on_until: None,
            was_switched: false,
            was_edited: false,
            former_activations: 0,
            cursor: since,
            events: 0,
            last_event: -NEVER,
            last_input: Span::at(-NEVER),
            was_loaded_while_off: false,
            activations: Vec::new(),
            armed: None,
            unpredictable: Vec::new(),
            allowance: Self::allowance_of(&spec),
            removed: None,
            successor: None,
            gaps: Vec::new(),
            spec,
        }
    }

    fn allowance_of(spec: &Spec) -> u64 {
        if spec.window.by_switch() { 0 } else { spec.times().unwrap_or(1 << 32) }
    }

    fn name(&self) -> &str {
        self.names.last().expect("it has a name")
    }

    fn is_predictable(&self) -> bool {
        self.unpredictable.is_empty()
    }

    fn active(&self, t: Ms) -> impl Iterator<Item = &Activation> {
        self.activations.iter().filter(move |it| it.end.hi > t && !it.is_cut)
    }

    /// An input ends what is active.
    fn cut(&mut self, when: Span) {
        for it in self.activations.iter_mut().filter(|it| it.end.hi > when.lo) {
            (it.end, it.is_cut) = (it.end.min(when), true);
        }
        self.armed = None;
    }

    /// A reason for the result to name the rule, which `optional` excuses.
    fn falls_short(&mut self, truth: Truth, why: &'static str) {
        self.gaps.push((truth, why));
    }
}
