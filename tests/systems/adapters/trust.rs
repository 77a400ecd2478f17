//! Adapters and programs that raftq searches for are used only if no other user controls them.

use super::RAFTQ;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

const ADAPTER: &str = "about: a test
node: { program: '{{ tool(\"own/bin/own-server\") }}', ports: { peer: 1, client: 2 } }
base: 'http://{{ node.address }}:2'
status: { get: /, leads: 'true' }
operations:
  read: { promise: linearizable, get: /, answers: [{ is: unknown }] }
  write: { promise: linearizable, get: /, answers: [{ is: unknown }] }
";

const SCENARIO: &str = "cluster: { adapter: own }\nload: { workload: register }\nrules: []\n";

const FILE: &str = "adapters/own/adapter.yaml";
const PROGRAM: &str = ".tools/own/bin/own-server";

/// A directory with an adapter, its program, and the working directory `work`; changed by a script.
fn project(script: &str) -> TempDir {
    let top = tempfile::tempdir_in("/tmp").expect("a directory");
    let server = "#!/bin/sh\necho the server was started; exit 1\n";
    for (name, text) in [(FILE, ADAPTER), (PROGRAM, server), ("work/s.yaml", SCENARIO)] {
        let path = top.path().join(name);
        fs::create_dir_all(path.parent().expect("it has one")).expect("a directory");
        fs::write(&path, text).expect("a file");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("its mode");
    }
    let script = format!("chmod -R 755 . && {script}");
    let done = Command::new("sh").args(["-c", &script]).current_dir(&top).status();
    assert!(done.expect("a shell").success(), "{script}");
    top
}

/// Runs a command in the working directory of a project, and returns its exit code and its errors.
fn said(top: &Path, words: &[&str], env: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).current_dir(top.join("work")).env("HOME", top);
    for name in ["SUDO_UID", "SUDO_USER", "RAFTQ_ADAPTERS", "XDG_CACHE_HOME"] {
        command.env_remove(name);
    }
    let output = command.envs(env.iter().copied()).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn what_another_user_controls_is_skipped_with_the_reason() {
    let (foreign, all) = ("belongs to another user (uid 4242)", "can be written by all users");
    let linked = "mv .tools/own real && ln -s ../real .tools/own";
    let cached = "mkdir -m 755 .cache && mv .tools .cache/raftq";
    for (script, culprit, why) in [
        ("chown -R 4242 adapters", "/adapters", foreign),
        ("chown 4242 adapters/own", "/adapters/own", foreign),
        ("chown 4242 adapters/own/adapter.yaml", "/adapter.yaml", foreign),
        ("chown 4242 .", "", foreign),
        ("chmod 777 .", "", all),
        ("chmod 1777 adapters/own", "/adapters/own", all),
        ("chmod 666 adapters/own/adapter.yaml", "/adapter.yaml", all),
        (
            "chgrp 4243 adapters && chmod 775 adapters",
            "/adapters",
            "can be written by the group 4243",
        ),
        ("chmod 1777 . && chown -R 4242 .tools", "/.tools", foreign),
        ("chmod 777 .tools/own/bin", "/bin", all),
        ("chown 4242 .tools/own/bin/own-server", "/own-server", foreign),
        (&format!("{linked} && chown -h 4242 .tools/own"), "/.tools/own", foreign),
        (&format!("{linked} && chown 4242 real"), "/real", foreign),
        (&format!("{cached} && chown 4242 .cache"), "/.cache", foreign),
    ] {
        let top = project(script);
        let (code, said) = said(top.path(), &[RAFTQ, "get", "own"], &[]);
        assert!(matches!(code, Some(4 | 5)), "{script}: {said}");
        assert_eq!(said.matches("warning: skipped ").count(), 1, "{script}: {said}");
        assert!(said.contains(&format!("{culprit} {why}")), "{script}: {said}");
    }
}

#[test]
fn what_only_trusted_users_control_is_found() {
    for (script, env) in [
        ("true", None),
        ("chmod 1777 .", None),
        ("mv .tools real && ln -s work/../real .tools", None),
        // A clone of the owner of the working directory, made with umask 002.
        ("chown -R 4242:4242 . && chmod -R g+w .", None),
        ("chown -R 4242 adapters .tools", Some(("SUDO_UID", "4242"))),
        ("chown -R 4242 adapters", Some(("RAFTQ_ADAPTERS", "../adapters"))),
    ] {
        let top = project(script);
        let (code, said) = said(top.path(), &[RAFTQ, "get", "own"], env.as_slice());
        assert!(code == Some(0) && said.trim_end().ends_with(PROGRAM), "{script}: {said}");
        assert!(!said.contains("skipped"), "{script}: {said}");
    }
    let top = project("chown -R 4242 adapters");
    let (code, said) = said(top.path(), &[RAFTQ, "get", &format!("../{FILE}")], &[]);
    assert_eq!(code, Some(0), "a path is used as it is: {said}");
}

#[test]
fn a_planted_adapter_does_not_replace_a_shipped_one() {
    let top = project("mv adapters/own adapters/etcd && chown -R 4242 adapters && chmod 1777 .");
    let (code, said) = said(top.path(), &[RAFTQ, "get", "etcd"], &[]);
    assert!(code == Some(0) && said.trim_end().ends_with("/usr/bin/etcd"), "{said}");
    assert!(said.contains("skipped") && !said.contains("own-server"), "{said}");
}

#[test]
fn nothing_is_downloaded_into_a_cache_that_others_can_write_to() {
    let top = project("rm -r .tools && mkdir -m 777 .cache");
    let packaged = ADAPTER.replace("ports:", "packages: [pkg:deb/debian/etcd-server], ports:");
    fs::write(top.path().join(FILE), packaged).expect("an adapter");
    let (code, said) = said(top.path(), &[RAFTQ, "get", "own"], &[]);
    assert!(code == Some(5) && said.contains(".cache can be written by all users"), "{said}");
    assert!(!said.contains("downloading"), "{said}");
}

/// Inside of raftq's user namespace, root and other users look alike.
#[test]
fn an_experiment_without_root_distinguishes_root_from_other_users() {
    let user = ["setpriv", "--reuid=4000", "--regid=4000", "--clear-groups"];
    for (owner, is_started) in [(0, true), (4000, true), (4242, false)] {
        let top =
            project(&format!("chown -R {owner} .tools && chown 4000 work && cp '{RAFTQ}' raftq"));
        let allowed = said(top.path(), &[&user[..], &["unshare", "--user", "true"]].concat(), &[]);
        let words = [&user[..], &["../raftq", "run", "s.yaml"]].concat();
        let (code, said) = said(top.path(), &words, &[]);
        assert_eq!(code, Some(5), "{said}");
        if allowed.0 == Some(0) {
            assert_eq!(said.contains("the server was started"), is_started, "{owner}: {said}");
            assert_eq!(said.contains("another user (uid 4242)"), !is_started, "{owner}: {said}");
        } else {
            assert!(said.contains("needs root, or a user namespace of its own"), "{said}");
        }
    }
}
