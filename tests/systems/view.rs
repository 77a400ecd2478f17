//! `raftq watch` on a terminal, with a real etcd cluster: the screen matches the API and the nodes,
//! keys switch rules, and the terminal is restored however the program ends.

use raftq_testkit::etcd::{Etcd, name};
use raftq_testkit::{etcd_wire, switching};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use raftq_harness::owner::{Scratch, runs};
use raftq_testkit::api::call;
use raftq_testkit::etcd_wire::{LIMIT, STEP, others};
use raftq_testkit::network::{Before, RAFTQ, Raftq};
use raftq_testkit::terminal::{Size, Terminal};
use serde_json::Value;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const LARGE: Size = (100, 30);
const SMALL: Size = (60, 15);

/// `raftq watch` on a terminal.
struct View {
    terminal: Terminal,
}

impl View {
    fn start(run_dir: &Path, args: &[&OsStr]) -> Self {
        let mut all = vec![OsStr::new("watch")];
        all.extend(args);
        let env = [("RAFTQ_RUN_DIR", run_dir.as_os_str()), ("RUST_LOG", OsStr::new("debug"))];
        let terminal = Terminal::start(OsStr::new(RAFTQ), &all, &env, LARGE);
        Self { terminal: terminal.expect("raftq watch starts") }
    }

    /// Waits until the screen fits, and returns the result of `fit`.
    fn until<T>(&mut self, what: &str, mut fit: impl FnMut(&[String]) -> Option<T>) -> T {
        let found = wait_for(what, LIMIT, STEP, || {
            let ended = self.terminal.ended().expect("it can be asked");
            fit(&self.terminal.rows()).map(Ok).or(ended.map(Err))
        });
        match found {
            Ok(Ok(found)) => found,
            Ok(Err(code)) => {
                panic!("it ended ({code:?}) without {what}:\n{}", self.terminal.text())
            }
            Err(e) => panic!("{e}:\n{}", self.terminal.text()),
        }
    }

    fn await_words(&mut self, words: &str) {
        self.until(words, |rows| rows.iter().any(|row| row.contains(words)).then_some(()));
    }

    fn press(&mut self, keys: &str) {
        self.terminal.press(keys).expect("it reads keys");
    }

    /// Waits until it ends, and checks that the terminal is restored.
    fn must_end(mut self, code: u32) -> String {
        let ended = wait_for("raftq watch to end", LIMIT, STEP, || {
            self.terminal.ended().expect("it can be asked")
        });
        let text = self.terminal.text();
        assert_eq!(ended, Ok(Some(code)), "{text}");
        assert!(!self.terminal.is_alternate() && self.terminal.is_as_before(), "{text}");
        assert!(!self.terminal.hides_cursor(), "{text}");
        text
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.terminal.pid()), signal).expect("it runs");
    }

    /// Closes the window, and checks that the program ends.
    fn close(self) {
        let pid = self.terminal.pid();
        let mut child = self.terminal.close();
        let ended = wait_for("it to end without a terminal", LIMIT, STEP, || {
            child.try_wait().expect("it can be asked").map(drop)
        });
        assert!(ended.is_ok(), "{pid} lives: {}", runs(pid.cast_unsigned()));
    }
}

/// The three lines in the cell of the link matrix from one node to another.
fn cell(rows: &[String], from: &str, to: &str) -> Option<[String; 3]> {
    let head = rows.iter().position(|row| row.contains(" Links: "))? + 1;
    let columns: Vec<char> = rows[head].chars().collect();
    let heads: String = columns.iter().collect();
    // The names of senders are further to the left, in the first column of the pane.
    let start = rows[head].chars().skip(1).position(|c| c == '\u{2502}')? + 3;
    let byte = heads.find(&format!(" {to} "))?;
    let end = heads[..byte].chars().count() + 1 + to.chars().count();
    let is_from = |row: &String| {
        let name: String = row.chars().skip(start).take_while(|c| *c != ' ').collect();
        name == from
    };
    let first = head + rows[head..].iter().position(is_from)?;
    let part = |i: usize| -> String {
        rows[first + i].chars().skip(end - 16).take(16).collect::<String>().trim().to_owned()
    };
    Some([part(0), part(1), part(2)])
}

