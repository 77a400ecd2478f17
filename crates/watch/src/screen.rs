//! The terminal: set up, drawn on, and restored on every way out (keys, signals, a closed terminal,
//! a panic).
//!
//! Signals are blocked before any thread starts and read here, so that none of them ends the
//! program while the terminal is in raw mode. Ctrl-C arrives as a key. A new size is detected by
//! asking for it, so that only [`Show::wait`] waits for long.

use super::draw::{Scene, draw};
use super::feed::{Feed, FeedResult};
use super::pair::Snapshots;
use super::theme::Theme;
use super::view::{KeyAction, Severity, Source, View};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyEvent, KeyEventKind};
use ratatui::layout::Size;
use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

/// How long a turn waits for a key. New snapshots are drawn after it.
const TURN_MS: u16 = 50;

/// How long to wait for further keys after the first; with no time at all nothing would be read.
const MORE: Duration = Duration::from_millis(1);

/// How the view behaves.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Whether it closes when raftq has ended.
    pub until_end: bool,
    /// Whether this view has attached raftq itself.
    pub own: bool,
}

/// The terminal in raw mode.
struct Screen(DefaultTerminal);

impl Screen {
    fn take() -> io::Result<Self> {
        // This also restores the terminal before a panic is reported.
        ratatui::try_init().map(Self)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // A terminal that was closed cannot be restored.
        let _ = ratatui::try_restore();
    }
}

/// Shows the view until the user, a signal or the end of raftq closes it.
pub fn show(feed: &Feed, signals: &Signals, options: Options) -> io::Result<()> {
    // Log messages of raftq would be written across the screen.
    let loud = log::max_level();
    log::set_max_level(log::LevelFilter::Off);
    let shown = Show { feed, signals, options, looks: Snapshots::default(), view: View::default() };
    let result = shown.run();
    log::set_max_level(loud);
    result
}

struct Show<'a> {
    feed: &'a Feed,
    signals: &'a Signals,
    options: Options,
    looks: Snapshots,
    view: View,
}

impl Show<'_> {
    fn run(mut self) -> io::Result<()> {
        self.view.own = self.options.own;
        let theme = Theme::found();
        let mut screen = Screen::take()?;
        let mut drawn = Size::ZERO;
        let mut changed = true;
        loop {
            let size = screen.0.size()?;
            if changed || size != drawn {
                let scene = Scene { pair: self.looks.pair(), view: &self.view, theme };
                screen.0.draw(|frame| draw(frame, &scene))?;
                drawn = size;
            }
            let is_open = self.wait()?;
            changed = self.receive();
            let over = matches!(self.view.source, Source::Over(_));
            if !is_open || (over && self.options.until_end) {
                return Ok(());
            }
            let phase =
                if self.view.own { SignalPhase::AttachedView } else { SignalPhase::Reading };
            let signal_request = self.signals.next(phase, |why| {
                self.view.said = Some((Severity::Refused, why.into()));
                changed = true;
            });
            let mut stops = signal_request == Some(SignalRequest::Stop);
            if signal_request == Some(SignalRequest::End) {
                return Ok(());
            }
            // Also without new input: if this thread is preempted, `poll` may time out before it
            // looks at the keys that it has read already.
            while event::poll(MORE)? {
                if let Event::Key(key) = event::read()?
                    && key.kind != KeyEventKind::Release
                {
                    changed = true;
                    match self.press(key) {
                        KeyAction::Leave => return Ok(()),
                        KeyAction::Suspend => stops = true,
                        _ => {}
                    }
                }
            }
            if stops {
                screen = self.suspend(screen)?;
                changed = true;
            }
        }
    }

    /// Waits briefly for keys and signals. Returns whether the terminal is still there.
    fn wait(&self) -> io::Result<bool> {
        let keys = io::stdin();
        let mut fds = [
            PollFd::new(keys.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.signals.as_fd(), PollFlags::POLLIN),
        ];
        match poll(&mut fds, PollTimeout::from(TURN_MS)) {
            Ok(_) => {}
            // A signal interrupted it, such as the one for a new size.
            Err(Errno::EINTR) => return Ok(true),
            Err(e) => return Err(e.into()),
        }
        let gone = PollFlags::POLLHUP | PollFlags::POLLERR | PollFlags::POLLNVAL;
        Ok(fds[0].revents().is_none_or(|events| !events.intersects(gone)))
    }

    /// Handles a key, except for closing or suspending the view.
    fn press(&mut self, key: KeyEvent) -> KeyAction {
        self.view.said = None;
        let now = self.looks.pair().map(|pair| pair.now);
        let deed = self.view.key(key, now);
        match &deed {
            KeyAction::Switch(name, to) => self.feed.switch(name.clone(), *to),
            KeyAction::Look => self.feed.look(self.view.rules_from),
            _ => {}
        }
        deed
    }

    /// Reads the results of the feed. Returns whether the screen must be drawn again.
    fn receive(&mut self) -> bool {
        let mut changed = false;
        while let Ok(fed) = self.feed.fed.try_recv() {
            changed = true;
            match fed {
                FeedResult::Look(_) if self.view.paused => changed = false,
                FeedResult::Look(look) => {
                    self.view.source = Source::Live;
                    self.view.fit(&look);
                    self.looks.push(*look);
                }
                FeedResult::Late(why) => self.view.source = Source::Late(why),
                FeedResult::Over(why) => self.view.source = Source::Over(why),
                FeedResult::Switched(Ok(done)) => {
                    self.view.said = Some((Severity::Done, done));
                    self.feed.look(self.view.rules_from);
                }
                FeedResult::Switched(Err(why)) => self.view.said = Some((Severity::Refused, why)),
            }
        }
        changed
    }

    /// Returns the terminal to the shell until this process is continued.
    fn suspend(&self, screen: Screen) -> io::Result<Screen> {
        drop(screen);
        self.signals.stop_here()?;
        Screen::take()
    }
}
