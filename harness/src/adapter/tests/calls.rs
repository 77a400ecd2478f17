//! Commands and drivers: what their responses mean, and what happens when they misbehave.

use super::*;
use crate::owner::{Scratch, runs};

fn call(adapter: &str, request: &Request, limit: Duration) -> Result<Response, Failure> {
    session(&read(adapter, &[]).expect("an adapter"), 1).call(request, limit)
}

/// An operation `write` that runs a shell script, with the meanings of its exit codes.
fn command(script: &str) -> String {
    let script = script.replace('\'', "''");
    format!(
        "  write:\n    promise: linearizable\n    command: [sh, -c, '{script}', sh, \
         '{{{{ value }}}}']\n    stdin: 'in {{{{ key }}}}'\n    answers:\n      \
         - {{ when: exit == 0 and body.ok, is: done }}\n      \
         - {{ when: exit == 1, is: refused }}\n      \
         - {{ when: '\"never\" in stderr', is: not done }}\n"
    )
}

fn run(script: &str) -> Result<Response, Failure> {
    call(&own(&command(script)), &write(), LIMIT)
}

#[test]
fn a_command_is_judged_by_its_exit_and_what_it_printed() {
    assert_eq!(run(r#"[ "$(cat)-$1" = "in k-v" ] && echo "{\"ok\": true}""#), Ok(Response::Done));
    assert_eq!(run("exit 1"), Ok(Response::Refused));
    assert!(is_not_done(&run("echo never >&2; exit 4")));
    for script in ["echo {}", "exit 7", "kill -9 $$", "yes | head -c 17000000"] {
        let found = run(script);
        assert!(is_unknown(&found), "{script}: {found:?}");
    }
    let missing = own(&command("")).replace("[sh,", "[no-such-program,");
    let found = call(&missing, &write(), LIMIT);
    assert!(is_not_done(&found), "{found:?}");
}

#[test]
fn a_command_that_takes_too_long_is_ended_with_what_it_started_and_is_unknown() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let pids = scratch.path().join("pids");
    let script = format!("sleep 60 & echo $! $$ > {}; wait", pids.display());
    let found = call(&own(&command(&script)), &write(), Duration::from_millis(500));
    assert!(is_unknown(&found), "{found:?}");
    let text = std::fs::read_to_string(pids).expect("it ran");
    for pid in text.split_whitespace() {
        let pid: u32 = pid.parse().expect("a number");
        let gone = crate::clock::wait_for("its end", LIMIT, Duration::from_millis(5), || {
            (!runs(pid)).then_some(())
        });
        assert!(gone.is_ok(), "{pid} runs on");
    }
}

/// A driver in Python. The test provides the body of `answer(line)`, which may use `say` and `sys`.
fn driver(scratch: &Scratch, answer: &str) -> String {
    let path = scratch.path().join("driver.py");
    let text = format!(
        "import json, sys, time, os\n\
         def say(line):\n    text = line if isinstance(line, str) else json.dumps(line)\n    \
         print(text, flush=True)\n\
         hello = json.loads(sys.stdin.readline())\n\
         assert hello['node']['name'] == 'n1' and hello['options'] == {{'a': 1}}\n\
         def answer(line):\n{answer}\n\
         say({{'ready': True}})\n\
         for text in sys.stdin:\n    answer(json.loads(text))\n"
    );
    std::fs::write(&path, text).expect("a driver");
    let top = format!(
        "driver: {{ program: python3, args: ['{}'], options: {{ a: 1 }} }}\n",
        path.display()
    );
    let by = |name: &str| format!("  {name}: {{ promise: linearizable, driver: {name} }}\n");
    top + &own(&["write", "read", "list", "cas"].map(by).concat())
}

fn read_key() -> Request {
    Request::Read { key: "k".into() }
}

#[test]
#[ignore = "needs python3; make test runs it"]
fn a_driver_says_what_its_answers_are_worth() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let adapter = driver(
        &scratch,
        "    id, op = line['id'], line['op']\n    assert line['limit_ms'] > 0\n    \
         if op == 'read': say({'id': id, 'value': 'it' if line['key'] == 'k' else None})\n    \
         elif op == 'list': say({'id': id, 'listing': [{'key': 'b', 'value': '2'}, \
         {'key': 'a', 'value': '1'}]})\n    \
         elif op == 'cas': say({'id': id, 'is': 'not done', 'why': 'a reason'})\n    \
         else: say({'id': id, 'is': line['value']})\n",
    );
    let adapter = read(&adapter, &[]).expect("an adapter");
    let mut session = session(&adapter, 1);
    let mut ask = |request: Request| session.call(&request, LIMIT);
    assert_eq!(ask(read_key()), Ok(Response::Value(Some("it".into()))));
    assert_eq!(ask(Request::Read { key: "x".into() }), Ok(Response::Value(None)));
    let pairs = vec![("a".into(), "1".into()), ("b".into(), "2".into())];
    assert_eq!(ask(Request::List { prefix: String::new() }), Ok(Response::Listing(pairs)));
    let cas = Request::Cas { key: "k".into(), from: "1".into(), to: "2".into() };
    assert_eq!(ask(cas), Err(Failure::NotDone("a reason".into())));
    let mut write = |value: &str| ask(Request::Write { key: "k".into(), value: value.into() });
    assert_eq!(write("done"), Ok(Response::Done));
    assert_eq!(write("refused"), Ok(Response::Refused));
    for value in ["unknown", "nonsense"] {
        assert!(is_unknown(&write(value)), "{value}");
    }
}

