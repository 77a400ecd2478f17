//! The state of actions between packets: a few words for each direction of each flow, or for each
//! link. Untouched pages cost no memory.

use super::Facts;
use super::flows::{FLOWS_MAX, FlowId};

/// Where an action's words are: the first of them, in the rows of flows or in those of links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cells {
    pub(super) first: u32,
    pub(super) count: u32,
    pub(super) per_link: bool,
}

/// All of a table's words.
#[derive(Debug)]
pub(super) struct Memory {
    /// A row for each direction of each flow.
    flows: Words,
    links: Words,
}

/// Rows of words, and which rows and which actions' columns are in use. The others are neither
/// written nor read.
#[derive(Debug)]
struct Words {
    cells: Vec<u64>,
    rows: Vec<bool>,
    columns: Vec<bool>,
}

impl Words {
    fn new(columns: usize, rows: usize) -> Self {
        let cells = vec![0; columns * rows];
        Self { cells, rows: vec![false; rows], columns: vec![false; columns] }
    }

    #[inline]
    fn of(&mut self, row: usize, cells: Cells) -> Option<&mut [u64]> {
        let (first, count) = (cells.first as usize, cells.count as usize);
        *self.columns.get_mut(first)? = true;
        *self.rows.get_mut(row)? = true;
        let at = row * self.columns.len() + first;
        self.cells.get_mut(at..at + count)
    }

    fn forget(&mut self, row: usize) {
        if std::mem::take(&mut self.rows[row]) {
            let width = self.columns.len();
            wipe(&mut self.cells[row * width..(row + 1) * width]);
        }
    }

    fn inherit(&mut self, cells: Cells, old: &Self, former: Cells, rows: usize) {
        if !old.columns.get(former.first as usize).is_some_and(|used| *used) {
            return;
        }
        for row in (0..rows.min(old.rows.len())).filter(|&row| old.rows[row]) {
            let from = row * old.columns.len() + former.first as usize;
            let former = &old.cells[from..from + cells.count as usize];
            if former.iter().any(|word| *word != 0)
                && let Some(new) = self.of(row, cells)
            {
                new.copy_from_slice(former);
            }
        }
    }
}

impl Memory {
    pub(super) fn new(flow_columns: usize, link_columns: usize, links: usize) -> Self {
        let flows = Words::new(flow_columns, 2 * FLOWS_MAX);
        Self { flows, links: Words::new(link_columns, links) }
    }

    /// The words of an action for a packet; `None` if the action has none, or if they are for a
    /// flow and the packet's flow is not known.
    #[inline]
    pub(super) fn of(&mut self, cells: Cells, facts: &Facts) -> Option<&mut [u64]> {
        if cells.count == 0 {
            return None;
        }
        if cells.per_link {
            return self.links.of(usize::from(facts.link.0), cells);
        }
        self.flows.of(facts.flow?.0 as usize * 2 + usize::from(facts.direction), cells)
    }

    /// Clears the state of a place that a new flow takes.
    pub(super) fn new_flow(&mut self, id: FlowId) {
        self.flows.forget(id.0 as usize * 2);
        self.flows.forget(id.0 as usize * 2 + 1);
    }

    /// Takes over an action's state from another table, for the first `flows` flows.
    pub(super) fn inherit(&mut self, cells: Cells, old: &Self, former: Cells, flows: usize) {
        if cells.count == 0 {
            return;
        }
        if cells.per_link {
            self.links.inherit(cells, &old.links, former, usize::MAX);
        } else {
            self.flows.inherit(cells, &old.flows, former, flows * 2);
        }
    }
}

/// Sets words to zero without writing to those that are zero, so that untouched pages stay so.
pub(super) fn wipe<T: Copy + Default + PartialEq>(words: &mut [T]) {
    let zero = T::default();
    words.iter_mut().filter(|word| **word != zero).for_each(|word| *word = zero);
}
