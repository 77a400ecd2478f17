//! The page cache of the layer, where FUSE by itself would differ from ext4.

use super::power::{cut, shell};
use super::{Host, LIMIT, STEP};
use raftq_common::clock::wait_for;
use raftq_common::host_fault::{DiskPlan, FileSystem};
use serde_json::json;

/// A node with the descriptor `f` of the synced file `log`, which has so many bytes of `o`.
fn with_log(bytes: usize) -> Host {
    let mut host = Host::with_layer();
    host.node.ask(&format!("append('log', b'o' * {bytes}), (f := os.open('log', os.O_RDWR))"));
    host
}

#[test]
fn each_open_descriptor_gets_the_error_of_a_sync_once() {
    let mut host = with_log(4096);
    host.node.ask("os.pwrite(f, b'n', 0), (other := os.open('log', 0))");
    host.begin("{ disk: { error: { of: sync, times: 1 } } }");
    let synced = ["other", "os.open('log', 0)", "f", "f", "other"]
        .map(|it| host.node.ask(&format!("os.fsync({it}) or 'ok'")));
    assert_eq!(synced, ["EIO", "ok", "EIO", "ok", "ok"]);
    host.restart(Some("power_failure"));
    assert_eq!(host.node.ask("read('log')[:1].decode()"), "o");
}

#[test]
fn the_data_of_a_failed_sync_is_read_until_it_leaves_the_cache() {
    for written in [1, 4096] {
        let mut host = with_log(100);
        host.begin("{ disk: { error: sync } }");
        assert_eq!(
            host.node.ask(&format!("os.pwrite(f, b'n' * {written}, 0), os.fsync(f)")),
            "EIO"
        );
        host.restart(None);
        assert_eq!(host.node.ask("read('log')[:1].decode()"), "n");
        assert_eq!(host.node.ask("read_from_disk('log')[:1].decode()"), "o");
    }
}

#[test]
fn a_failed_sync_of_a_file_without_a_name_is_the_same_during_a_delay() {
    let mut host = with_log(1);
    host.begin("{ disk: { error: sync } }");
    host.begin_as("delay", "{ disk: { slow: 1ms } }");
    assert_eq!(host.node.ask("os.unlink('log'), os.pwrite(f, b'n', 0), os.fsync(f)"), "EIO");
    let evicted = "os.posix_fadvise(f, 0, 0, os.POSIX_FADV_DONTNEED) or os.pread(f, 1, 0).decode()";
    assert_eq!(host.node.ask(evicted), "o");
}

#[test]
fn a_helper_that_is_killed_while_it_waits_for_a_page_ends() {
    let mut host = with_log(8192);
    host.node.ask("os.posix_fadvise(f, 0, 0, os.POSIX_FADV_DONTNEED), os.pwrite(f, b'n', 0)");
    host.begin_as("hold", "{ disk: { hold: { before: read } } }");
    // This locks the changed page, which the failed sync has to bring into the cache.
    host.node.ask("os.posix_fadvise(f, 0, 0, os.POSIX_FADV_DONTNEED)");
    host.node.ask("os.posix_fadvise(f, 0, 8192, os.POSIX_FADV_WILLNEED)");
    assert_eq!(host.helper.receive(), json!({ "Held": "hold" }));
    host.begin("{ disk: { error: sync } }");
    assert_eq!(host.node.ask("os.fsync(f)"), "EIO");
    host.helper.0.kill().expect("it runs");
    let ended = || host.helper.0.try_wait().expect("a child");
    wait_for("all threads of the helper to end", LIMIT, STEP, ended).expect("they end");
}

#[test]
fn a_fault_of_writes_fails_the_sync_of_a_mapped_file_and_leaves_its_memory() {
    for change in ["m.write(b'n')", "os.pwrite(f, b'n', 0)"] {
        let mut host = with_log(4096);
        host.node.ask("(m := mmap.mmap(f, 0))[0]");
        host.begin("{ disk: { error: write } }");
        assert_eq!(host.node.ask(&format!("{change}, len(read('log'))")), json!([1, 4096]));
        assert_eq!(host.node.ask("m.flush()"), "EIO", "{change}");
        assert_eq!(host.node.ask("m[:1].decode()"), "n", "{change}");
        assert_eq!(host.end(), "operations affected: 1");
    }
}

#[test]
fn a_mapped_change_does_not_survive_on_a_disk_that_fails_all_writes() {
    for change in ["m.write(b'n')", "os.pwrite(f, b'n', 0)"] {
        let mut host = with_log(4096);
        host.begin_as("error", "{ disk: { error: write } }");
        host.node.ask(&format!("(m := mmap.mmap(f, 0))[0], {change}"));
        let remark = cut(&mut host, "{ power_failure: { torn: true } }");
        assert!(remark.contains("0 of 0 unsynced sectors"), "{change}: {remark}");
    }
}

