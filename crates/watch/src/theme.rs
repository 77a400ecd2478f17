//! Colours, and the styles that replace them where there are none. Whatever a colour means is also
//! shown in words.

use ratatui::style::{Color, Modifier, Style};

/// The styles of the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Theme {
    /// Whether there are colours at all.
    pub color: bool,
}

impl Theme {
    /// Reads the setting from the environment: <https://no-color.org>.
    #[must_use]
    pub fn found() -> Self {
        Self { color: std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()) }
    }

    fn colored(self, color: Color) -> Style {
        if self.color { Style::new().fg(color) } else { Style::new() }
    }

    /// For what the reader should see first.
    #[must_use]
    pub fn strong(self) -> Style {
        Style::new().add_modifier(Modifier::BOLD)
    }

    /// For details.
    #[must_use]
    pub fn faint(self) -> Style {
        if self.color { Style::new().fg(Color::DarkGray) } else { Style::new() }
    }

    /// For the heads of columns.
    #[must_use]
    pub fn head(self) -> Style {
        self.colored(Color::Cyan)
    }

    /// For a leader, and for successful actions.
    #[must_use]
    pub fn good(self) -> Style {
        self.colored(Color::Green).add_modifier(Modifier::BOLD)
    }

    /// For what is in progress, or late.
    #[must_use]
    pub fn late(self) -> Style {
        self.colored(Color::Yellow)
    }

    /// For what is lost, down, or refused.
    #[must_use]
    pub fn bad(self) -> Style {
        self.colored(Color::Red).add_modifier(Modifier::BOLD)
    }

    /// For the selected line.
    #[must_use]
    pub fn chosen(self) -> Style {
        Style::new().add_modifier(Modifier::REVERSED)
    }

    /// For the frame of a pane, which shows whether keys go to it.
    #[must_use]
    pub fn frame(self, has_focus: bool) -> Style {
        if has_focus {
            self.colored(Color::Cyan).add_modifier(Modifier::BOLD)
        } else {
            self.faint()
        }
    }
}
