//! Colours text for a terminal, and fits lines to its width. No information is in the colour alone.

use anstyle::{AnsiColor, Color, Effects, Style};
use raftq_common::text::on_terminal;
use std::io::IsTerminal;

/// The meaning of a piece of text, which sets its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextStyle {
    /// No special meaning.
    Plain,
    /// What the line is about.
    Strong,
    /// As it should be.
    Good,
    /// Violated, or failed.
    Bad,
    /// Not as it should be, or not decided.
    Doubt,
    /// The leader.
    Leader,
    /// Less important.
    Quiet,
}

impl TextStyle {
    /// The tone for the word of a verdict.
    #[must_use]
    pub fn of_verdict(word: &str) -> Self {
        match word {
            "holds" | "fixed" | "reduced" | "works" => Self::Good,
            "violated" | "failed" | "still there" => Self::Bad,
            "not made" => Self::Quiet,
            _ => Self::Doubt,
        }
    }

    fn style(self) -> Style {
        let bold = |color| Style::new().fg_color(Some(Color::Ansi(color))).bold();
        match self {
            Self::Plain => Style::new(),
            Self::Strong => Style::new().bold(),
            Self::Good => bold(AnsiColor::Green),
            Self::Bad => bold(AnsiColor::Red),
            Self::Doubt => bold(AnsiColor::Yellow),
            Self::Leader => bold(AnsiColor::Cyan),
            Self::Quiet => Style::new().effects(Effects::DIMMED),
        }
    }
}

/// Whether output to this stream may be coloured: <https://no-color.org>.
#[must_use]
pub fn color(stream: &impl IsTerminal) -> bool {
    let unset = |name| std::env::var_os(name).is_none_or(|value| value.is_empty());
    stream.is_terminal()
        && unset("NO_COLOR")
        && std::env::var_os("TERM").is_none_or(|t| t != "dumb")
}

/// Colours a text if `color` is set. Control characters are escaped.
#[must_use]
pub fn paint(text: &str, tone: TextStyle, color: bool) -> String {
    let text = on_terminal(text, false);
    if color && tone != TextStyle::Plain && !text.is_empty() {
        let style = tone.style();
        format!("{style}{text}{style:#}")
    } else {
        text.into_owned()
    }
}

/// A line that consists of pieces. If it is too long, the least important ones are left out.
#[derive(Clone, Debug, Default)]
pub struct Line(Vec<Piece>);

#[derive(Clone, Debug)]
struct Piece {
    text: String,
    tone: TextStyle,
    /// Pieces with a lower weight are left out first.
    weight: u8,
    /// The smallest width to which the piece may be cut, columns.
    least: usize,
}

impl Piece {
    fn columns(&self) -> usize {
        self.text.chars().count()
    }
}

/// The smallest width to which a list may be cut, columns.
const LIST_MIN: usize = 9;

/// Separates two pieces.
const GAP: &str = "  ";

impl Line {
    /// An empty line.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a piece at the end, unless it is empty.
    #[must_use]
    pub fn piece(self, text: impl Into<String>, tone: TextStyle, weight: u8) -> Self {
        self.with(text.into(), tone, weight, usize::MAX)
    }

    /// Adds a list at the end, which is cut before any piece is left out.
    #[must_use]
    pub fn list(self, text: impl Into<String>, tone: TextStyle, weight: u8) -> Self {
        self.with(text.into(), tone, weight, LIST_MIN)
    }

    fn with(mut self, text: String, tone: TextStyle, weight: u8, least: usize) -> Self {
        if !text.is_empty() {
            let least = least.min(text.chars().count());
            self.0.push(Piece { text, tone, weight, least });
        }
        self
    }

    /// The whole line, without colour.
    #[must_use]
    pub fn plain(&self) -> String {
        let texts: Vec<&str> = self.0.iter().map(|piece| piece.text.as_str()).collect();
        texts.join(GAP)
    }