#[test]
fn a_sync_of_a_range_saves_no_distant_page() {
    for sync in [
        "os.pwrite(os.open('log', os.O_RDWR | os.O_DSYNC), b'n', 0)",
        "(m := mmap.mmap(f, 0)).write(b'n'), m.flush(0, 4096)",
        "os.pwrite(f, b'n', 0), mmap.mmap(f, 0).flush(0, 4096)",
    ] {
        let mut host = with_log(8 << 20);
        host.node.ask(&format!("os.pwrite(f, b'n', 6 << 20), {sync}"));
        host.restart(Some("power_failure"));
        assert_eq!(host.node.ask("read('log')[::6 << 20].decode()"), "no", "{sync}");
    }
}

#[test]
fn a_hold_meets_a_write_across_pages_as_a_whole() {
    for call in ["os.pwrite(f, b'n' * 200, 4000)", "os.pwritev(f, [b'n' * 100] * 2, 4000)"] {
        let mut host = with_log(4000);
        host.begin("{ disk: { hold: { after: write } } }");
        host.node.send(call);
        assert_eq!(host.helper.receive(), json!({ "Held": "it" }));
        host.restart(None);
        assert_eq!(host.node.ask("len(read('log'))"), 4200, "{call}");
    }
}

#[test]
fn a_read_fault_meets_the_cached_files_of_a_node_that_starts_during_it() {
    let mut host = with_log(4096);
    host.begin("{ disk: { error: read } }");
    assert_eq!(host.node.ask("len(read('log'))"), 4096);
    host.restart(None);
    assert_eq!(host.node.ask("len(read('log'))"), "EIO");
}

#[test]
fn damage_shows_at_the_next_open_and_saves_nothing() {
    let mut host = with_log(8192);
    host.node.ask("read('log') and append('log', b'n' * 4096, False)");
    host.begin("{ disk: { damage: { how: overwrite, count: 30 } } }");
    assert_eq!(host.node.ask("read('log').count(b'o' * 4096)"), 0);
    host.restart(Some("power_failure"));
    assert_eq!(host.node.ask("len(it := read('log')), it.count(b'o' * 4096)"), json!([8192, 0]));
}

#[test]
fn a_fault_with_a_chance_meets_that_share_of_the_operations() {
    let mut host = with_log(1);
    host.begin("{ disk: { error: { of: write, chance: 25% } } }");
    let failed = host.node.number("sum(libc.write(f, b'n', 1) < 0 for _ in range(400))");
    assert!((70.0..130.0).contains(&failed), "{failed}");
    assert_eq!(host.end(), format!("operations affected: {failed}"));
}

#[test]
fn only_a_default_ext4_writes_a_file_that_replaces_another() {
    for (kind, kept) in [(FileSystem::Ext4Defaults, "new new1"), (FileSystem::Ext4, "1")] {
        let mut host = Host::new(Some(DiskPlan { kind, layer: true, sync_after_start: false }));
        shell(&mut host, "echo old >a; echo old >b; echo >c; sync a b; echo new >t; mv t a");
        host.node.ask("(f := open('b', 'w')).write('new'), f.close()");
        // The end of the node is no `close` for this.
        host.node.ask("os.write(g := os.open('c', 2 | os.O_TRUNC), b'1'), os.fsync(g)");
        host.node.ask("os.pwrite(g, b'2', 0)");
        shell(&mut host, "echo >other; sync other");
        host.restart(Some("power_failure"));
        assert_eq!(shell(&mut host, "cat a b c"), kept);
    }
}

#[test]
fn a_commit_of_the_journal_saves_the_size_of_a_failed_sync_without_its_data() {
    for (commits, kept) in [(false, "o"), (true, "o\0")] {
        let plan =
            DiskPlan { kind: FileSystem::Ext4Defaults, layer: true, sync_after_start: false };
        let mut host = Host::new(Some(plan));
        host.node.ask("append('log', b'o')");
        host.begin_as("error", "{ disk: { error: sync } }");
        assert_eq!(host.node.ask("append('log', b'n')"), "EIO");
        host.restart(Some(&format!("{{ power_failure: {{ journal_commit: {commits} }} }}")));
        assert_eq!(host.node.ask("read('log').decode()"), kept);
    }
}

#[test]
fn a_power_failure_names_an_earlier_sync_of_the_host() {
    let mut host = with_log(1);
    // That is what the layer notices of `sync`.
    shell(&mut host, "echo >>log; sync $(findmnt -no SOURCE -t fuseblk --mountpoint $PWD)");
    let remark = cut(&mut host, "power_failure");
    assert!(remark.contains("a `sync` on this host had saved"), "{remark}");
}
