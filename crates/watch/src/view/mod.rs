//! What the user has selected, and what keys do. Pure.

use raftq_api::To;
use raftq_api::snapshot::{RULES_MAX, RuleSeen, Snapshot};
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

/// How many rules before and after the selected one the snapshot should have.
const AROUND: usize = 64;

/// A pane of the screen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pane {
    /// Rules, and what they did.
    #[default]
    Rules,
    /// Traffic between nodes.
    Links,
    /// Nodes and their roles.
    Nodes,
    /// Messages by kind.
    Messages,
    /// Events.
    Events,
}

impl Pane {
    /// All panes, in the order of Tab.
    pub const ALL: [Self; 5] =
        [Self::Rules, Self::Links, Self::Nodes, Self::Messages, Self::Events];

    /// Its title.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Rules => "Rules",
            Self::Links => "Links",
            Self::Nodes => "Nodes",
            Self::Messages => "Messages",
            Self::Events => "Events",
        }
    }

    fn next(self, by: usize) -> Self {
        let at = Self::ALL.iter().position(|pane| *pane == self).unwrap_or_default();
        Self::ALL[(at + by) % Self::ALL.len()]
    }
}

/// The measure in the cells of the link matrix if there is no room for all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Measure {
    /// Segments per second.
    #[default]
    Packets,
    /// Bytes per second.
    Bytes,
    /// Dropped segments per second.
    Dropped,
    /// Delayed segments per second.
    Delayed,
    /// The smoothed round trip.
    RoundTrip,
}

impl Measure {
    const ALL: [Self; 5] =
        [Self::Packets, Self::Bytes, Self::Dropped, Self::Delayed, Self::RoundTrip];

    /// Its title.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Packets => "packets/s",
            Self::Bytes => "bytes/s",
            Self::Dropped => "dropped/s",
            Self::Delayed => "delayed/s",
            Self::RoundTrip => "round trip",
        }
    }

    fn next(self) -> Self {
        let at = Self::ALL.iter().position(|measure| *measure == self).unwrap_or_default();
        Self::ALL[(at + 1) % Self::ALL.len()]
    }
}

/// The meaning of a message in the status line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// The request is in progress.
    Waits,
    /// The request succeeded.
    Done,
    /// The request was refused or failed.
    Refused,
}

/// The state of the connection to raftq.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// It answers requests.
    #[default]
    Live,
    /// It has not answered for a while, for this reason.
    Late(String),
    /// It has ended, for this reason.
    Over(String),
}

/// What a key requires outside the view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// Nothing.
    None,
    /// Close the view.
    Leave,
    /// Return the terminal to the shell for a while.
    Suspend,
    /// Switch a rule.
    Switch(String, To),
    /// Read a snapshot at once, because other rules must be shown.
    Look,
}

/// What the user has selected.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is switched by a key of its own")]
pub struct View {
    /// The pane that keys go to.
    pub focus: Pane,
    /// Whether that pane is shown alone.
    pub zoomed: bool,
    /// Whether keys are explained.
    pub help: bool,
    /// Whether new snapshots are ignored.
    pub paused: bool,
    /// Whether this view has attached raftq itself, and detaches it at the end.
    pub own: bool,
    /// The selected rule, as an index among all rules.
    pub rule: usize,
    /// The index of the first rule that snapshots should list.
    pub rules_from: usize,
    /// What cells of the link matrix show.
    pub measure: Measure,
    /// How far the link matrix is scrolled: rows and columns.
    pub links: (usize, usize),
    /// How far the lists of nodes and of messages are scrolled.
    pub down: (usize, usize),
    /// How many events the list is scrolled back.
    pub back: usize,
    /// The latest message of the status line.
    pub said: Option<(Severity, String)>,
    /// The state of the connection to raftq.
    pub source: Source,
}

