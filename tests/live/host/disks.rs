//! Bad disks. `power.rs` has power failures.

use super::{Dialogue, Host, request};
use raftq_common::clock::{pause, wait_for};
use raftq_common::host_fault::{DiskPlan, FileSystem};
use raftq_core::rules::host_faults::power_failure::PowerFailure;
use raftq_core::rules::host_faults::{Activation, HostFault, Request};
use raftq_testkit::network::{LIMIT, RAFTQ, STEP};
use raftq_testkit::shutdown::state;
use serde_json::json;
use std::process::Command;
use std::time::Duration;

const BYTE: &str = "append('a.wal', b'x')";

pub(super) fn each_disk() -> impl Iterator<Item = Host> {
    let plans = [FileSystem::Ext4, FileSystem::Xfs]
        .map(|kind| [false, true].map(|layer| DiskPlan { kind, layer, sync_after_start: false }));
    plans.into_iter().flatten().map(|plan| Host::new(Some(plan)))
}

#[test]
fn a_full_disk_has_no_space_until_the_fault_ends() {
    for mut host in each_disk() {
        host.begin("{ disk: full }");
        assert_eq!(host.node.ask("append('log', b'x' * 100_000)"), "ENOSPC");
        assert_eq!(host.try_end().is_ok(), host.has_layer, "only the layer sees the effect");
        // XFS frees the space in the background.
        let is_free = || (host.node.ask("append('log', b'x' * 100_000)") == "ok").then_some(());
        wait_for("free space", LIMIT, STEP, is_free).expect("it is back");
    }
}

#[test]
fn a_full_disk_does_not_lose_changes_of_mapped_memory() {
    for kind in [FileSystem::Own, FileSystem::Ext4, FileSystem::Xfs] {
        let mut host = Host::new(Some(DiskPlan { kind, layer: true, sync_after_start: false }));
        host.node.ask("append('m', b''), os.truncate('m', 200_000)");
        host.node.ask("(m := mmap.mmap(os.open('m', 2), 0)).write(b'x' * 200_000)");
        host.begin("{ disk: full }");
        host.node.ask("m.close()");
        assert_eq!(host.node.ask("append('log', b'x' * 10_000_000)"), "ENOSPC", "{kind:?}");
        host.restart(None);
        assert_eq!(host.node.ask("read('m').count(b'x')"), 200_000, "{kind:?}");
    }
}

#[test]
fn a_hanging_disk_holds_writes_but_not_a_kill() {
    let mut host = Host::with_layer();
    for is_killed in [false, true] {
        host.begin("{ disk: hang }");
        host.node.ask(&format!("took(lambda: (print(0, flush=True), {BYTE}))"));
        let waits = format!("/proc/{}/wchan", host.node.0.id());
        let is_held =
            || std::fs::read_to_string(&waits).ok().filter(|at| at == "request_wait_answer");
        wait_for("a write that waits", LIMIT, STEP, is_held).expect("it waits");
        pause(Duration::from_millis(300));
        if is_killed {
            return host.restart(None);
        }
        host.end();
        assert!(host.node.receive().as_f64() > Some(0.3));
    }
}

#[test]
fn a_disk_hangs_after_the_second_rename() {
    let mut host = Host::with_layer();
    host.node.ask(BYTE);
    host.begin("{ disk: { hang: { after: rename, count: 2 } } }");
    host.node.ask(&format!("(os.rename('a.wal', 'b'), {BYTE}, os.rename('b', 'c'))"));
    host.node.ask("(print(0, flush=True), os.rename('c', 'd'))");
    let waits = format!("/proc/{}/wchan", host.node.0.id());
    let is_held = || std::fs::read_to_string(&waits).ok().filter(|at| at == "request_wait_answer");
    wait_for("a rename that waits", LIMIT, STEP, is_held).expect("it waits");
    pause(Duration::from_millis(300));
    host.restart(None);
    assert_eq!(host.node.ask("sorted(os.listdir())"), json!(["a.wal", "c"]));
}

fn thread_states(pid: u32) -> impl Iterator<Item = char> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).expect("its threads").flatten();
    threads.filter_map(|thread| state(thread.file_name().to_str()?.parse().ok()?))
}

