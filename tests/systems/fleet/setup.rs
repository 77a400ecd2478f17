//! `raftq fleet up` and `down`, with a real ssh server on each host.

use raftq_common::clock::wait_for;
use raftq_harness::process::Process;
use raftq_testkit::experiment::SHORT;
use raftq_testkit::fleet::{Fleet, Host, SERVER};
use raftq_testkit::network::{Before, LIMIT, NOTHING, RAFTQ, STEP};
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

/// Hosts that serve ssh, and the options of `fleet up` for them.
fn reachable(fleet: &Fleet) -> (Vec<Process>, [String; 2]) {
    let (outside, key) = (fleet.net.outside(), fleet.file("id"));
    outside.run("ssh-keygen", &["-t", "ed25519", "-N", "", "-f", &key]).expect("a key");
    let servers = fleet.hosts.iter().map(|host| serve(host, &format!("{key}.pub"))).collect();
    let trusting = "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nIdentityAgent none";
    let config = fleet.write("config", &format!("IdentityFile {key}\n{trusting}\n"));
    // Without its debug information it is copied much faster.
    let program = fleet.file("raftq");
    outside.run("strip", &["-o", &program, RAFTQ]).expect("a copy");
    (servers, [format!("--ssh-config={config}"), format!("--program={program}")])
}

/// Runs a command on the controller's machine. Returns all that it has printed.
fn printed(fleet: &Fleet, program: &str, args: &[&str]) -> Result<String, String> {
    let ran = fleet.net.outside().run(program, args).map_err(|e| e.to_string())?;
    Ok(String::from_utf8_lossy(&[ran.stderr, ran.stdout].concat()).into_owned())
}

/// Runs raftq as a user with this home.
fn at_home(fleet: &Fleet, args: &[&str]) -> Result<String, String> {
    let home = format!("HOME={}", fleet.file("home"));
    printed(fleet, "env", &[&["--unset=XDG_STATE_HOME", &home, RAFTQ], args].concat())
}

/// Runs raftq as sudo would for that user, whose id is 4711.
fn with_sudo(fleet: &Fleet, args: &[&str]) -> Result<String, String> {
    let users = format!("root:x:0:0::/root:/bin/sh\nme:x:4711:1::{}:\n", fleet.file("home"));
    let users = fleet.write("passwd", &users);
    let script = "mount --bind $0 /etc/passwd && HOME=/run SUDO_USER=me exec \"$@\"";
    printed(fleet, "unshare", &[&["--mount", "sh", "-c", script, &users, RAFTQ], args].concat())
}

#[test]
fn a_fleet_is_set_up_used_and_removed() {
    let fleet = Fleet::bare(2);
    let (_servers, [config, program]) = reachable(&fleet);
    let raftq = |args: &[&str]| at_home(&fleet, args);
    let up = |hosts| raftq(&["fleet", "up", "--ssh", hosts, &config, &program]);
    let before = Before::look(fleet.spaces());
    let must_be_gone = || {
        before.must_be_back("");
        for host in &fleet.hosts {
            assert!(host.programs().iter().all(|name| name == "dropbear"), "{:?}", host.programs());
            assert_eq!(host.list("/var/lib"), [""; 0]);
        }
        assert_eq!(fs::read_dir(fleet.file("home/.local/state")).expect("a directory").count(), 0);
    };

    let said = up("10.77.0.1,10.77.0.254").expect_err("the second one has no ssh server");
    assert!(said.contains("`ssh 10.77.0.254 true` has to work"), "{said}");
    must_be_gone();

    let said = up("10.77.0.1,root@10.77.0.2").expect("it is set up");
    assert!(!said.contains("warning") && !said.contains("demo"), "too few hosts for it: {said}");
    let url = said.split_whitespace().next_back().expect("the server");
    assert!(up("10.77.0.1").expect_err("once").contains("is up already"));
    let kill = "cd /var/lib/raftq-fleet-raftq; pid=$(cat raftq.pid); kill -KILL $pid
        while [ -e /proc/$pid/exe ]; do sleep 0.1; done";
    assert!(
        fleet.hosts[1].start("kill", &["sh", "-c", kill]).wait(LIMIT).expect("it ends").success()
    );
    let again = up("10.77.0.1,root@10.77.0.2").expect("the agent is started again");
    assert!(again.matches("runs again").count() == 1 && again.contains("0.2: raftq"), "{again}");
    assert!(!fleet.hosts[0].list("/var/lib/raftq-fleet-raftq").contains(&"controller.key".into()));
    let (scenario, out) = (fleet.write("short.yaml", SHORT), fleet.file("out"));
    let run = ["run", &scenario, "--nodes=2", "--fleet", url, "--verbose", "--out", &out];
    let refused = printed(&fleet, RAFTQ, &run).expect_err("another user has no key");
    assert!(refused.contains("authorization violation"), "{refused}");
    let said = raftq(&run).expect("it holds");
    assert!(said.contains("h2 (n2): times") && !said.contains("--controller-key"), "{said}");

    let keys = fleet.file("home/.local/state/raftq-fleet-raftq");
    let rules = fleet.write("rules.yaml", &(fleet.idle_cluster(7000) + NOTHING));
    let attach = ["--rules", &rules, "--for=100ms", "--fleet", url];
    let login = format!("--fleet-nkey={keys}/key");
    let refused = printed(&fleet, RAFTQ, &[&attach[..], &[&login]].concat());
    assert!(refused.expect_err("a login is not enough").contains("follows only the controller"));
    for (change, to, is_trusted) in [
        ("chown", "4711", true),
        ("chown", "4712", false),
        ("chown", "4711", true),
        ("chmod", "g+w", false),
    ] {
        printed(&fleet, change, &["-R", to, &keys]).expect("root can");
        let said = with_sudo(&fleet, &attach);
        let is_skipped = said.as_ref().is_err_and(|said| said.contains("are skipped"));
        assert_eq!((said.is_ok(), is_skipped), (is_trusted, !is_trusted), "{to}: {said:?}");
    }

    raftq(&["fleet", "down"]).expect("it is removed");
    must_be_gone();
}

