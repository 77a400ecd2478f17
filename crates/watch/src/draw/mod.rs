//! Draws frames from snapshots and selections: nothing here reads, sends or waits.
//!
//! A wide terminal shows all panes. On a small one, or if a pane is zoomed, the nodes are in one
//! line and one pane has the rest. An even smaller terminal shows only a sentence.

mod events;
mod links;
mod nodes;
mod rules;
pub mod text;
mod top;

use super::pair::Pair;
use super::theme::Theme;
use super::view::{Pane, Source, View};
use raftq_common::number::to_u16;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Clear, Paragraph, Wrap};

/// The smallest terminal on which panes are drawn: columns and rows.
pub const LEAST: (u16, u16) = (60, 15);

/// The smallest terminal that shows all panes.
const WHOLE: (u16, u16) = (90, 24);

/// Columns of the panes on the left: nodes and messages.
const LEFT: u16 = 38;

/// Everything from which a frame is drawn.
#[derive(Clone, Copy)]
pub struct Scene<'a> {
    /// The two snapshots; none before the first has arrived.
    pub pair: Option<Pair<'a>>,
    /// What the user has selected.
    pub view: &'a View,
    /// Its colours.
    pub theme: Theme,
}

/// Draws one frame.
pub fn draw(frame: &mut Frame<'_>, scene: &Scene<'_>) {
    let area = frame.area();
    if area.width < LEAST.0 || area.height < LEAST.1 {
        let (columns, rows) = LEAST;
        let words = format!(
            "raftq watch needs {columns} columns and {rows} rows; here are {} and {}. q leaves.",
            area.width, area.height
        );
        frame.render_widget(Paragraph::new(words).wrap(Wrap { trim: true }), area);
        return;
    }
    let [head, body, foot] =
        Layout::vertical([Constraint::Length(2), Constraint::Fill(1), Constraint::Length(1)])
            .areas(area);
    let Some(pair) = scene.pair else {
        let words = match &scene.view.source {
            Source::Live => "waiting for data ...",
            Source::Late(why) | Source::Over(why) => why,
        };
        frame.render_widget(Paragraph::new(words).wrap(Wrap { trim: true }), body);
        frame.render_widget(top::foot(scene, foot.width), foot);
        return;
    };
    frame.render_widget(top::head(&pair, scene, head.width), head);
    if area.width >= WHOLE.0 && area.height >= WHOLE.1 && !scene.view.zoomed {
        whole(frame, &pair, scene, body);
    } else {
        single(frame, &pair, scene, body);
    }
    frame.render_widget(top::foot(scene, foot.width), foot);
    if scene.view.help {
        help(frame, scene, area);
    }
}

/// Draws all panes.
fn whole(frame: &mut Frame<'_>, pair: &Pair<'_>, scene: &Scene<'_>, area: Rect) {
    let nodes = to_u16(pair.now.nodes.len());
    // The matrix gets at most half of the height, and only what it needs.
    let room = area.height / 2;
    let needs = if links::fits_whole(pair.now, area.width - LEFT, room) {
        links::whole_height(nodes)
    } else {
        nodes + 3
    };
    let kinds = to_u16(pair.now.messages.kinds.len());
    let least = if pair.now.protocol.is_some() { nodes.min(5) + kinds.clamp(3, 6) + 4 } else { 8 };
    let upper = needs.max(least).min(room);
    let rules = (to_u16(pair.now.rules.total.min(1_000)) + 3).max(4);
    let lower = area.height - upper;
    let rules = rules.min(lower * 3 / 5);
    let [upper, middle, lower] = Layout::vertical([
        Constraint::Length(upper),
        Constraint::Length(rules),
        Constraint::Fill(1),
    ])
    .areas(area);
    let [left, right] =
        Layout::horizontal([Constraint::Length(LEFT), Constraint::Fill(1)]).areas(upper);
    if pair.now.protocol.is_some() {
        let heights = [Constraint::Max(nodes + 2), Constraint::Min(5)];
        let [above, below] = Layout::vertical(heights).areas(left);
        pane(frame, pair, scene, Pane::Nodes, above);
        pane(frame, pair, scene, Pane::Messages, below);
    } else {
        pane(frame, pair, scene, Pane::Nodes, left);
    }
    pane(frame, pair, scene, Pane::Links, right);
    pane(frame, pair, scene, Pane::Rules, middle);
    pane(frame, pair, scene, Pane::Events, lower);
}

