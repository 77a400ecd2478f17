//! Reads rule and cluster files, and the tables that they name. No other module here reads files.
//!
//! Directories, and files larger than [`SIZE_MAX`], are refused before they are read. The content
//! is checked in `document.rs`.

use super::model::distribution::DistTable;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::source::Source;
use raftq_common::{input, text};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// The largest file that is read, in bytes: room for 20,000 rules and their comments.
pub const SIZE_MAX: u64 = 4 << 20;

impl Source {
    /// Reads a file. If that fails, the diagnostic contains its name and the reason.
    pub fn read(path: &Path) -> Result<Self, Diagnostic> {
        let name = path.display().to_string();
        let fail = |why: &str| Diagnostic::error(format!("cannot read {name}: {why}"));
        let bytes = input::read(path, SIZE_MAX).map_err(|error| match error.kind() {
            ErrorKind::NotFound => fail("there is no such file")
                .help("check the path; relative paths start at the current directory"),
            ErrorKind::IsADirectory => fail("it is a directory").help("name one YAML file"),
            ErrorKind::FileTooLarge => {
                let size = fs::metadata(path).map_or(0, |about| about.len());
                too_large(&name, Some(size).filter(|size| *size > SIZE_MAX))
            }
            _ => fail(&error.to_string()),
        })?;
        match text::decode(bytes) {
            Ok(text) => Ok(Self::new(name, text)),
            Err(error) => Err(fail(&error.to_string())),
        }
    }
}

fn too_large(name: &str, size: Option<u64>) -> Diagnostic {
    let size = match size {
        None => "it".to_owned(),
        Some(bytes) if bytes.is_multiple_of(1 << 20) => format!("its size of {} MiB", bytes >> 20),
        Some(bytes) => format!("its size of {bytes} bytes"),
    };
    Diagnostic::error(format!("cannot read {name}: {size} is larger than 4 MiB"))
        .help("4 MiB are enough for 20,000 rules; is this the right file?")
}

/// Reads a file that `by` names; the path is relative to the directory of `by`.
///
/// In the directory of a run, such files are next to the rules, whatever their paths in these.
pub(super) fn named(by: &Source, path: &str) -> Result<Source, String> {
    if !by.names_files() {
        return Err("rules that are sent to raftq cannot name files of this host".to_owned());
    }
    by.named(path, || {
        let directory = Path::new(by.name()).parent().unwrap_or(Path::new(""));
        let written = directory.join(path);
        let beside = Path::new(path).file_name().map(|name| directory.join(name));
        let kept = beside.filter(|beside| !written.exists() && beside.exists());
        Source::read(&kept.unwrap_or(written)).map_err(|wrong| wrong.message)
    })
}

/// Reads a distribution table.
pub(super) fn dist(by: &Source, path: &str) -> Result<DistTable, String> {
    let source = named(by, path)?;
    let table = DistTable::parse(source.text());
    table.map(|table| table.named(path)).map_err(|wrong| format!("{}: {wrong}", source.name()))
}
