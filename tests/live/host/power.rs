//! What a power failure loses, and what it keeps.

use super::Host;
use super::disks::{each_disk, memory};
use raftq_common::host_fault::{DiskPlan, FileSystem};
use raftq_core::rules::host_faults::Request;
use raftq_testkit::experiment::run_text;
use serde_json::{Value, json};

const POWER: Option<&str> = Some("power_failure");
const TORN: &str = "{ power_failure: { torn: true } }";

/// A disk as a scenario with a power failure has it, on which a directory was synced before.
fn own() -> Host {
    let mut host =
        Host::new(Some(DiskPlan { kind: FileSystem::Own, layer: true, sync_after_start: false }));
    shell(&mut host, "sync .");
    host
}

/// `sync NAME` is an `fsync`.
pub(super) fn shell(host: &mut Host, script: &str) -> String {
    let done = host.node.ask(&format!("subprocess.getstatusoutput({})", json!(script)));
    assert_eq!(done[0], 0, "{script}: {done}");
    done[1].as_str().expect("text").split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the remark.
pub(super) fn cut(host: &mut Host, fault: &str) -> String {
    host.node.0.kill().and_then(|()| host.node.0.wait()).expect("it ends");
    let remark = host.begin(fault);
    host.restart(None);
    remark
}

#[test]
fn a_power_failure_keeps_exactly_what_was_synced() {
    for mut host in each_disk() {
        host.node.ask("[append('log', bytes([n]) * 1000, n <= 20) for n in range(1, 31)]");
        host.restart(None);
        assert_eq!(host.node.ask("len(read('log'))"), 30_000, "a kill loses nothing");
        host.restart(POWER);
        assert_eq!(host.node.ask("len(read('log'))"), 20_000);
        assert_eq!(host.node.ask("list(read('log')[::1000])"), json!((1..=20).collect::<Vec<_>>()));
    }
}

#[test]
fn a_sync_by_raftq_saves_what_was_written_before_it() {
    for mut host in each_disk() {
        shell(&mut host, "mkdir a; echo kept >a/b");
        super::request(&mut host.helper, &Request::Sync).expect("it syncs");
        shell(&mut host, "echo lost >>a/b");
        host.restart(POWER);
        assert_eq!(shell(&mut host, "cat a/b"), "kept");
    }
}

#[test]
fn only_a_sync_saves_a_write() {
    let write = |flags| format!("os.write(f := os.open(name, 2 | {flags}), page)");
    let (plain, direct) = (write("0"), write("os.O_DIRECT"));
    let range = "libc.sync_file_range(f, ctypes.c_long(0), ctypes.c_long(0), 7)";
    let mapped = "(m := mmap.mmap(os.open(name, 2), 0)).write(page)";
    let ways = [
        (format!("{plain}, os.fsync(f)"), "n"),
        (format!("{plain}, os.fdatasync(f)"), "n"),
        (format!("{direct}, os.fdatasync(f)"), "n"),
        (write("os.O_SYNC"), "n"),
        (write("os.O_DIRECT | os.O_DSYNC"), "n"),
        (format!("{mapped}, m.flush()"), "n"),
        (format!("{plain}, {range}"), "o"),
        (mapped.to_owned(), "o"),
        (direct, "o"),
        (plain, "o"),
    ];
    for kind in [FileSystem::Own, FileSystem::Xfs] {
        let mut host = Host::new(Some(DiskPlan { kind, layer: true, sync_after_start: false }));
        host.node.ask("[append(str(n), b'o' * 4096) for n in range(11)]");
        host.node
            .ask("os.fsync(os.open('.', 0)), (page := mmap.mmap(-1, 4096)).write(b'n' * 4096)");
        for (name, (way, _)) in ways.iter().enumerate() {
            assert!(host.node.ask(&format!("(name := '{name}'), {way}")).is_array(), "{way}");
        }
        host.node.ask("append('10', b'a sync of another file')");
        host.restart(POWER);
        for (name, (way, kept)) in ways.iter().enumerate() {
            assert_eq!(host.node.ask(&format!("read('{name}')[:1].decode()")), *kept, "{way}");
        }
    }
}

#[test]
fn syncfs_saves_data_and_names_also_where_fuse_does_not_pass_it_on() {
    // All that `syncfs` does before Linux 6.18, and what `sync` of another program does.
    let device = "sync $(findmnt -no SOURCE -t fuseblk --mountpoint $PWD)";
    let mut host = own();
    for (sync, later) in [("sync -f .", "touch c"), (device, "touch c"), (device, "true")] {
        shell(&mut host, &format!("mkdir a; echo kept >a/b; {sync}; {later}"));
        host.restart(POWER);
        assert_eq!(shell(&mut host, "ls; cat a/b; rm -r a; sync ."), "a kept", "{sync}");
    }
}

#[test]
fn a_syncfs_that_fails_saves_nothing() {
    let mut host = own();
    shell(&mut host, "touch log; sync .");
    host.begin("{ disk: { error: sync } }");
    let failed = host.node.ask("append('log', b'x', False) and libc.syncfs(os.open('log', 0))");
    // Older kernels do not ask the layer. Then the sync succeeds, and the fault says so.
    assert_eq!(host.try_end().is_ok(), failed == -1);
    host.restart(POWER);
    assert_eq!(host.node.ask("read('log') == b'x'"), failed == 0);
}

#[test]
fn a_failed_sync_of_a_directory_saves_no_name_and_one_of_a_file_no_data() {
    let mut host = own();
    host.begin("{ disk: { error: { of: sync, times: 2 } } }");
    assert_eq!(host.node.ask("append('a', b'x')"), "EIO");
    assert_eq!(host.node.ask("append('b', b'x', False), os.fsync(os.open('.', 0))"), "EIO");
    shell(&mut host, "sync a b");
    host.restart(POWER);
    assert_eq!(host.node.ask("os.listdir(), list(read('a'))"), json!([["a"], [0]]));
}

#[test]
fn a_name_is_saved_by_a_sync_of_its_directory() {
    const BEFORE: &str = "a/ a/f=1 a/g=2 b/";
    let cases = [
        ("put b/n", BEFORE),
        ("put b/n; sync a .", BEFORE),
        ("put b/n; sync b", "a/ a/f=1 a/g=2 b/ b/n=3"),
        ("put b/n; sync b; put b/o", "a/ a/f=1 a/g=2 b/ b/n=3"),
        ("mkdir c; put c/n; sync c", BEFORE),
        ("mkdir c; put c/n; sync .", "a/ a/f=1 a/g=2 b/ c/"),
        ("ln a/f b/n; ln -s f a/s; mkfifo a/p; sync a/f", BEFORE),
        ("ln a/f b/n; rm a/f; sync b", "a/ a/f=1 a/g=2 b/ b/n=1"),
        ("rm -r a b", BEFORE),
        ("rm -r a; sync .", "b/"),
        ("rm a/f; put a/f; rm a/f; put a/f", BEFORE),
        ("put a/t; mv a/t a/f; sync a/f", BEFORE),
        ("put a/t; mv a/t a/f; sync a", "a/ a/f=3 a/g=2 b/"),
        ("mv -T a b; mkdir a", BEFORE),
        ("mv -T a b; sync .", "b/ b/f=1 b/g=2"),
        // A rename is saved as a whole, with the earlier changes of its names.
        ("put b/n; put b/t; mv b/t a/f; sync a", "a/ a/f=3 a/g=2 b/"),
        ("mv a/f b/f; sync a", "a/ a/g=2 b/ b/f=1"),
        ("mkdir -p c/d; mv a/f c/d; sync c/d", "a/ a/g=2 b/ c/ c/d/ c/d/f=1"),
        ("mv a/f b; rm -r a; sync .", "b/ b/f=1"),
        ("swap a/f a/g", BEFORE),
        ("swap a/f a/g; sync a", "a/ a/f=2 a/g=1 b/"),
    ];
    let tools = "set -e; put() { echo 3 >$1; sync $1; }; swap() { python3 -c \"import ctypes; \
                 exit(ctypes.CDLL(None).renameat2(-100, b'$1', -100, b'$2', 2))\"; }";
    let mut host = own();
    for n in 0..cases.len() {
        shell(&mut host, &format!("mkdir -p {n}/a {n}/b; echo 1 >{n}/a/f; echo 2 >{n}/a/g"));
    }
    shell(&mut host, "sync -f .");
    for (n, (script, _)) in cases.iter().enumerate() {
        shell(&mut host, &format!("{tools}; cd {n}; {script}"));
    }
    let remark = cut(&mut host, "power_failure");
    assert!(remark.contains("(creation of 0/b/n, ") && remark.contains("disk: ext4"), "{remark}");
    let list = "for it in $(find * | sort); do if [ -d $it ]; then echo $it/; \
                else echo $it=$(timeout 5 cat $it); fi; done";
    for (n, (script, after)) in cases.iter().enumerate() {
        assert_eq!(shell(&mut host, &format!("cd {n}; {list}")), *after, "{script}");
    }
}

#[test]
fn the_first_sync_of_a_directory_saves_all_names() {
    let mut host =
        Host::new(Some(DiskPlan { kind: FileSystem::Own, layer: true, sync_after_start: false }));
    let made = ["touch a; sync a", "mkdir b; touch b/c; sync b", "mkdir d; sync d"].map(|script| {
        shell(&mut host, script);
        host.restart(POWER);
        shell(&mut host, "find . | sort")
    });
    assert_eq!(made, [".", ". ./b ./b/c", ". ./b ./b/c"]);
}

#[test]
fn removed_files_that_are_kept_for_a_power_failure_do_not_fill_the_disk() {
    let mut host = own();
    shell(&mut host, "set -e; for n in $(seq 30); do fallocate -l 100M f; rm f; done");
    shell(&mut host, "fallocate -l 50M f");
    host.begin("{ disk: full }");
    assert_eq!(host.node.ask("append('log', b'x' * 100_000)"), "ENOSPC");
    assert_eq!(host.node.ask("os.remove('f')"), Value::Null);
    // The kernel lets go of the file a little later.
    shell(&mut host, "timeout 20 sh -c 'until fallocate -l 40M g; do sleep 0.1; done'");
}

#[test]
fn a_torn_write_keeps_sectors_that_the_seed_chooses_in_any_order() {
    for layer in [false, true] {
        let mut host =
            Host::new(Some(DiskPlan { kind: FileSystem::Ext4, layer, sync_after_start: false }));
        let kept = [1, 1, 2, 3, 4, 5].map(|seed| {
            host.seed = seed;
            shell(&mut host, "rm -f log; sync .");
            host.node.ask("append('log', b'a' * 700), append('log', b'b' * 101_700, False)");
            host.restart(Some(TORN));
            assert_eq!(host.node.ask("(log := read('log'))[:700] == b'a' * 700"), true);
            let sectors = "[log[at:at + 512] for at in range(1024, len(log), 512)]";
            let whole = "{ b'b' * 512: 'b', bytes(512): '-' }";
            let shown =
                host.node.ask(&format!("''.join({whole}.get(it, '?') for it in {sectors})"));
            shown.as_str().expect("text").to_owned()
        });
        assert!(kept[0] == kept[1] && kept[0] != kept[2], "{kept:?}");
        assert!(kept.iter().all(|it| !it.contains('?')), "{kept:?}");
        let reordered = kept.iter().filter(|it| it.contains("-b")).count();
        assert!((1..kept.len()).contains(&reordered), "{kept:?}");
    }
}

#[test]
fn a_torn_write_never_brings_back_what_was_replaced_or_cut_off() {
    let mut host = own();
    shell(&mut host, "seq 9999 >a; echo new | dd of=a conv=notrunc status=none; sync a");
    shell(&mut host, "seq 9999 >b; truncate -s 0 b; cp a c; sync c .");
    assert_eq!(cut(&mut host, TORN), "0 of 0 unsynced sectors were kept");
    assert_eq!(shell(&mut host, "cmp a c && wc -c <b"), "0");
}

#[test]
fn a_torn_write_does_not_copy_the_disk_into_memory() {
    for layer in [false, true] {
        let mut host =
            Host::new(Some(DiskPlan { kind: FileSystem::Ext4, layer, sync_after_start: false }));
        let before = memory(&mut host, "VmHWM");
        host.node.ask("[append('big', b'x' * 2**20) for _ in range(150)]");
        host.node.ask("append('big', b'y' * 5120, False)");
        let remark = cut(&mut host, TORN);
        assert!(remark.contains(" of 10 unsynced sectors were kept"), "{remark}");
        let kilobytes = memory(&mut host, "VmHWM") - before;
        assert!(kilobytes < 75_000.0, "{kilobytes} kB more, layer: {layer}");
    }
}

#[test]
fn a_power_failure_loses_names_without_any_other_disk_fault() {
    // `expect` waits until the command is done.
    let scenario = "cluster: { adapter: embedded, nodes: 1 }
load: { workload: set, clients: 2, keys: 1, rate: 50 }
warm_up: 300ms
settle: 300ms
checks: [durable]
steps:
  - { node: n1, do: { command: 'cd $NODE_DATA && mkdir d && sync . && touch d/f && sync d/f' } }
  - { expect: commit, within: 20s }
  - { node: n1, do: power_failure, for: 100ms }
  - { until: commit }
";
    let ran = run_text(scenario, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert!(ran.events().contains("(creation of d/f)"), "{}", ran.events());
}
