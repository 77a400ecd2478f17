//! Tables for the terminal.

use comfy_table::{Cell, CellAlignment, ContentArrangement, Table, presets};

/// A table without lines; the first column is text, the others are numbers.
#[must_use]
pub fn table(width: u16, head: &[&str]) -> Table {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(width);
    let cell = |(i, name): (usize, &&str)| match i {
        0 => Cell::new(name),
        _ => right(name),
    };
    table.set_header(head.iter().enumerate().map(cell).collect::<Vec<_>>());
    table
}

/// A cell of a column of numbers.
pub fn right(value: impl std::fmt::Display) -> Cell {
    Cell::new(value).set_alignment(CellAlignment::Right)
}
