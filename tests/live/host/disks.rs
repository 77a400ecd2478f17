//! Power failures and bad disks.

use super::Host;
use crate::live_lab::{LIMIT, STEP};
use raftq_common::host_fault::{DiskPlan, FileSystem};
use raftq_harness::clock::{pause, wait_for};
use serde_json::json;
use std::time::Duration;

const BYTE: &str = "append('a.wal', b'x')";

fn each_disk() -> impl Iterator<Item = Host> {
    let plans = [FileSystem::Ext4, FileSystem::Xfs]
        .map(|kind| [false, true].map(|layer| DiskPlan { kind, layer }));
    plans.into_iter().flatten().map(|plan| Host::new(Some(plan)))
}

#[test]
fn a_power_failure_keeps_exactly_what_was_synced() {
    for mut host in each_disk() {
        host.node.ask("[append('log', bytes([n]) * 1000, n <= 20) for n in range(1, 31)]");
        host.restart(None);
        assert_eq!(host.node.ask("len(read('log'))"), 30_000, "a kill loses nothing");
        host.restart(Some("power_failure"));
        assert_eq!(host.node.ask("len(read('log'))"), 20_000);
        assert_eq!(host.node.ask("list(read('log')[::1000])"), json!((1..=20).collect::<Vec<_>>()));
    }
}

#[test]
fn a_torn_write_keeps_a_part_that_the_seed_chooses() {
    let kept = [1, 1, 2].map(|seed| {
        let mut host = Host::new(Some(DiskPlan { kind: FileSystem::Own, layer: false }));
        host.seed = seed;
        host.node.ask("append('log', b'a' * 700), append('log', b'b' * 100_000, False)");
        host.restart(Some("{ power_failure: { torn: true } }"));
        assert_eq!(host.node.ask("read('log').rstrip(b'b') == b'a' * 700"), true);
        host.node.ask("len(read('log'))").as_u64().expect("a size")
    });
    assert!(kept.iter().all(|size| (701..100_700).contains(size) && size % 512 == 0), "{kept:?}");
    assert!(kept[0] == kept[1] && kept[0] != kept[2], "{kept:?}");
}

#[test]
fn a_full_disk_has_no_space_until_the_fault_ends() {
    for mut host in each_disk() {
        host.begin("{ disk: full }");
        assert_eq!(host.node.ask("append('log', b'x' * 100_000)"), "ENOSPC");
        host.end();
        // XFS frees the space in the background.
        let is_free = || (host.node.ask("append('log', b'x' * 100_000)") == "ok").then_some(());
        wait_for("free space", LIMIT, STEP, is_free).expect("it is back");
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
fn a_slow_disk_delays_the_operations_that_are_named() {
    let mut host = Host::with_layer();
    host.begin("{ disk: { slow: { by: 30ms, jitter: 10ms, of: sync } } }");
    assert!(host.node.number(&format!("min(took(lambda: {BYTE}) for _ in range(10))")) >= 0.02);
    assert_eq!(host.end(), "operations affected: 10");
    for (of, work) in [("write", "append('big', b'x' * 200_000)"), ("read", "read('big')")] {
        host.begin(&format!("{{ disk: {{ slow: {{ rate: 1MB/s, of: {of} }} }} }}"));
        assert!(host.node.number(&format!("took(lambda: {work})")) >= 0.2, "{of}");
        host.end();
    }
}

#[test]
fn errors_hit_the_operations_and_files_that_are_named() {
    let mut host = Host::with_layer();
    host.node.ask(BYTE);
    let works =
        ["read('a.wal') and 'ok'", "append('a.wal', b'x', False)", BYTE, "append('b', b'x')"];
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
    host.restart(Some("power_failure"));
    assert_eq!(host.node.ask("read('log')[::4096].decode()"), "a\0c");
}

#[test]
fn damage_changes_as_much_as_is_asked() {
    let mut host = Host::new(Some(DiskPlan { kind: FileSystem::Own, layer: false }));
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
    let [plain, layered] = [false, true].map(|layer| {
        let mut host = Host::new(Some(DiskPlan { kind: FileSystem::Own, layer }));
        host.node.ask(
            "append('m', b'old'), (m := mmap.mmap(os.open('m', 2), 0)).write(b'new'), m.flush()",
        );
        host.restart(Some("power_failure"));
        host.node.ask(&format!("subprocess.getstatusoutput('{work}'), read('m').decode()"))
    });
    assert_eq!(layered, plain);
    assert_eq!((&plain[0][0], &plain[1]), (&json!(0), &json!("new")), "{plain}");
}

#[test]
fn the_buffers_of_the_layer_take_little_memory_after_a_power_failure() {
    let mut host = Host::with_layer();
    host.restart(Some("power_failure"));
    // One after the other, all its threads answer.
    host.node.ask("[append('a.wal', b'x') for _ in range(100)]");
    let status = format!("read('/proc/{}/status').split(b'RssAnon:')[1]", host.helper.0.id());
    let kilobytes = host.node.number(&format!("int({status}.split()[0])"));
    assert!(kilobytes < 16_000.0, "{kilobytes} kB");
}
