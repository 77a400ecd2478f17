//! The findings of doctor on a machine that can run these tests, and without privileges; and its
//! findings about other programs' rules.

use raftq_core::rules::table::Place;
use raftq_kernel::doctor::{self, Finding, State};
use raftq_kernel::firewall::chains::Spec;
use raftq_kernel::firewall::{foreign_rules, iptables};
use raftq_kernel::net::topology;
use raftq_testkit::sites::{FLAVOURS, Lab, need_root, node};
use std::process::{Command, Stdio};

fn look(findings: &[Finding], what: &str) -> Finding {
    findings.iter().find(|f| f.what == what).unwrap_or_else(|| panic!("no {what}")).clone()
}

#[test]
fn all_that_is_needed_is_found_and_the_firewall_is_left_alone() {
    need_root();
    let lab = Lab::new("doctor");
    let before = lab.firewall();
    let findings = lab.ns.enter(|| doctor::examine(|| "SCHED_FIFO")).expect("entering");
    let in_the_way: Vec<_> = findings.iter().filter(|f| f.is_blocking()).collect();
    assert!(in_the_way.is_empty(), "{in_the_way:#?}");
    for what in ["packet queue", "NFQUEUE target", "socket owners"] {
        assert_eq!(look(&findings, what).state, State::Ok, "{what}");
    }
    assert_eq!(lab.firewall(), before);
}

#[test]
fn without_privileges_each_thing_is_named_with_its_command() {
    need_root();
    // Only this thread drops its capabilities.
    let findings = std::thread::spawn(|| {
        drop_capabilities();
        doctor::examine(|| "ordinary scheduling")
    });
    let findings = findings.join().expect("it ran");
    for capability in ["CAP_NET_ADMIN", "CAP_SYS_ADMIN", "CAP_SYS_PTRACE"] {
        let finding = look(&findings, capability);
        assert!(finding.is_blocking(), "{finding:?}");
        assert_eq!(finding.mend.as_deref(), Some("sudo raftq doctor"));
    }
    assert_eq!(look(&findings, "packet queue").state, State::Unknown);
    assert_eq!(look(&findings, "scheduling").state, State::Missing);
    let without_advice: Vec<_> =
        findings.iter().filter(|f| f.state != State::Ok && f.mend.is_none()).collect();
    assert!(without_advice.is_empty(), "{without_advice:#?}");
}

#[expect(unsafe_code, reason = "nix has no capset; the C library changes only this thread")]
fn drop_capabilities() {
    let header: [u32; 2] = [0x2008_0522, 0];
    let none = [0u32; 6];
    // SAFETY: both pointers are to arrays of the sizes that version 3 of the interface requires.
    let result = unsafe { libc::syscall(libc::SYS_capset, header.as_ptr(), none.as_ptr()) };
    assert_eq!(result, 0, "capset: {}", std::io::Error::last_os_error());
}

#[test]
fn foreign_rules_are_reported_before_and_after_ours_are_installed() {
    for flavour in FLAVOURS {
        let lab = Lab::new("foreign");
        let nodes = ["127.0.0.1:2381", "127.0.0.1:2382"]
            .map(|e| node(e, &[e], Place::Netns(lab.name.clone())));
        let plan = topology::plan(&nodes).expect("a plan");
        let spec = Spec { site: &plan.sites[0], nodes: &nodes, chain: "RAFTQ-f", queue: 4242 };
        let warnings = || foreign_rules::warnings(&spec, flavour).expect("asked");
        let tables = format!("iptables-{flavour} -t mangle");
        assert_eq!(warnings(), [""; 0]);

        lab.run(&format!("{tables} -A INPUT -p tcp --dport 22 -j ACCEPT"));
        assert_eq!(warnings(), [""; 0], "{flavour}: another port is no matter");
        lab.run(&format!("{tables} -A INPUT -p tcp --dport 2381 -j ACCEPT"));
        assert!(warnings()[0].contains("--dport 2381"), "{flavour}: {:?}", warnings());

        let prepared = iptables::prepare(&spec, flavour).expect("prepared");
        iptables::install_all(&prepared).expect("installed");
        lab.run(&format!("{tables} -A INPUT -p tcp -j TTL --ttl-set 9"));
        let found = warnings();
        assert!(found.len() == 2 && found[1].contains("after raftq's"), "{flavour}: {found:?}");
    }
}

#[test]
fn a_closed_pipe_is_no_reason_to_panic() {
    need_root();
    let directory = tempfile::tempdir().expect("a directory");
    for args in [&["doctor"][..], &["doctor", "--json"], &["clean"], &["clean", "--json"]] {
        // The reader is closed before anything is written.
        let (_, writer) = std::io::pipe().expect("a pipe");
        let mut raftq = Command::new(env!("CARGO_BIN_EXE_raftq"));
        raftq.args(args).env("RAFTQ_RUN_DIR", directory.path()).stdout(writer);
        let output = raftq.stderr(Stdio::piped()).output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), said.as_ref()), (Some(0), ""), "{args:?}");
    }
}