#[test]
fn one_host_cuts_its_own_member_and_names_the_commands_for_the_others() {
    let fleet = Fleet::bare(3);
    let (_servers, [config, program]) = reachable(&fleet);
    let _etcd = super::Etcd::start_with(&fleet, &raftq_testkit::etcd::QUICK);
    let (before, home) = (Before::look(fleet.spaces()), format!("HOME={}", fleet.file("home")));
    let on_host = |name: &str, line: &str| {
        let mut shell =
            fleet.hosts[0].start(name, &["env", "--unset=XDG_STATE_HOME", &home, "sh", "-c", line]);
        let status = shell.wait(4 * LIMIT).expect("it ends");
        (status.code(), shell.stderr() + &shell.stdout())
    };
    let (code, said) =
        on_host("own", &format!("{RAFTQ} cut n1 --for 1s --out {}", fleet.file("out")));
    assert_eq!(code, Some(0), "{said}");
    let summary = fs::read(fleet.file("out/summary.json")).expect(&said);
    let summary: serde_json::Value = serde_json::from_slice(&summary).expect("JSON");
    let links = summary["network"]["links"].as_array().expect("links");
    // Two followers may have nothing to send.
    for end in ["from", "to"] {
        assert!(links.iter().any(|it| it[end] == "n1" && it["dropped"] != 0), "{end}: {said}");
    }
    before.must_be_back(&said);

    let (code, said) = on_host("other", &format!("{RAFTQ} cut n2 --for 1s"));
    assert!(code == Some(5) && said.contains("only n1 is on this host"), "{said}");
    let commands: Vec<&str> = said.lines().filter(|it| it.trim().starts_with(RAFTQ)).collect();
    let [up, cut] = commands[..] else { panic!("{said}") };
    // The test's ssh has a configuration of its own.
    let (code, said) = on_host("up", &format!("{up} {config} {program}"));
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = on_host("cut", cut);
    assert!(code == Some(0) && said.contains("h2 (n2)"), "{said}");
    assert_eq!(on_host("down", &format!("{RAFTQ} fleet down")).0, Some(0));
}

#[test]
fn agents_of_another_server_get_a_key_and_limits_and_no_password_in_their_arguments() {
    let users = "authorization { users: [{ user: me, password: s3cret }, { user: guest }] }";
    let fleet = Fleet::bare(1).with_servers(1, &format!("{users}\nno_auth_user: guest"));
    let (_servers, [config, program]) = reachable(&fleet);
    let url = format!("--fleet=nats://me:s3cret@{SERVER}:4222");
    let limits = ["--allow-ports=7000", "--allow-faults=kill,network", "--allow-timeout=1m"];
    let up = [&["fleet", "up", "--ssh=10.77.0.1", &config, &program, &url], &limits[..]].concat();
    let said = at_home(&fleet, &up).expect("it is set up");
    assert!(said.contains("server needs no login"), "guests can connect: {said}");
    let read = |pid| fs::read_to_string(format!("/proc/{pid}/cmdline")).ok();
    let lines: String = fleet.hosts[0].processes().into_iter().filter_map(read).collect();
    assert!(lines.contains("--fleet-login") && !lines.contains("s3cret"), "{lines:?}");
    let attach = |port| {
        let rules = fleet.write("rules.yaml", &(fleet.idle_cluster(port) + NOTHING));
        at_home(&fleet, &["--rules", &rules, "--for=100ms", &url])
    };
    assert!(!attach(7000).expect("the key is found").contains("--controller-key"));
    assert!(attach(22).expect_err("it is limited").contains("does not allow port 22"));
    at_home(&fleet, &["fleet", "down"]).expect("it is removed");
}
