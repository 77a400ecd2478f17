//! The mounts of a process, by `proc_pid_mountinfo(5)`.

use rustix::fs::makedev;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// One line of `mountinfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    /// No other mount of any namespace has this number at the same time.
    pub id: u64,
    /// The device of its file system.
    pub device: u64,
    /// The directory of that file system which it shows.
    pub root: PathBuf,
    /// The mount point, as the process sees it.
    pub at: PathBuf,
    /// Whether files can be changed through it.
    pub is_writable: bool,
    /// The type of the file system, such as `ext4`.
    pub kind: String,
    /// What was mounted, such as the path of a device.
    pub source: PathBuf,
    /// The options of the file system.
    pub options: Vec<String>,
}

/// The mounts of a namespace. It lasts as long as this does, even without a process.
#[derive(Debug)]
pub struct Table(File);

impl Table {
    /// That of a process.
    pub fn of(pid: u32) -> io::Result<Self> {
        File::open(format!("/proc/{pid}/mountinfo")).map(Self)
    }

    /// Its present mounts. One on top of another comes after it.
    pub fn read(&self) -> io::Result<Vec<Mount>> {
        let (mut file, mut text) = (&self.0, Vec::new());
        file.rewind().and_then(|()| file.read_to_end(&mut text))?;
        Ok(parse(&text))
    }
}

/// The mounts of a process; `None` if it has ended. One on top of another comes after it.
#[must_use]
pub fn of(pid: u32) -> Option<Vec<Mount>> {
    Table::of(pid).and_then(|table| table.read()).ok()
}

/// The mounts of this process.
#[must_use]
pub fn own() -> Vec<Mount> {
    parse(&std::fs::read("/proc/self/mountinfo").unwrap_or_default())
}

/// A path as `mountinfo` would have it. Its last part is not touched: that may be a link, or a disk
/// that hangs.
pub fn resolved(path: &Path) -> io::Result<PathBuf> {
    let (parent, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    Ok(parent.canonicalize()?.join(name))
}

/// The mount points of this process at and below a directory, the upper ones first.
pub fn points_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let directory = resolved(directory)?;
    // Its kind must not say that the directory is missing.
    let unknown = |e| io::Error::other(format!("the mounts cannot be read from /proc: {e}"));
    let all = parse(&std::fs::read("/proc/self/mountinfo").map_err(unknown)?);
    let mut all: Vec<_> = all.into_iter().map(|mount| mount.at).collect();
    all.retain(|at| at.starts_with(&directory));
    all.sort();
    Ok(all)
}

/// The mounts in the contents of a `mountinfo`.
#[must_use]
pub fn parse(text: &[u8]) -> Vec<Mount> {
    text.split(|byte| *byte == b'\n').filter_map(parse_line).collect()
}

fn parse_line(line: &[u8]) -> Option<Mount> {
    let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let [id, _, device, root, at, flags, ref rest @ ..] = fields[..] else { return None };
    let [_, kind, source, options] = *rest.last_chunk()?;
    let text = String::from_utf8_lossy;
    let (major, minor) = str::from_utf8(device).ok()?.split_once(':')?;
    Some(Mount {
        id: text(id).parse().ok()?,
        device: makedev(major.parse().ok()?, minor.parse().ok()?),
        root: path(root),
        at: path(at),
        is_writable: flags.starts_with(b"rw"),
        kind: text(kind).into_owned(),
        source: path(source),
        options: text(options).split(',').map(str::to_owned).collect(),
    })
}

/// The kernel writes white space and backslashes as a backslash and three octal digits.
fn path(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for (digits, rest) in parts.filter_map(|part| part.split_at_checked(3)) {
        bytes.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_may_have_any_bytes_and_a_source_may_be_empty() {
        let text = b"2 1 7:3 /a\\134b /my\\040\xff ro,noatime shared:1 master:2 - fuse.x  rw,k=1\n";
        let expected = Mount {
            id: 2,
            device: makedev(7, 3),
            root: "/a\\b".into(),
            at: OsString::from_vec(b"/my \xff".to_vec()).into(),
            is_writable: false,
            kind: "fuse.x".into(),
            source: PathBuf::new(),
            options: vec!["rw".into(), "k=1".into()],
        };
        assert_eq!(parse(text), [expected]);
    }
}
