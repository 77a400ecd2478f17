//! What an adapter says about the places of a node's data.

use super::{Adapter, find};
use raftq_common::not_data::NotData;

/// A directory that is new at each start of a node, though it usually lasts.
#[derive(Debug)]
pub(crate) struct FreshPlace {
    /// Its path from the node's root, as `raftq host node` mounts it.
    pub(crate) from_root: &'static str,
    /// The node's name for it.
    pub(crate) at: &'static str,
    /// If it has the changes of an image: the path from there to the image.
    pub(crate) image: Option<&'static str>,
}

const OF_IMAGE: [FreshPlace; 2] = [
    FreshPlace { from_root: "../upper", at: "/", image: Some("../lower") },
    FreshPlace { from_root: "dev/shm", at: "/dev/shm", image: None },
];
const OF_PRIVATE_TMP: [FreshPlace; 1] = [FreshPlace { from_root: "tmp", at: "/tmp", image: None }];

impl Adapter {
    /// The patterns of `node.not_data`.
    #[must_use]
    pub fn not_data(&self) -> &[String] {
        &self.inner.file.node.not_data
    }

    /// Sets whether the files of a node are followed even if it has no disk of its own.
    #[must_use]
    pub fn with_watched_files(self, watches_files: bool) -> Self {
        Self { watches_files, ..self }
    }

    pub(crate) const fn watches_files(&self) -> bool {
        self.watches_files
    }

    /// Whether all data is known to be in the data directory, even if raftq cannot watch the node.
    /// The tests show that for the shipped adapters; others say so by `not_data`.
    #[must_use]
    pub fn keeps_data_inside(&self) -> bool {
        let source = &self.inner.source;
        find::is_shipped(&source.text) && source.program.is_none() && !self.has_path_in_args()
            || NotData::listing(self.not_data()).has_all()
    }

    /// A plain word is a path once the node has made a file of that name.
    fn has_path_in_args(&self) -> bool {
        let directory = self.directory().unwrap_or_default();
        let mut words = self.extra.iter().flat_map(|arg| arg.split(['=', ',', ' ']));
        words.any(|word| word.contains('/') || !word.is_empty() && directory.join(word).exists())
    }

    pub(crate) fn fresh_places(&self) -> &'static [FreshPlace] {
        match &self.inner.file.node {
            node if node.image.is_some() => &OF_IMAGE,
            node if node.private_tmp => &OF_PRIVATE_TMP,
            _ => &[],
        }
    }
}
