//! raftq is killed or stopped while it holds packets of a cluster under write load. The cluster
//! continues within its election timeout plus a second, and the firewall is as before.
//!
//! Each kind of death is tested a few times; `make test-deaths` does it twenty times each and
//! prints the measured gaps.

use crate::stall::watched;
use nix::sys::signal::Signal;
use raftq_common::clock::{now, wait_for};
use raftq_testkit::shutdown;
use raftq_testkit::shutdown::load::Load;
use raftq_testkit::shutdown::{DELAY, Lab, Raftq, SOON, STEP, end, state};
use std::path::PathBuf;
use std::time::Duration;

/// The election timeout, plus a second.
const GAP_MAX: Duration = Duration::from_secs(2);
/// How long the cluster is watched after a death: an election caused by a stall starts within two
/// election timeouts.
const WATCHED: Duration = Duration::from_millis(2_500);

fn deaths() -> usize {
    match std::env::var("RAFTQ_DEATHS") {
        Ok(text) => text.parse().expect("RAFTQ_DEATHS is a number"),
        Err(_) => 4,
    }
}

/// An etcd cluster under load, and the rule file of raftq for it.
struct Scene<'p> {
    lab: &'p Lab,
    load: Load,
    rules: PathBuf,
    gaps: Vec<Duration>,
    silences: Vec<Duration>,
}

impl<'p> Scene<'p> {
    fn new(lab: &'p Lab) -> Self {
        let rules = lab.write("rules.yaml", &(lab.etcd().yaml() + DELAY));
        let load = Load::start(lab.etcd());
        Self { lab, load, rules, gaps: Vec::new(), silences: Vec::new() }
    }

    /// Attaches a raftq to the healthy cluster, and checks that its delay acts on writes.
    fn attach(&mut self) -> Raftq {
        self.lab.etcd().leader();
        let raftq = Raftq::attach(self.lab, &self.rules);
        self.see_delay();
        raftq
    }

    /// A write takes a round trip between nodes, and each direction is held for 5 ms or more.
    fn see_delay(&self) {
        let since = now();
        self.load.await_write(since, SOON);
        let writes = self.load.take();
        let shortest =
            writes.iter().filter(|w| w.started >= since).map(shutdown::load::Write::took);
        let shortest = shortest.min().expect("there is one");
        assert!(shortest >= Duration::from_millis(10), "a write took {shortest:?} only");
    }

    /// Kills or stops raftq, and checks that the cluster continues in time.
    fn survive(&mut self, death: impl FnOnce()) {
        self.load.take();
        let ((gap, silence), stalls) = watched(|| {
            let since = now();
            death();
            let gap = self.load.await_write(since, SOON);
            (gap, self.load.longest_silence(since, WATCHED))
        });
        let most = GAP_MAX + stalls.longest();
        assert!(gap <= most, "the first write succeeded after {gap:?}, not within {most:?}");
        self.gaps.push(gap);
        assert!(silence <= most, "no write succeeded for {silence:?}, more than {most:?}");
        self.silences.push(silence);
    }

    fn report(mut self, death: &str) {
        for (what, times) in
            [("next write after", &mut self.gaps), ("longest silence", &mut self.silences)]
        {
            times.sort();
            let ms = |at: usize| times[at].as_millis();
            println!(
                "{death}, {} times: {what} {} ms median, {} ms max",
                times.len(),
                ms(times.len() / 2),
                ms(times.len() - 1)
            );
        }
    }
}

#[test]
fn killed() {
    let lab = Lab::with_etcd();
    let mut scene = Scene::new(&lab);
    for _ in 0..deaths() {
        let raftq = scene.attach();
        scene.survive(|| raftq.signal(Signal::SIGKILL));
        lab.await_nothing_left();
    }
    scene.report("SIGKILL");
}

#[test]
fn killed_together_with_its_guardian_and_cleaned() {
    let lab = Lab::with_etcd();
    let others = Lab::new(2);
    // The running raftq shares the run directory, as all raftqs of a host do.
    let other_rules = others.rules_file(DELAY);
    let mut scene = Scene::new(&lab);
    let mut other = Raftq::start(
        &lab,
        "other",
        None,
        &["--rules", other_rules.to_str().expect("a plain path")],
    );
    other.await_line("attached to", 1);
    let standing = others.changes();
    assert_ne!(standing, [""; 0]);
    for _ in 0..deaths() {
        let mut raftq = scene.attach();
        // It is stopped first, since it could start a new guardian in between.
        scene.survive(|| {
            raftq.signal(Signal::SIGSTOP);
            raftq.await_stop();
            end(raftq.guardian());
            raftq.signal(Signal::SIGKILL);
        });
        raftq.exit_code();
        assert!(!lab.changes().is_empty(), "nobody was left to remove the rules");
        let output = lab.clean();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{said}");
        assert!(said.contains("removed its rules") && said.contains("left alone"), "{said}");
        assert_eq!(lab.changes(), Vec::<String>::new());
        assert_eq!(others.changes(), standing);
    }
    scene.report("SIGKILL to raftq and its guardian");
    other.signal(Signal::SIGINT);
    assert_eq!(other.exit_code(), Some(0));
    lab.await_nothing_left();
    others.await_nothing_left();
}

#[test]
fn stopped() {
    let lab = Lab::with_etcd();
    let mut scene = Scene::new(&lab);
    for _ in 0..deaths() {
        let mut raftq = scene.attach();
        scene.survive(|| raftq.signal(Signal::SIGSTOP));
        lab.await_firewall_as_before();
        assert_eq!(state(raftq.process.pid()), Some('T'), "the guardian did it");
        raftq.signal(Signal::SIGCONT);
        assert_eq!(raftq.exit_code(), Some(2));
        let said = raftq.process.stderr();
        assert!(said.contains("the guardian removed the rules"), "{said}");
        lab.await_nothing_left();
    }
    scene.report("SIGSTOP");
}

#[test]
fn stopped_from_the_terminal_and_continued() {
    let lab = Lab::with_etcd();
    let mut scene = Scene::new(&lab);
    for _ in 0..deaths() {
        let mut raftq = scene.attach();
        scene.survive(|| raftq.signal(Signal::SIGTSTP));
        raftq.await_stop();
        assert_eq!(lab.changes(), Vec::<String>::new(), "it detached before it stopped");
        let since = now();
        let undisturbed = || {
            let writes = scene.load.take();
            let fast = |w: &&shutdown::load::Write| {
                w.started >= since && w.took() < Duration::from_millis(10)
            };
            writes.iter().find(fast).map(drop)
        };
        wait_for("a write without delay", SOON, STEP, undisturbed).expect("nothing is delayed");
        raftq.signal(Signal::SIGCONT);
        raftq.await_line("active again", 1);
        assert_ne!(lab.changes(), [""; 0]);
        scene.see_delay();
        raftq.signal(Signal::SIGINT);
        // The delay should have been active all the time, and was not.
        assert_eq!(raftq.exit_code(), Some(2), "{}", raftq.process.log_tail());
        let said = raftq.process.stderr();
        assert!(said.contains("stopped from") && said.contains("undecided"), "{said}");
        lab.await_nothing_left();
    }
    scene.report("SIGTSTP");
}
