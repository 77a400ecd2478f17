//! Users' files, parsed by the functions that open them, including encodings and compression.

use raftq_harness::adapter::Adapter;
use raftq_harness::workloads;
use raftq_pcap::Capture;
use raftq_scenario::{Replacements, Scenario};
use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};

/// A file in memory that this thread overwrites for each input.
struct Input(PathBuf);

impl Drop for Input {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Calls `open` with a file that contains these bytes.
fn with_file<T>(ending: &str, data: &[u8], open: impl FnOnce(&Path) -> T) -> T {
    thread_local!(static INPUT: RefCell<Option<Input>> = const { RefCell::new(None) });
    INPUT.with_borrow_mut(|input| {
        let Input(path) = input.get_or_insert_with(|| {
            let thread = std::thread::current().id();
            let name = format!("raftq-fuzz-{}-{thread:?}.{ending}", std::process::id());
            let directory = Path::new("/dev/shm");
            let directory =
                if directory.is_dir() { directory.into() } else { std::env::temp_dir() };
            Input(directory.join(name))
        });
        path.set_extension(ending);
        fs::write(&*path, data).expect("the directory for temporary files can be written");
        let opened = open(path);
        let _ = fs::remove_file(&*path);
        opened
    })
}

/// Parses a scenario file.
pub fn scenario(data: &[u8]) {
    let loaded = with_file("yaml", data, |path| Scenario::load(path, &Replacements::default()));
    if let Err(report) = loaded {
        assert!(report.errors().count() > 0, "rejected without an error");
        assert!(!report.render(false).contains('\x1b'), "escape sequence in a report");
    }
}

/// Parses an adapter file.
pub fn adapter(data: &[u8]) {
    let loaded = with_file("yaml", data, |path| Adapter::load(&path.display().to_string()));
    if let Err(error) = loaded {
        assert_ne!(error.to_string(), "");
    }
}

/// Parses a history, in any of the formats that `raftq check` reads.
pub fn history(data: &[u8]) {
    if let Err(error) = with_file("jsonl", data, workloads::read_history) {
        let said = error.to_string();
        assert!(!said.is_empty() && !said.contains('\x1b'), "{said:?}");
    }
}

/// Parses a capture file, up to the first error.
pub fn capture(data: &[u8]) {
    let Ok(mut capture) = Capture::new(Box::new(std::io::Cursor::new(data.to_vec()))) else {
        return;
    };
    let mut packets = 0;
    while let Ok(Some(packet)) = capture.next_packet() {
        packets += 1;
        assert!(packets <= data.len(), "more packets than bytes");
        if let Some(ip) = packet.ip {
            assert!(ip.bytes.len() <= data.len() || data.starts_with(&[0x1f, 0x8b]));
        }
    }
}