#[test]
fn operations_that_wait_stop_no_others() {
    let mut host = Host::with_layer();
    host.node.ask("(threading := __import__('threading')) and append('other', b'x')");
    for fault in ["hang", "{ slow: { by: 10m, of: sync } }"] {
        host.node.ask("(files := [os.open(f'{n}.wal', os.O_CREAT) for n in range(40)])");
        host.begin(&format!("{{ disk: {fault} }}"));
        host.node.ask("len(each := [threading.Thread(target=os.fsync, args=[n]) for n in files])");
        host.node.ask("[thread.start() for thread in each]");
        let waiting = "sum(read(f'/proc/self/task/{thread.native_id}/wchan') == \
                       b'request_wait_answer' for thread in each)";
        let wait = || (host.node.ask(waiting) == 40).then_some(());
        wait_for("all syncs to wait", LIMIT, STEP, wait).expect("they wait");
        assert_eq!(host.node.ask("len(read('other')), len(os.listdir())"), json!([1, 41]));
        assert_eq!(host.node.ask(waiting), 40);
        // A thread of the layer may have taken a request, and not yet have counted it.
        let is_idle = || thread_states(host.helper.0.id()).all(|it| it == 'S').then_some(());
        wait_for("the threads of the layer to sleep", LIMIT, STEP, is_idle).expect("they sleep");
        assert_eq!(host.end(), "operations affected: 40");
        host.node.ask("[thread.join() for thread in each]");
    }
}

#[test]
fn a_slow_disk_delays_the_operations_that_are_named() {
    let mut host = Host::with_layer();
    host.begin("{ disk: { slow: { by: 30ms, jitter: 10ms, of: sync } } }");
    assert!(host.node.number(&format!("min(took(lambda: {BYTE}) for _ in range(10))")) >= 0.02);
    assert_eq!(host.end(), "operations affected: 10");
    for (of, work) in
        [("write", "append('big', b'x' * 200_000)"), ("read", "read_from_disk('big')")]
    {
        host.begin(&format!("{{ disk: {{ slow: {{ rate: 1MB/s, of: {of} }} }} }}"));
        assert!(host.node.number(&format!("took(lambda: {work})")) >= 0.2, "{of}");
        host.end();
    }
}

#[test]
fn errors_hit_the_operations_and_files_that_are_named() {
    let mut host = Host::with_layer();
    host.node.ask(BYTE);
    let works = [
        "read_from_disk('a.wal') and 'ok'",
        "append('a.wal', b'x', False)",
        BYTE,
        "append('b', b'x')",
    ];
    for (of, results) in
        [("read", "EIO ok ok ok"), ("write", "ok EIO EIO ok"), ("sync", "ok ok EIO ok")]
    {
        host.begin(&format!("{{ disk: {{ error: {{ of: {of}, files: '*.wal' }} }} }}"));
        assert_eq!(
            works.map(|work| host.node.ask(work)).to_vec(),
            results.split(' ').collect::<Vec<_>>()
        );
        host.end();
    }
    host.begin("{ disk: { error: { files: '*.log' } } }");
    assert_eq!(host.node.ask(BYTE), "ok");
    assert!(host.try_end().expect_err("it tested nothing").contains("no operation"));
}

#[test]
fn a_second_sync_succeeds_without_writing_what_the_first_did_not() {
    let mut host = Host::with_layer();
    host.node.ask("append('log', b'a' * 4096)");
    host.begin("{ disk: { error: { of: sync, times: 1 } } }");
    assert_eq!(host.node.ask("append('log', b'b' * 4096)"), "EIO");
    assert_eq!(host.node.ask("append('log', b'c' * 4096)"), "ok");
    host.end();
    assert_eq!(host.node.ask("read('log')[::4096].decode()"), "abc");
    let direct = "os.readv(os.open('log', os.O_DIRECT), [m := mmap.mmap(-1, 12288)]) \
                  and m[::4096].decode()";
    assert_eq!(host.node.ask(direct), "a\0c", "a direct read shows the disk");
    host.restart(Some("power_failure"));
    assert_eq!(host.node.ask("read('log')[::4096].decode()"), "a\0c");
}

#[test]
fn damage_changes_as_much_as_is_asked() {
    let mut host =
        Host::new(Some(DiskPlan { kind: FileSystem::Own, layer: false, sync_after_start: false }));
    host.node.ask("os.mkdir('d'), [append('d/' + name, b'x' * 40960) for name in 'abcd']");
    let said = host.begin("{ disk: { damage: { how: flip, count: 3, files: a } } }");
    assert_eq!(said.matches("d/a at byte").count(), 3, "{said}");
    assert_eq!(host.node.ask("sum(bin(byte ^ 120).count('1') for byte in read('d/a'))"), 3);
    host.begin("{ disk: { damage: { how: overwrite, files: 'd/b*' } } }");
    assert_eq!(host.node.ask("read('d/b').count(b'x' * 4096)"), 9);
    host.begin("{ disk: { damage: { how: truncate, count: 960, files: c } } }");
    assert_eq!(host.node.ask("len(read('d/c')), read('d/d').count(b'x')"), json!([40_000, 40_960]));
    assert!(host.try_begin("{ disk: { damage: { files: e } } }").is_err());
}

