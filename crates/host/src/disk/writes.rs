//! The unsynced writes of a disk, of which parts may survive a torn power failure.

use super::files::{self, Identity, identity};
use super::{SECTOR, WHOLE_FILE};
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The most bytes of writes that are remembered. Older ones are lost as a whole.
const BYTES_MAX: usize = 32 << 20;

#[derive(Default)]
pub(super) struct Writes {
    /// By their numbers, which give the order.
    all: BTreeMap<u64, (Identity, Change)>,
    of_file: HashMap<Identity, VecDeque<u64>>,
    /// The files that were made shorter.
    pub(super) truncated: HashSet<Identity>,
    numbers: u64,
    bytes: usize,
    pub(super) is_incomplete: bool,
}

pub(super) enum Change {
    Written(u64, Vec<u8>),
    /// The earlier writes of these bytes are saved, or gone.
    Settled(Range<u64>),
}

impl Change {
    /// Its memory, here and when its sectors are put together.
    fn cost(&self) -> usize {
        match self {
            Self::Written(_, bytes) => bytes.capacity() + SECTOR,
            Self::Settled(_) => SECTOR,
        }
    }
}

impl Writes {
    /// Without the layer the writes are unknown. This takes the ends of the files that were changed
    /// last for them; what of that was synced makes no difference later.
    pub(super) fn guess(root: &Path) -> io::Result<Self> {
        let (mut paths, mut writes) = (Vec::new(), Self::default());
        files::each(root, |path, file| {
            file.metadata()?.modified().map(|time| paths.push((time, root.join(path))))
        })?;
        paths.sort();
        for (_, path) in paths.iter().rev() {
            let (file, mut latest) = (File::open(path)?, VecDeque::new());
            let most = BYTES_MAX.saturating_sub(writes.bytes) / (super::PAGE + SECTOR);
            for at in files::positions(&file)? {
                latest.push_back(at);
                if latest.len() > most {
                    latest.pop_front();
                    writes.is_incomplete = true;
                }
            }
            for at in latest {
                let mut page = vec![0; super::PAGE];
                let len = file.read_at(&mut page, at)?;
                page.truncate(len);
                writes.push(identity(&file)?, at, page);
            }
        }
        Ok(writes)
    }

    pub(super) fn push(&mut self, file: Identity, at: u64, bytes: Vec<u8>) {
        self.add(file, Change::Written(at, bytes));
    }

    /// The writes so far to this part of a file cannot survive, or need not.
    pub(super) fn settle(&mut self, file: Identity, range: &Range<u64>) {
        if *range == WHOLE_FILE {
            self.take(file);
            self.truncated.remove(&file);
        } else if self.of_file.contains_key(&file) {
            self.add(file, Change::Settled(range.clone()));
        }
    }

    pub(super) fn truncate(&mut self, file: Identity, size: u64) {
        self.settle(file, &(size..u64::MAX));
        self.truncated.insert(file);
    }

    /// Forgets the changes of a file, and returns them.
    pub(super) fn take(&mut self, file: Identity) -> Vec<Change> {
        let numbers = self.of_file.remove(&file).unwrap_or_default();
        let changes = numbers.iter().filter_map(|number| Some(self.all.remove(number)?.1));
        changes.inspect(|it| self.bytes -= it.cost()).collect()
    }

    fn add(&mut self, file: Identity, change: Change) {
        (self.numbers, self.bytes) = (self.numbers + 1, self.bytes + change.cost());
        self.all.insert(self.numbers, (file, change));
        self.of_file.entry(file).or_default().push_back(self.numbers);
        while self.bytes > BYTES_MAX
            && let Some((_, (file, oldest))) = self.all.pop_first()
        {
            (self.bytes, self.is_incomplete) = (self.bytes - oldest.cost(), true);
            let numbers = self.of_file.entry(file).or_default();
            numbers.pop_front();
            if numbers.is_empty() {
                self.of_file.remove(&file);
            }
        }
    }
}