/// The round trip time in a cell, in ms.
fn round_trip(cell: &[String; 3]) -> Option<f64> {
    let word = cell[1].split(' ').next()?;
    match (word.strip_suffix("us"), word.strip_suffix("ms")) {
        (Some(us), _) => us.parse::<f64>().ok().map(|us| us / 1e3),
        (_, Some(ms)) => ms.parse().ok(),
        _ => None,
    }
}

/// The state, the switch and the acted count in the row of a rule.
fn rule_row(rows: &[String], rule: &str) -> Option<(String, String, u64)> {
    let row = rows.iter().find(|row| row.contains(&format!(" {rule} ")))?;
    let behind = row.split_once(&format!(" {rule} "))?.1;
    let words: Vec<&str> = behind.split_whitespace().collect();
    Some((words.first()?.to_string(), words.get(1)?.to_string(), words.get(3)?.parse().ok()?))
}

fn rule(socket: &Path, name: &str) -> Value {
    call(socket, "GET", &format!("/v1/rules/{name}"), None).1
}

fn leader(socket: &Path) -> (String, u64) {
    wait_for("a leader", LIMIT, STEP, || {
        let leader = &call(socket, "GET", "/v1/watch", None).1["leader"];
        Some((leader["node"].as_str()?.to_owned(), leader["term"].as_u64()?))
    })
    .expect("there is a leader")
}

/// Rules that wait to be switched on, for a cluster led by this node. They do not drop packets from
/// the leader, so that it stays the leader.
fn rules(leads: usize) -> String {
    let [leader, follower, other] = [leads, others(leads)[0], others(leads)[1]].map(name);
    format!(
        "rules:\n\
         - {{ name: cut, at: switch, from: {follower}, to: {other}, do: drop }}\n\
         - {{ name: slow, at: switch, from: {leader}, to: {follower}, do: {{ delay: 25ms }} }}\n"
    )
}

#[test]
fn a_cluster_is_watched_and_its_rules_are_switched_by_key() {
    let (etcd, leads) = etcd_wire::etcd();
    watched(&etcd, leads);
    by_itself(&etcd, leads);
    cut_off(&etcd);
}

/// A node that is cut off is marked, and the rule has its end.
fn cut_off(etcd: &Etcd) {
    let rules = "rules: [{ name: apart, between: [n1, rest], do: drop, for: 1h }]\n";
    let cluster = etcd.speaking("etcd");
    let mut raftq =
        Raftq::start_with(&cluster, etcd.cluster.namespaces(), None, rules, &["--json"]);
    raftq.await_line("attached to ");
    let mut view = View::start(&raftq.file("run"), &[OsStr::new("--until-end")]);
    view.await_words("n1 x cut off");
    let apart = rule(&switching::socket(&raftq), "apart");
    assert!(apart["until_s"].as_f64() >= Some(3_600.0), "{apart}");
    raftq.process().signal(Signal::SIGINT).expect("SIGINT");
    view.must_end(0);
    raftq.end();
}

