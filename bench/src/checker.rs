//! `raftq check` on histories of a million calls: time and memory.

use crate::Fault;
use crate::clock::now_ns;
use crate::history::{self, Object, Shape};
use crate::stats::median;
use nix::sys::resource::{UsageWho, getrusage};
use std::fs::File;
use std::io::BufWriter;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The targets for a million calls.
const TARGET_S: f64 = 10.0;
const REGISTERS_MB: f64 = 2_000.0;
const SINGLE_MB: f64 = 1_000.0;

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Options {
    /// The program to measure
    #[arg(long, default_value = "target/release/raftq")]
    raftq: PathBuf,
    /// The directory for the histories, which are removed afterwards
    #[arg(long, default_value = "target/bench")]
    directory: PathBuf,
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
}

/// Measures each history the given number of times, alternating. Returns 1 if a target is missed.
pub(crate) fn run(options: &Options) -> Result<u8, Fault> {
    std::fs::create_dir_all(&options.directory)?;
    let kinds = [
        ("reads and writes", Shape::standard(false), REGISTERS_MB),
        ("with compare-and-set", Shape::standard(true), REGISTERS_MB),
        ("one set", Shape::single(Object::Set), SINGLE_MB),
        ("one counter", Shape::single(Object::Counter), SINGLE_MB),
    ];
    let mut paths = Vec::new();
    for (i, (_, shape, _)) in kinds.iter().enumerate() {
        let path = options.directory.join(format!("history-{}-{i}.jsonl", std::process::id()));
        let mut out = BufWriter::new(File::create(&path)?);
        paths.push(Scratch(path));
        history::write(shape, &mut out)?;
    }
    let mut samples = vec![(Vec::new(), Vec::new()); kinds.len()];
    for _ in 0..options.rounds {
        for (sample, path) in samples.iter_mut().zip(&paths) {
            let (seconds, megabytes) = apart(options, &path.0)?;
            sample.0.push(seconds);
            sample.1.push(megabytes);
        }
    }
    let mut missed = false;
    for ((name, _, target_mb), (seconds, megabytes)) in kinds.iter().zip(&samples) {
        let seconds = median(seconds).ok_or("no round was made")?;
        let megabytes = median(megabytes).ok_or("no round was made")?;
        let met = seconds < TARGET_S && megabytes < *target_mb;
        missed |= !met;
        let word = if met { "met" } else { "missed" };
        println!("a million calls, {name}: {seconds:.2} s, {megabytes:.0} MB at most; {word}");
    }
    println!(
        "targets: under {TARGET_S} s and {REGISTERS_MB} MB, {SINGLE_MB} MB for a set or counter; \
         medians of {} rounds",
        options.rounds
    );
    Ok(u8::from(missed))
}

/// A file that is removed when the measurement is over.
struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Takes one sample in a separate process, because only the maximum memory of all children is
/// known.
fn apart(options: &Options, history: &std::path::Path) -> Result<(f64, f64), Fault> {
    let output = Command::new(std::env::current_exe()?)
        .arg("check-once")
        .arg(&options.raftq)
        .arg(history)
        .stderr(Stdio::inherit())
        .output()?;
    let text = String::from_utf8(output.stdout)?;
    let numbers: Vec<f64> = text.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    match numbers[..] {
        [seconds, megabytes] => Ok((seconds, megabytes)),
        _ => Err(format!("{} could not be judged", history.display()).into()),
    }
}

/// Prints the seconds and megabytes of judging a history that holds.
pub(crate) fn once(raftq: &PathBuf, history: &PathBuf) -> Result<(), Fault> {
    let start = now_ns();
    let status = Command::new(raftq).arg("check").arg(history).stdout(Stdio::null()).status()?;
    let seconds = (now_ns() - start) as f64 / 1e9;
    if !status.success() {
        return Err(format!("{} ended with {status}", raftq.display()).into());
    }
    let most = getrusage(UsageWho::RUSAGE_CHILDREN)?.max_rss();
    println!("{seconds} {}", most as f64 / 1e3);
    Ok(())
}