/// Draws the nodes in short form, and one pane.
fn single(frame: &mut Frame<'_>, pair: &Pair<'_>, scene: &Scene<'_>, area: Rect) {
    let strip = nodes::strip(pair, scene, area.width);
    let rows = to_u16(strip.len()).min(area.height / 3);
    let [above, below] =
        Layout::vertical([Constraint::Length(rows), Constraint::Fill(1)]).areas(area);
    frame.render_widget(Paragraph::new(strip), above);
    pane(frame, pair, scene, scene.view.focus, below);
}

fn pane(frame: &mut Frame<'_>, pair: &Pair<'_>, scene: &Scene<'_>, which: Pane, area: Rect) {
    let has_focus = scene.view.focus == which;
    let mark = if has_focus { "> " } else { " " };
    let title = match which {
        Pane::Rules => rules::title(pair),
        Pane::Links => links::title(pair, scene.view, area),
        Pane::Events => events::title(scene.view),
        Pane::Nodes | Pane::Messages => which.title().to_owned(),
    };
    let block = Block::bordered()
        .border_style(scene.theme.frame(has_focus))
        .title(Span::styled(format!("{mark}{title} "), scene.theme.strong()));
    let inside = block.inner(area);
    frame.render_widget(block, area);
    let size = (usize::from(inside.width), usize::from(inside.height));
    let lines = match which {
        Pane::Rules => rules::lines(pair, scene, size),
        Pane::Links => links::lines(pair, scene, size),
        Pane::Nodes => nodes::lines(pair, scene, size),
        Pane::Messages => nodes::messages(pair, scene, size),
        Pane::Events => events::lines(pair, scene, size),
    };
    frame.render_widget(Paragraph::new(lines), inside);
}

const KEYS: [(&str, &str); 12] = [
    ("q, Ctrl-C", "leave; raftq goes on, unless this view has attached it"),
    ("up down, j k", "choose a rule, or scroll the pane that has `>`"),
    ("PgUp PgDn, g G", "further, and to the ends"),
    ("space, Enter", "switch the chosen rule on or off, ignoring its schedule"),
    ("a", "let the chosen rule follow its schedule again"),
    ("Tab, Shift-Tab", "the next pane, the one before"),
    ("z", "one pane alone, and back"),
    ("left right", "scroll the table of links sideways"),
    ("m", "what the cells show if there is no room for everything"),
    ("p", "pause the view; raftq goes on"),
    ("Ctrl-Z", "to the shell; `fg` returns"),
    ("?", "this"),
];

fn help(frame: &mut Frame<'_>, scene: &Scene<'_>, area: Rect) {
    let width = area.width.min(76);
    let height = area.height.min(to_u16(KEYS.len()) + 2);
    let area = Rect {
        x: area.x + (area.width - width) / 2,
        y: area.y + (area.height - height) / 2,
        width,
        height,
    };
    let lines = KEYS.iter().map(|(keys, what)| {
        let words = text::cut(what, usize::from(width).saturating_sub(19));
        Line::from(vec![Span::styled(format!("{keys:<16} "), scene.theme.strong()), words.into()])
    });
    let block = Block::bordered().border_style(scene.theme.frame(true)).title(" Keys ");
    frame.render_widget(Clear, area);
    frame.render_widget(Paragraph::new(lines.collect::<Vec<_>>()).block(block), area);
}

/// The visible rows of a list, with the selected one in the middle if possible.
fn window(chosen: usize, total: usize, height: usize) -> std::ops::Range<usize> {
    let from = chosen.saturating_sub(height / 2).min(total.saturating_sub(height));
    from..(from + height).min(total)
}

/// The visible rows of a list that is scrolled down to `first`.
fn from_row(first: usize, total: usize, height: usize) -> std::ops::Range<usize> {
    let from = first.min(total.saturating_sub(height));
    from..(from + height).min(total)
}

#[cfg(test)]
mod tests;