/// Watches a raftq that is already attached.
fn watched(etcd: &Etcd, leads: usize) {
    let cluster = etcd.speaking("etcd");
    let mut raftq =
        Raftq::start_with(&cluster, etcd.cluster.namespaces(), None, &rules(leads), &["--json"]);
    raftq.await_line("attached to ");
    let (run_dir, socket) = (raftq.file("run"), switching::socket(&raftq));
    let (leader, term) = leader(&socket);
    assert_eq!(leader, name(leads));
    let [follower, other] = others(leads).map(name);

    let mut view = View::start(&run_dir, &[]);
    view.await_words(&format!("{leader} leads in term {term}"));
    assert!(view.terminal.is_alternate() && !view.terminal.is_as_before());
    // The leader's messages are counted, and its row shows its role.
    view.until("the leader's row", |rows| {
        let row = format!("{leader} leader    term {term}");
        rows.iter().any(|line| line.contains(&row)).then_some(())
    });
    view.await_words("heartbeat");
    // Without raftq's delay the round trip is short, once the average has forgotten any stall.
    view.until("a short round trip", |rows| {
        cell(rows, &leader, &follower).as_ref().and_then(round_trip).filter(|ms| *ms < 20.0)
    });

    // A key switches the rule on: packets are dropped, which both the screen and the API count.
    view.press(" ");
    view.await_words("\"cut\" is on since ");
    view.until("dropped packets in the rule's row", |rows| {
        let (state, switched, acted) = rule_row(rows, "cut")?;
        (state == "active" && switched == "on" && acted > 0).then_some(())
    });
    view.until("dropped packets in the matrix", |rows| {
        let [_, round_trip, acted] = cell(rows, &follower, &other)?;
        (acted.starts_with("drop ") && round_trip.is_empty()).then_some(())
    });
    let counted = rule(&socket, "cut");
    assert_eq!(counted["state"], "active", "{counted}");
    assert!(counted["acted"].as_u64() > Some(0), "{counted}");
    // A key switches the rule off: it no longer acts, while packets continue.
    view.press("\r");
    view.await_words("\"cut\" is off since ");
    let counted = rule(&socket, "cut");
    assert_eq!((&counted["state"], &counted["switched"]), (&"waiting".into(), &"off".into()));
    await_packets(&socket, 20);
    assert_eq!(rule(&socket, "cut")["acted"], counted["acted"]);
    let acted = counted["acted"].as_u64().expect("a count");
    view.until("the same count on the screen", |rows| {
        (rule_row(rows, "cut")? == ("waiting".into(), "off".into(), acted)).then_some(())
    });

    // The delay is visible in the round trip that the sender's kernel measures.
    view.press("j ");
    view.await_words("\"slow\" is on since ");
    let slow = view.until("a slow round trip", |rows| {
        cell(rows, &leader, &follower).as_ref().and_then(round_trip).filter(|ms| *ms > 20.0)
    });
    assert!(slow < 1_000.0, "{slow} ms");
    view.press("a");
    view.await_words("\"slow\" is auto since ");
    sizes(&mut view);
    ways_out(view, &run_dir, &socket);
    for_machines(&run_dir);

    // raftq ends before the programs that watch it.
    let mut view = View::start(&run_dir, &[]);
    let mut leaves = View::start(&run_dir, &[OsStr::new("--until-end")]);
    view.await_words(" leads in term ");
    leaves.await_words(" leads in term ");
    raftq.process().signal(Signal::SIGINT).expect("SIGINT");
    view.await_words("raftq has ended; any key leaves");
    view.press("x");
    view.must_end(0);
    leaves.must_end(0);
    raftq.end().must_be_clean(0);
}

fn await_packets(socket: &Path, more: u64) {
    let packets = || call(socket, "GET", "/v1/status", None).1["packets"].as_u64();
    let from = packets().expect("a count");
    wait_for("packets", LIMIT, STEP, || (packets()? >= from + more).then_some(())).expect("some");
}

/// The picture adapts to the size; if the terminal is too small, a message is shown.
fn sizes(view: &mut View) {
    view.await_words(" Events ");
    view.terminal.resize(SMALL).expect("it can be resized");
    view.until("one pane", |rows| {
        let has = |words: &str| rows.iter().any(|row| row.contains(words));
        (has("> Rules:") && !has(" Events ") && rows[14].starts_with("\"slow\" is auto"))
            .then_some(())
    });
    view.terminal.resize((40, 8)).expect("it can be resized");
    view.await_words("needs 60 columns");
    view.terminal.resize(LARGE).expect("it can be resized");
    view.await_words(" Events ");
    view.press("?");
    view.await_words(" Keys ");
    view.press("?");
    view.until("the keys to be put away", |rows| {
        (!rows.iter().any(|row| row.contains(" Keys "))).then_some(())
    });
}

/// Ends by a key, by Ctrl-C, by a signal, and by closing the window; raftq continues.
fn ways_out(mut view: View, run_dir: &Path, socket: &Path) {
    view.press("q");
    view.must_end(0);
    for signal in [None, Some(Signal::SIGTERM), Some(Signal::SIGHUP)] {
        let mut view = View::start(run_dir, &[]);
        view.await_words(" leads in term ");
        match signal {
            None => view.press("\x03"),
            Some(signal) => view.signal(signal),
        }
        view.must_end(0);
    }
    let mut view = View::start(run_dir, &[]);
    view.await_words(" leads in term ");
    view.close();
    assert_eq!(call(socket, "GET", "/v1/status", None).0, 200);
}