#[test]
#[ignore = "needs python3; make test runs it"]
fn a_late_answer_is_not_taken_for_the_next_calls() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    // The first response arrives only during the second call, before that request's own response.
    let adapter = driver(
        &scratch,
        "    if line['id'] == 2: say({'id': 1, 'value': 'late'})\n    \
         if line['id'] > 1: say({'id': line['id'], 'value': str(line['id'])})\n",
    );
    // Shared, so that the same process continues after a request that timed out.
    let adapter = adapter.replace("options:", "shared: true, options:");
    let adapter = read(&adapter, &[]).expect("an adapter");
    let mut session = session(&adapter, 1);
    // Retried until the driver is ready within the time limit, however slow the machine is.
    while is_not_done(&session.call(&read_key(), Duration::from_millis(300))) {}
    let second = session.call(&read_key(), LIMIT);
    assert_eq!(second, Ok(Response::Value(Some("2".into()))));
}

#[test]
#[ignore = "needs python3; make test runs it"]
fn a_driver_that_misbehaves_leaves_its_call_unknown_and_the_next_one_gets_another() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    for wrong in [
        "sys.exit(3)",
        "say('garbage')",
        "say('[1]')",
        "say({'is': 'done'})",
        "say({'id': 99, 'is': 'done'})",
        "os.close(1); time.sleep(60)",
    ] {
        let mark = scratch.path().join("mark");
        let _ = std::fs::remove_file(&mark);
        let adapter = driver(
            &scratch,
            &format!(
                "    if not os.path.exists('{mark}'):\n        \
                 open('{mark}', 'w').close()\n        \
                 {wrong}\n    \
                 else: say({{'id': line['id'], 'is': 'done'}})\n",
                mark = mark.display()
            ),
        );
        let adapter = read(&adapter, &[]).expect("an adapter");
        let mut session = session(&adapter, 1);
        let first = session.call(&write(), LIMIT);
        assert!(is_unknown(&first), "{wrong}: {first:?}");
        assert_eq!(session.call(&write(), LIMIT), Ok(Response::Done), "{wrong}");
    }
}

#[test]
#[ignore = "needs python3; make test runs it"]
fn a_driver_that_is_not_ready_has_done_nothing() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let file = driver(&scratch, "    pass");
    let path = scratch.path().join("driver.py");
    for text in ["print('{\"ready\": false, \"why\": \"refused\"}')", "", "print('hello')"] {
        std::fs::write(&path, text).expect("a driver");
        let found = call(&file, &write(), LIMIT);
        assert!(is_not_done(&found), "{text}: {found:?}");
    }
    let missing = file.replace("program: python3", "program: no-such-program");
    assert!(is_not_done(&call(&missing, &write(), LIMIT)));
}

