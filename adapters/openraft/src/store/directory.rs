//! Reads and atomically replaces the files of the data directory.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::block_in_place;

#[derive(Clone)]
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        fs::create_dir_all(path)?;
        let path = path.canonicalize()?;
        // The last process may have died after a rename, and Raft takes what it reads as durable.
        for directory in path.ancestors().take(2) {
            File::open(directory)?.sync_all()?;
        }
        Ok(Self(path))
    }

    pub(crate) fn load<T: DeserializeOwned>(&self, name: &str) -> io::Result<Option<T>> {
        let value = self.read(name)?.map(|bytes| serde_json::from_slice(&bytes)).transpose();
        value.map_err(|error| io::Error::other(format!("the file `{name}` is damaged: {error}")))
    }

    pub(crate) fn save(&self, name: &str, value: &impl Serialize) -> io::Result<()> {
        block_in_place(|| self.replace(name, &serde_json::to_vec(value)?).map(drop))
    }

    pub(super) fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.0.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map(Some),
        }
    }

    /// A crash leaves either the old content or the new one. Returns the file, open at its end.
    pub(super) fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<File> {
        let temporary = self.0.join(format!("{name}.tmp"));
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(temporary, self.0.join(name))?;
        File::open(&self.0)?.sync_all()?;
        Ok(file)
    }
}