#[test]
fn the_layer_behaves_like_the_file_system_below() {
    let work = "set -e; mkdir -p d/e; cd d; seq 300 | xargs touch; echo text >f; ln f g; \
                ln -s g h; mkfifo p; mv f e/f; chmod 600 g; truncate -s 3 g; touch -d @5 g; \
                fallocate -l 9999 i; flock g cat h; stat -c %n%a%h%s%F g h i p; stat -c %Y g; \
                ls | wc -l; cd ..; rm -r d; ls -a";
    let calls = [
        "os.setxattr('m', 'user.a', b'1'), os.getxattr('m', 'user.a').decode(), os.listxattr('m')",
        "os.setxattr('m', 'user.a', b'2', os.XATTR_CREATE)",
        "os.setxattr('m', 'user.a', b'2' * 999), len(os.getxattr('m', 'user.a'))",
        "os.removexattr('m', 'user.a'), os.getxattr('m', 'user.a')",
        "os.write(t := os.open('.', os.O_TMPFILE | 2, 0o640), b'new'), os.fstat(t).st_nlink",
        "libc.linkat(-100, b'/proc/self/fd/%d' % t, -100, b't', 0x400), read('t').decode()",
        "os.stat('t').st_mode, os.link('t', 'u'), os.remove('t'), os.stat('u').st_nlink",
        "os.rename('m', 'u'), os.fstat(t).st_nlink, os.pread(t, 9, 0).decode(), os.listdir()",
        "os.makedirs('a/b'), os.mkdir('c'), os.rmdir('a')",
        "os.rename('c', 'a')",
        "os.rename('a', 'c'), os.listdir('c')",
    ];
    let [plain, layered] = [false, true].map(|layer| {
        let mut host =
            Host::new(Some(DiskPlan { kind: FileSystem::Own, layer, sync_after_start: false }));
        host.node.ask(
            "append('m', b'old'), (m := mmap.mmap(os.open('m', 2), 0)).write(b'new'), m.flush()",
        );
        host.node.ask("os.fsync(os.open('.', 0))");
        host.restart(Some("power_failure"));
        let first = format!("subprocess.getstatusoutput('{work}'), read('m').decode()");
        std::iter::once(&*first).chain(calls).map(|it| host.node.ask(it)).collect::<Vec<_>>()
    });
    assert_eq!(layered, plain);
    assert_eq!((&plain[0][0][0], &plain[0][1]), (&json!(0), &json!("new")), "{plain:?}");
    assert_eq!((&plain[1][1], &plain[6]), (&json!("1"), &json!([0, "new"])), "{plain:?}");
}

#[test]
fn the_buffers_of_the_layer_take_little_memory_after_a_power_failure() {
    let mut host = Host::with_layer();
    host.restart(Some("power_failure"));
    // One after the other, all its threads answer.
    host.node.ask("[append('a.wal', b'x') for _ in range(100)]");
    let kilobytes = memory(&mut host, "RssAnon");
    assert!(kilobytes < 16_000.0, "{kilobytes} kB");
}

/// Kilobytes of the helper.
pub(super) fn memory(host: &mut Host, key: &str) -> f64 {
    let status = format!("read('/proc/{}/status').split(b'{key}:')[1]", host.helper.0.id());
    host.node.number(&format!("int({status}.split()[0])"))
}

#[test]
fn a_disk_needs_no_files_for_loop_devices_and_no_fuse() {
    // As in a container: /dev has only what is copied into it.
    let script = "mount -t tmpfs none $1 && mkdir $1/dev $1/data && \
                  cp -a /dev/null /dev/loop-control $1/dev && mount --bind $1/dev /dev && \
                  exec $0 host serve /proc/self/ns/net";
    let directory = tempfile::tempdir().expect("a directory outside /dev");
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script, RAFTQ]).arg(directory.path());
    let mut helper = Dialogue::start(&mut command);
    let plan = DiskPlan { kind: FileSystem::Own, layer: true, sync_after_start: false };
    request(&mut helper, &Request::Format(directory.path().join("data"), plan)).expect("a disk");
    let fault = HostFault::PowerFailure(PowerFailure::default());
    let power = Activation { rule: "it".into(), fault, seed: 1, optional: false };
    let why = request(&mut helper, &Request::Inject(power.clone())).expect_err("it acts in part");
    assert!(why.contains("only the page cache was lost") && why.contains("FUSE"), "{why}");
    let allowed = request(&mut helper, &Request::Inject(Activation { optional: true, ..power }));
    assert!(why.starts_with(&allowed.expect("it is optional").expect("a remark")), "{why}");
    helper.0.wait().expect("it ends");
}