#[test]
#[ignore = "needs python3; make test runs it"]
fn a_driver_is_handed_on_to_the_next_session_and_ends_with_the_adapter() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let file = driver(&scratch, "    say({'id': line['id'], 'value': str(os.getpid())})");
    let adapter = read(&file, &[]).expect("an adapter");
    let pid = |session: &mut Box<dyn Session>| match session.call(&read_key(), LIMIT) {
        Ok(Response::Value(Some(pid))) => pid.parse::<u32>().expect("a number"),
        other => panic!("no pid: {other:?}"),
    };
    let mut one = session(&adapter, 1);
    let first = pid(&mut one);
    let mut beside = session(&adapter, 1);
    assert_ne!(pid(&mut beside), first, "two sessions have two drivers");
    drop(one);
    let mut next = session(&adapter, 1);
    assert_eq!(pid(&mut next), first, "the next one gets the one that is free");
    drop((beside, next, adapter));
    assert!(!runs(first), "it outlived the adapter");
}

#[test]
#[ignore = "needs python3; make test runs it"]
fn a_driver_that_starts_slower_than_calls_last_is_ready_in_the_end() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let file = driver(&scratch, "    say({'id': line['id'], 'is': 'done'})");
    let path = scratch.path().join("driver.py");
    let text = std::fs::read_to_string(&path).expect("a driver");
    std::fs::write(&path, text.replace("hello =", "time.sleep(0.4)\nhello =")).expect("a driver");
    let adapter = read(&file, &[]).expect("an adapter");
    let ready = crate::clock::wait_for("an answer", LIMIT, Duration::from_millis(1), || {
        // A failed session is dropped, as clients do.
        let answer = session(&adapter, 1).call(&write(), Duration::from_millis(100));
        (answer == Ok(Response::Done)).then_some(())
    });
    assert!(ready.is_ok(), "every session started again");
}

/// Opening a pipe for writing blocks until it has a reader, and so does the start of n1's driver.
#[test]
#[ignore = "needs python3; make test runs it"]
fn a_driver_that_takes_long_to_start_keeps_only_its_own_node_waiting() {
    let scratch = Scratch::new("rqunit").expect("a directory");
    let logs = Scratch::new("rqunit").expect("a directory");
    let file = driver(&scratch, "    say({'id': line['id'], 'is': 'done'})");
    let path = scratch.path().join("driver.py");
    let text = std::fs::read_to_string(&path).expect("a driver");
    std::fs::write(&path, text.replace("== 'n1'", "!= ''")).expect("a driver");
    let adapter = read(&file, &[]).expect("an adapter").with_logs(logs.path());
    let pipe = logs.path().join("driver-n1.log");
    nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).expect("a pipe");
    let write_to = |i: usize| {
        let place = |i: usize| NodePlace {
            name: format!("n{i}"),
            address: Ipv4Addr::LOCALHOST.into(),
            ports: BTreeMap::from([("peer".into(), 1), ("client".into(), 2)]),
            data: PathBuf::new(),
            netns: None,
            url: None,
        };
        let mut session = adapter.session(&[place(i)], 0).expect("a session");
        session.call(&write(), LIMIT)
    };
    std::thread::scope(|scope| {
        let waits = scope.spawn(|| write_to(1));
        let (sender, answered) = crossbeam_channel::bounded(1);
        scope.spawn(move || sender.send((2..6).map(write_to).collect::<Vec<_>>()));
        let others = answered.recv_timeout(LIMIT);
        let waited = !waits.is_finished();
        // Opening the pipe lets the driver continue.
        let _reader = std::fs::File::open(&pipe).expect("the pipe");
        assert_eq!(waits.join().expect("no panic"), Ok(Response::Done));
        assert_eq!(others, Ok(vec![Ok(Response::Done); 4]));
        assert!(waited, "its start did not wait for the pipe");
    });
}
