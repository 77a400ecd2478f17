//! What raftq creates under sudo belongs to the user who has called sudo.

use super::{User, end, harmless, light};
use nix::sys::signal::Signal;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::Path;

const CALLER: (u32, u32) = (4321, 4322);

/// A user with a private home directory.
fn under_sudo() -> User {
    let mut user = User::new(&[]);
    chown(user.home.path(), Some(CALLER.0), Some(CALLER.1)).expect("root may");
    fs::set_permissions(user.home.path(), Permissions::from_mode(0o700)).expect("root may");
    let ids = [("SUDO_UID", CALLER.0), ("SUDO_GID", CALLER.1)];
    user.env.extend(ids.map(|(name, id)| (name.into(), id.to_string())));
    user
}

fn owner(path: &Path) -> (u32, u32) {
    let about = path.symlink_metadata().unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    (about.uid(), about.gid())
}

fn assert_owned(path: &Path, said: &str) {
    assert!(path.exists() && owner(path) == CALLER, "{}\n{said}", path.display());
    for entry in fs::read_dir(path).into_iter().flatten() {
        assert_owned(&entry.expect("an entry").path(), said);
    }
}

#[test]
fn every_command_gives_its_files_to_the_caller() {
    let user = under_sudo();
    user.write("short.yaml", &harmless(&light(), "300ms"));
    user.write("slow.yaml", &"rules: [{ do: { delay: 1ms }, for: 300ms }]");
    let cluster = r#"{"nodes": {"a": "127.0.0.1:7001", "b": "127.0.0.2:7001"}}"#;
    user.write("test.sh", &format!("curl -s --json '{cluster}' $RAFTQ_URL/v1/clusters"));
    fs::create_dir_all(user.path("adapters/own")).expect("a directory");
    for (words, outputs) in [
        ("new rules", "rules.yaml"),
        ("new scenario", "scenario.yaml"),
        ("new adapter adapters/own/adapter.yaml", "adapters/own/adapter.yaml"),
        ("run short.yaml --attach URL --trace", "runs"),
        ("run short.yaml --adapter embedded --repeat 2 --out a/b", "a"),
        ("report a/b/short-1", "a"),
        ("report a/b --html all.html", "all.html"),
        ("hunt etcd --attach URL --for 0s", "runs"),
        ("hunt etcd --attach URL --for 0s", "runs"),
        ("cut n2 --for 100ms --out cut", "cut"),
        ("--rules slow.yaml --adapter etcd --attach URL --trace t --pcap p --wire w", "t p w"),
        ("exec --out tests/1 -- sh test.sh", "tests"),
    ] {
        let said = format!("{words}\n{}", end(user.start(words)).1);
        assert!(!said.contains("denied") && !said.contains("belongs to"), "{said}");
        outputs.split(' ').for_each(|name| assert_owned(&user.path(name), &said));
    }
    // raftq still trusts the adapter, which it finds by its name.
    let (_, said) = end(user.start("run short.yaml --adapter own --attach URL"));
    assert!(said.contains("the adapter own has no"), "{said}");
}

#[test]
fn what_raftq_has_not_created_keeps_its_owner() {
    let user = under_sudo();
    user.write("slow.yaml", &"rules: [{ name: slow, do: { delay: 1ms } }]");
    let roots = ["out", "other", "other/file", "linked", "trace"];
    roots[..2].iter().for_each(|name| fs::create_dir(user.path(name)).expect("a directory"));
    roots[2..].iter().for_each(|name| user.write(name, &""));
    let words = "--rules slow.yaml --adapter etcd --attach URL --out out --trace trace";
    let raftq = user.start_until(words, "\"slow\" active");
    symlink(user.path("other"), user.path("out/directory")).expect("a link");
    symlink(user.path("other/file"), user.path("out/file")).expect("a link");
    fs::hard_link(user.path("linked"), user.path("out/linked")).expect("a link");
    raftq.signal(Signal::SIGINT).expect("it runs");
    assert_owned(&user.path("out/report.html"), &end(raftq).1);
    assert_eq!(roots.map(|name| owner(&user.path(name)).0), [0; 5]);
}