    /// The line, fitted to `width` columns. The last column stays free, because some terminals wrap
    /// after it.
    #[must_use]
    pub fn fitted(&self, width: usize, color: bool) -> String {
        let room = width.saturating_sub(1);
        let mut pieces: Vec<&Piece> = self.0.iter().collect();
        let least = |pieces: &[&Piece]| {
            let gaps = GAP.len() * pieces.len().saturating_sub(1);
            pieces.iter().map(|piece| piece.least).sum::<usize>() + gaps
        };
        while least(&pieces) > room && pieces.len() > 1 {
            let weight = pieces.iter().map(|piece| piece.weight).min().unwrap_or_default();
            let Some(at) = pieces.iter().rposition(|piece| piece.weight == weight) else { break };
            pieces.remove(at);
        }
        let mut spare = room.saturating_sub(least(&pieces));
        let shown = pieces.iter().map(|piece| {
            let wants = piece.columns() - piece.least;
            let gets = piece.least.min(room) + wants.min(spare);
            spare -= wants.min(spare);
            paint(&cut(&piece.text, gets), piece.tone, color)
        });
        shown.collect::<Vec<_>>().join(GAP)
    }
}

/// Cuts a text to `room` characters, the last of which is an ellipsis.
fn cut(text: &str, room: usize) -> String {
    if text.chars().count() <= room {
        return text.to_owned();
    }
    let kept: String = text.chars().take(room.saturating_sub(1)).collect();
    kept + "\u{2026}"
}

/// A bar that is filled by `share`, from 0 to 1.
#[must_use]
pub fn bar(share: f64, columns: usize) -> String {
    let full = (share.clamp(0.0, 1.0) * columns as f64).round();
    #[expect(clippy::cast_sign_loss, clippy::cast_possible_truncation, reason = "it was clamped")]
    let full = (full as usize).min(columns);
    "\u{2501}".repeat(full) + &"\u{2500}".repeat(columns - full)
}

#[cfg(test)]
mod tests {
    use super::{Line, TextStyle, bar, cut, paint};

    fn line() -> Line {
        Line::new()
            .piece("faults", TextStyle::Strong, 9)
            .piece("----", TextStyle::Quiet, 1)
            .piece("1234 ops/s", TextStyle::Plain, 5)
            .list("[cut the leader off]", TextStyle::Doubt, 7)
    }

    #[test]
    fn the_least_important_gives_way_first_and_nothing_reaches_the_last_column() {
        assert_eq!(line().fitted(80, false), "faults  ----  1234 ops/s  [cut the leader off]");
        assert_eq!(line().fitted(47, false), "faults  ----  1234 ops/s  [cut the leader off]");
        assert_eq!(
            line().fitted(46, false),
            "faults  ----  1234 ops/s  [cut the leader of\u{2026}"
        );
        assert_eq!(line().fitted(36, false), "faults  ----  1234 ops/s  [cut the\u{2026}");
        assert_eq!(line().fitted(35, false), "faults  1234 ops/s  [cut the lead\u{2026}");
        assert_eq!(line().fitted(20, false), "faults  [cut the l\u{2026}");
        assert_eq!(line().fitted(17, false), "faults");
        assert_eq!(line().fitted(5, false), "fau\u{2026}");
    }

    #[test]
    fn colour_takes_no_width_and_can_be_switched_off() {
        let shown = line().fitted(47, true);
        assert!(shown.contains("\u{1b}[1mfaults\u{1b}[0m"), "{shown:?}");
        assert_eq!(anstream::adapter::strip_str(&shown).to_string(), line().fitted(47, false));
        assert_eq!(paint("holds", TextStyle::Good, false), "holds");
    }

    #[test]
    fn what_is_no_byte_is_no_column_either() {
        assert_eq!(cut("\u{e4}\u{f6}\u{fc}", 3), "\u{e4}\u{f6}\u{fc}");
        assert_eq!(cut("\u{e4}\u{f6}\u{fc}", 2), "\u{e4}\u{2026}");
    }

    #[test]
    fn a_bar_is_as_full_as_the_share() {
        assert_eq!(bar(0.0, 4), "\u{2500}\u{2500}\u{2500}\u{2500}");
        assert_eq!(bar(0.5, 4), "\u{2501}\u{2501}\u{2500}\u{2500}");
        assert_eq!(bar(7.0, 4), "\u{2501}\u{2501}\u{2501}\u{2501}");
    }
}
