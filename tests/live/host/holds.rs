//! One file operation is held, before or after it takes effect.

use super::Host;
use serde_json::json;

const FILES: &str = "{name: read(name).decode() for name in os.listdir()}";

/// A node with the synced file `a`, which has sent `call` into this hold.
fn held(hold: &str, call: &str) -> Host {
    let mut host = Host::with_layer();
    host.node.ask("(fd := os.open('a', os.O_RDWR | os.O_CREAT), os.write(fd, b'1'), os.fsync(fd))");
    host.begin(&format!("{{ disk: {{ hold: {{ {hold} }} }} }}"));
    host.node.send(call);
    assert_eq!(host.helper.receive(), json!({ "Held": "it" }));
    host
}

#[test]
fn a_node_ends_exactly_before_or_after_each_kind_of_operation() {
    for (operation, call, changed) in [
        ("create", "append('b', b'2')", json!({ "a": "1", "b": "" })),
        ("write", "os.write(fd, b'2')", json!({ "a": "12" })),
        ("sync", "os.write(fd, b'2'), os.fsync(fd)", json!({ "a": "12" })),
        ("rename", "os.rename('a', 'b')", json!({ "b": "1" })),
        ("remove", "os.unlink('a')", json!({})),
        ("truncate", "os.ftruncate(fd, 0)", json!({ "a": "" })),
    ] {
        for (side, files) in [("before", json!({ "a": "1" })), ("after", changed)] {
            let hold = format!("{side}: {operation}");
            let mut host = held(&hold, &format!("({call}, append('later', b'3'))"));
            host.restart((operation == "sync").then_some("power_failure"));
            assert_eq!(host.node.ask(FILES), files, "{hold}");
        }
    }
}

#[test]
fn other_threads_go_on_and_the_held_one_follows_when_the_rule_ends() {
    let thread = "(t := __import__('threading').Thread(target=lambda: \
                  [os.write(fd, b'2') for _ in range(3)])).start()";
    let mut host = held("before: write, files: a, count: 2", thread);
    host.node.receive();
    assert_eq!(host.node.ask("(append('b', b'3'), t.is_alive())[1]"), true);
    assert_eq!(host.end(), "it held the last of: write a (2x)");
    host.node.ask("t.join()");
    assert_eq!(host.node.ask(FILES), json!({ "a": "1222", "b": "3" }));
}

#[test]
fn a_kill_loses_no_mapped_page_that_is_held() {
    let call = "(m := __import__('mmap').mmap(fd, 1), m.write(b'2'), m.flush())";
    let mut host = held("before: write", call);
    host.restart(None);
    assert_eq!(host.node.ask(FILES), json!({ "a": "2" }));
}