impl View {
    /// The selected rule, if the snapshot has it.
    #[must_use]
    pub fn chosen<'a>(&self, look: &'a Snapshot) -> Option<&'a RuleSeen> {
        look.rules.list.get(self.rule.checked_sub(look.rules.from)?)
    }

    /// Handles a key, with the snapshot that is shown.
    pub fn key(&mut self, key: KeyEvent, look: Option<&Snapshot>) -> KeyAction {
        let held = key.modifiers.contains(KeyModifiers::CONTROL);
        if held && key.code == KeyCode::Char('c') {
            return KeyAction::Leave;
        }
        if matches!(self.source, Source::Over(_)) {
            return KeyAction::Leave;
        }
        if held && key.code == KeyCode::Char('z') {
            return self.suspend();
        }
        if self.help && key.code != KeyCode::Char('q') {
            self.help = false;
            return KeyAction::None;
        }
        match key.code {
            KeyCode::Char('q') => return KeyAction::Leave,
            KeyCode::Esc if self.zoomed => self.zoomed = false,
            KeyCode::Char('?') => self.help = true,
            KeyCode::Tab => self.focus = self.focus.next(1),
            KeyCode::BackTab => self.focus = self.focus.next(Pane::ALL.len() - 1),
            KeyCode::Char('z') => self.zoomed = !self.zoomed,
            KeyCode::Char('p') => self.paused = !self.paused,
            KeyCode::Char('m') => self.measure = self.measure.next(),
            KeyCode::Char(' ') | KeyCode::Enter => return self.toggle(look),
            KeyCode::Char('a') => return self.switch(look, |_| To::Auto),
            code => return self.go(code, look),
        }
        KeyAction::None
    }

    fn suspend(&mut self) -> KeyAction {
        if !self.own {
            return KeyAction::Suspend;
        }
        self.said =
            Some((Severity::Refused, "this view has attached raftq: q detaches it first".into()));
        KeyAction::None
    }

    /// Switches the selected rule: off if it is active, on if not.
    fn toggle(&mut self, look: Option<&Snapshot>) -> KeyAction {
        self.switch(look, |rule| {
            let acts = rule.state == "active" || (rule.switched == "on" && rule.state != "ended");
            if acts { To::Off } else { To::On }
        })
    }

    fn switch(&mut self, look: Option<&Snapshot>, to: impl FnOnce(&RuleSeen) -> To) -> KeyAction {
        let Some(rule) = look.and_then(|look| self.chosen(look)) else {
            self.said = Some((Severity::Refused, "there is no rule to switch".into()));
            return KeyAction::None;
        };
        let to = to(rule);
        self.said =
            Some((Severity::Waits, format!("switching \"{}\" {} ...", rule.name, to.word())));
        KeyAction::Switch(rule.name.clone(), to)
    }

    /// Moves up, down or sideways in the pane that keys go to.
    fn go(&mut self, code: KeyCode, look: Option<&Snapshot>) -> KeyAction {
        let (rows, columns) = match code {
            KeyCode::Up | KeyCode::Char('k') => (-1, 0),
            KeyCode::Down | KeyCode::Char('j') => (1, 0),
            KeyCode::Left | KeyCode::Char('h') => (0, -1),
            KeyCode::Right | KeyCode::Char('l') => (0, 1),
            KeyCode::PageUp => (-10, 0),
            KeyCode::PageDown => (10, 0),
            KeyCode::Home | KeyCode::Char('g') => (isize::MIN, 0),
            KeyCode::End | KeyCode::Char('G') => (isize::MAX, 0),
            _ => return KeyAction::None,
        };
        let Some(look) = look else { return KeyAction::None };
        let nodes = look.nodes.len();
        match self.focus {
            Pane::Rules => {
                move_by(&mut self.rule, rows, look.rules.total);
                return self.ask_for(look);
            }
            Pane::Links => {
                move_by(&mut self.links.0, rows, nodes);
                move_by(&mut self.links.1, columns, nodes);
            }
            Pane::Nodes => move_by(&mut self.down.0, rows, nodes),
            Pane::Messages => move_by(&mut self.down.1, rows, look.messages.kinds.len()),
            // The latest events are at the bottom, so moving up goes back in time.
            Pane::Events => {
                let up = rows.checked_neg().unwrap_or(isize::MAX);
                move_by(&mut self.back, up, look.events.len());
            }
        }
        KeyAction::None
    }

    /// Requests another snapshot if rules around the selected one are missing in this one.
    fn ask_for(&mut self, look: &Snapshot) -> KeyAction {
        let (first, behind) = (look.rules.from, look.rules.from + look.rules.list.len());
        let before = self.rule < first.saturating_add(AROUND) && first > 0;
        let after = self.rule + AROUND >= behind && behind < look.rules.total;
        let wanted = self.rule.saturating_sub(RULES_MAX / 2);
        if (before || after) && wanted != self.rules_from {
            self.rules_from = wanted;
            return KeyAction::Look;
        }
        KeyAction::None
    }

    /// Corrects the selection for a new snapshot, in which the selected item may be missing.
    pub fn fit(&mut self, look: &Snapshot) {
        move_by(&mut self.rule, 0, look.rules.total);
        move_by(&mut self.links.0, 0, look.nodes.len());
        move_by(&mut self.links.1, 0, look.nodes.len());
    }
}

fn move_by(at: &mut usize, by: isize, len: usize) {
    *at = at.saturating_add_signed(by).min(len.saturating_sub(1));
}

#[cfg(test)]
mod tests;