/// Output without a terminal.
fn for_machines(run_dir: &Path) {
    let watch = |args: &[&str]| {
        let mut command = Command::new(RAFTQ);
        command.env("RAFTQ_RUN_DIR", run_dir).arg("watch").args(args).stdin(Stdio::null());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().expect("raftq runs")
    };
    let refused = watch(&[]).wait_with_output().expect("it ends");
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(4), "{said}");
    assert!(said.contains("--json") && said.contains("raftq rules list"), "{said}");
    let mut lines = watch(&["--json"]);
    let out = std::io::BufReader::new(lines.stdout.take().expect("its output"));
    let two: Vec<Value> = std::io::BufRead::lines(out)
        .take(2)
        .map(|line| serde_json::from_str(&line.expect("a line")).expect("a document"))
        .collect();
    assert!(two[1]["t_s"].as_f64() > two[0]["t_s"].as_f64(), "{two:?}");
    kill(Pid::from_raw(lines.id().cast_signed()), Signal::SIGTERM).expect("it runs");
    assert_eq!(lines.wait().expect("it ends").code(), Some(0));
}

/// If no raftq is attached, `raftq watch` attaches itself, and leaves nothing behind.
fn by_itself(etcd: &Etcd, leads: usize) {
    let directory = Scratch::new("rqlive").expect("a directory");
    let file = |name: &str, text: &str| -> PathBuf {
        let path = directory.path().join(name);
        fs::write(&path, text).expect("a file");
        path
    };
    let cluster = file("cluster.yaml", &etcd.speaking("etcd"));
    let rules = file("rules.yaml", &rules(leads));
    let run_dir = directory.path().join("run");
    let before = Before::look(etcd.cluster.namespaces());
    let nothing_is_left = |log: &str| {
        before.must_be_back(log);
        let left: Vec<_> = fs::read_dir(&run_dir).into_iter().flatten().flatten().collect();
        let left: Vec<_> = left.iter().map(fs::DirEntry::file_name).collect();
        assert!(left.iter().all(|name| name == "lock"), "{left:?}\n{log}");
    };
    // Without a raftq to watch, it prints how to attach.
    let said = View::start(&run_dir, &[]).must_end(5);
    assert!(said.contains("--cluster"), "{said}");

    let own =
        [OsStr::new("--cluster"), cluster.as_os_str(), OsStr::new("--rules"), rules.as_os_str()];
    let mut view = View::start(&run_dir, &own);
    view.await_words("attached by this view");
    view.await_words(&format!("{} leads in term ", name(leads)));
    view.press(" ");
    view.until("dropped packets", |rows| (rule_row(rows, "cut")?.2 > 0).then_some(()));
    view.press(" ");
    view.await_words("\"cut\" is off since ");
    view.terminal.resize((LARGE.0, 100)).expect("there is room for the whole result");
    view.press("q");
    let screen = view.must_end(0);
    for words in ["cut", "Seen on the wire:"] {
        assert!(screen.contains(words), "the result has `{words}`:\n{screen}");
    }
    nothing_is_left(&screen);

    // All packets pass, and messages are still read.
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        let mut view = View::start(&run_dir, &own[..2]);
        view.await_words("there are no rules");
        view.await_words("heartbeat");
        view.signal(signal);
        let screen = view.must_end(0);
        nothing_is_left(&screen);
    }
    let mut view = View::start(&run_dir, &own[..2]);
    view.await_words("there are no rules");
    view.close();
    nothing_is_left("a closed window");
    // Errors in files are reported as usual, and nothing is drawn.
    let broken = file("broken.yaml", "rules: [{ form: n1, do: drop }]\n");
    let args = [own[0], own[1], own[2], broken.as_os_str()];
    let said = View::start(&run_dir, &args).must_end(4);
    assert!(said.contains("broken.yaml:1:"), "{said}");
}
