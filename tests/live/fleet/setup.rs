//! `raftq fleet up` and `down`, with a real ssh server on each host.

use crate::fleet_lab::{Fleet, Host};
use crate::live_lab::{Before, LIMIT, RAFTQ, STEP};
use crate::run_lab::SHORT;
use raftq_harness::clock::wait_for;
use raftq_harness::process::Process;
use std::fs;

/// Gives root a home in /run with the public key `$0`, and serves ssh.
const SSHD: &str = "mkdir -pm 700 /run/.ssh && cp $0 /run/.ssh/authorized_keys && \
    echo root:x:0:0::/run:/bin/sh >/run/passwd && mount --bind /run/passwd /etc/passwd && \
    PATH=$PATH:/usr/sbin && dropbearkey -t ed25519 -f /run/key && exec dropbear -FEsr /run/key";

fn serve(host: &Host, public: &str) -> Process {
    let sshd = host.start("sshd", &["sh", "-c", SSHD, public]);
    let listens = || sshd.stderr().contains("Not backgrounding").then_some(());
    wait_for("dropbear", LIMIT, STEP, listens).unwrap_or_else(|e| panic!("{e}\n{}", sshd.stderr()));
    sshd
}

#[test]
fn a_fleet_is_set_up_used_and_removed() {
    let fleet = Fleet::bare(2);
    let (outside, key) = (fleet.net.outside(), fleet.file("id"));
    outside.run("ssh-keygen", &["-t", "ed25519", "-N", "", "-f", &key]).expect("a key");
    let _servers: Vec<_> =
        fleet.hosts.iter().map(|host| serve(host, &format!("{key}.pub"))).collect();
    let trusting = "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nIdentityAgent none";
    let config = fleet.write("config", &format!("IdentityFile {key}\n{trusting}\n"));
    // Without its debug information it is copied much faster.
    let program = fleet.file("raftq");
    outside.run("strip", &["-o", &program, RAFTQ]).expect("a copy");
    let state = format!("XDG_STATE_HOME={}", fleet.file("state"));
    let raftq = |args: &[&str]| {
        let ran = outside.run("env", &[&[&state, RAFTQ], args].concat());
        ran.map(|ran| String::from_utf8_lossy(&ran.stdout).into_owned()).map_err(|e| e.to_string())
    };
    let up = |hosts| {
        raftq(&["fleet", "up", "--ssh", hosts, "--ssh-config", &config, "--program", &program])
    };
    let before = Before::look(fleet.spaces());
    let must_be_gone = || {
        before.must_be_back("");
        for host in &fleet.hosts {
            assert!(host.programs().iter().all(|name| name == "dropbear"), "{:?}", host.programs());
            assert_eq!(host.list("/var/lib"), [""; 0]);
        }
        assert_eq!(fs::read_dir(fleet.file("state")).expect("a folder").count(), 0);
    };

    let said = up("10.77.0.1,10.77.0.254").expect_err("the second one has no ssh server");
    assert!(said.contains("`ssh 10.77.0.254 true` has to work"), "{said}");
    must_be_gone();

    let said = up("10.77.0.1,root@10.77.0.2").expect("it is set up");
    let url = said.split_whitespace().next_back().expect("the server");
    assert!(up("10.77.0.1").expect_err("once").contains("is up already"));
    let (scenario, out) = (fleet.write("short.yaml", SHORT), fleet.file("out"));
    let run = ["run", &scenario, "--nodes=2", "--fleet", url, "--out", &out];
    let refused = outside.run(RAFTQ, &run).expect_err("another user has no key").to_string();
    assert!(refused.contains("authorization violation"), "{refused}");
    let said = raftq(&run).expect("it holds");
    assert!(said.contains("h2 (n2): times"), "{said}");

    raftq(&["fleet", "down"]).expect("it is removed");
    must_be_gone();
}
