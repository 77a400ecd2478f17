//! The Compose project of `examples/compose`.

mod credentials;

use super::{Lab, RAFTQ, ROOT, Scratch, endless, sh, until};

fn up() -> Lab {
    up_by("docker compose up --detach")
}

fn up_by(command: &str) -> Lab {
    sh(&format!("cd examples/compose; {command}"));
    let lab = Lab {
        nodes: ["etcd1", "etcd2", "etcd3"],
        cluster: "{ compose: compose, port: 2380 }",
        options: "--compose compose",
        fleet: "",
        inside: "",
        address: "docker inspect -f '{{.NetworkSettings.Networks.compose_default.IPAddress}}' \
                  compose-NODE-1",
        log: "docker logs compose-NODE-1 2>&1",
        // Another container takes its address.
        recreate: "cd examples/compose; docker rm --force compose-NODE-1
                   docker run -d --net compose_default --entrypoint sleep localhost/etcd:example 1d
                   docker compose up --detach NODE",
        returned: "has started again",
        directory: Scratch::new("rqlab").expect("a directory"),
    };
    lab.await_health();
    lab
}

#[test]
fn the_first_cut_needs_no_file_and_every_kind_of_name_finds_the_nodes() {
    let lab = up();
    let term = || lab.call(&lab.address("etcd1"), super::STATUS).expect("it")["raftTerm"].clone();
    let before = term();
    sh(&format!("cd examples/compose; {RAFTQ} cut --for 5s"));
    lab.await_health();
    assert_ne!(term(), before);

    let directory = lab.directory.path().display();
    let written = sh(&format!("cd {directory}; {RAFTQ} new rules; {RAFTQ} doctor --rules *.yaml"));
    assert!(written.contains("etcd3 in container compose-etcd3-1"), "{written}");
    for node in [
        "etcdN:2380",
        "{ service: etcdN, at: 2380 }",
        "{ container: compose-etcdN-1, at: 2380 }",
        "{ container: etcdN, at: 2380 }",
    ] {
        let nodes = ["1", "2", "3"].map(|n| format!("n{n}: {}", node.replace('N', n))).join(", ");
        let rules = "rules: [{ between: [n3, rest], do: { delay: 1ms }, for: 1s }]";
        let file = lab.file("named.yaml", &format!("cluster: {{ nodes: {{ {nodes} }} }}\n{rules}"));
        let (code, _, said) = lab.start(&format!("--rules {file} --verbose")).end();
        assert!(code == 0 && said.contains("n3 in container compose-etcd3-1"), "{node}\n{said}");
    }
    // The members advertise names that only containers can resolve.
    let url = format!("http://{}:2379", lab.address("etcd1"));
    let said = sh(&format!("{RAFTQ} cut etcd2 --for 1s --adapter etcd --attach {url} 2>&1"));
    assert!(said.contains(&format!("etcd2 at {}:2380", lab.address("etcd2"))), "{said}");
}

#[test]
fn services_get_faults_by_name_at_whatever_address_they_return() {
    let lab = up();
    lab.cut_delay_pause_and_kill();
    // Docker gives out the lowest free address.
    lab.cut_after_swap(|lab| {
        let mut order = ["etcd1", "etcd3"];
        order.sort_by_key(|node| lab.address(node));
        let [low, high] = order.map(|node| format!("compose-{node}-1"));
        sh(&format!("docker kill {low} {high}; docker start {high}; docker start {low}"));
    });
    lab.await_health();
    lab.recreate_during_cut();
}

#[test]
fn a_running_project_is_judged_and_hunted() {
    let lab = up();
    lab.judge();
    lab.hunt();
}

#[test]
fn nothing_is_left_after_raftqs_container_was_killed_and_started_again() {
    let lab = up();
    sh("$LABS/image.sh raftq | docker load");
    let scenario = lab.file("endless.yaml", &endless(lab.nodes));
    let manual = std::fs::read_to_string(format!("{ROOT}/docs/containers.md")).expect("the page");
    let command = manual.split_once("docker run --rm").and_then(|it| it.1.split_once(" doctor"));
    let command = command.expect("the documented command").0;
    let words = "run /scenario.yaml --compose compose --allow-process-faults";
    sh(&format!("docker run -d --name raftq -v {scenario}:/scenario.yaml {command} {words}"));
    until("the pause", || Lab::is_paused("etcd2"));
    // After `docker kill`, the guardian may have the time to undo everything.
    sh("all=$(docker top raftq -o pid | tail -n +2); kill -STOP $all; kill -KILL $all
        docker wait raftq");
    let rules = format!("nsenter --net={}/ns/net iptables-save", process("etcd1"));
    assert!(Lab::is_paused("etcd2") && sh(&rules).contains("RAFTQ"), "nothing to remove");
    let short = "cluster: { adapter: etcd }\nload: [{ workload: register }]\nsteps: [{ for: 1s }]";
    lab.file("endless.yaml", short);
    sh("docker start --attach raftq");
    lab.assert_clean();
}

#[test]
fn ctrl_c_while_settling_restarts_no_container_and_no_other_project_is_taken() {
    let lab = up();
    let before = lab.nodes.map(process);
    let text = "cluster: { adapter: etcd }\nload: [{ workload: register, rate: 20 }]\n\
                rules: [{ do: { delay: 1ms }, for: 1s }]\nsettle: 10m";
    let (scenario, out) = (lab.file("harmless.yaml", text), lab.directory.path().display());
    let said = sh(&format!(
        "cd examples/compose; {RAFTQ} run {scenario} --compose . -v --out {out}/run 2>{out}/log &
         until grep -qs healed {out}/log; do kill -0 $!; sleep 0.1; done
         kill -INT $!; wait $! || cat {out}/log"
    ));
    for words in ["in the Compose project compose", "while settling", "members at the end: etcd1"] {
        assert!(said.contains(words), "{said}");
    }
    assert_eq!(lab.nodes.map(process), before);
    lab.assert_clean();

    let service = "{ image: 'localhost/etcd:example', entrypoint: [sleep, 1d] }";
    lab.file("compose.yml", &format!("{{ name: other, services: {{ idle: {service} }} }}"));
    let said = sh(&format!(
        "cd {out}; docker compose up --detach; cd run
         {RAFTQ} cut 2>&1 || {RAFTQ} cut --compose . --port 2380 2>&1 || true"
    ));
    assert!(said.contains("runs no cluster") && said.contains("listens at the port"), "{said}");
}

fn process(node: &str) -> String {
    Lab::process(node).expect("it runs").display().to_string()
}

#[test]
fn an_adapter_starts_its_nodes_from_an_image_whose_entry_script_drops_root() {
    let script = "#!/bin/sh\nexec busybox start-stop-daemon -S -n no -c 99:99 -x /bin/etcd -- $*";
    sh(&format!(
        "echo '{script}' | docker run -i --name base --entrypoint sh localhost/etcd:example \
         -c 'cat >/entry; busybox chmod 755 /entry; echo app:x:99:99::/: >/etc/passwd'
         docker commit --change 'ENTRYPOINT [\"/entry\"]' --change 'CMD []' \
         base localhost/etcd:user"
    ));
    let directory = Scratch::new("rqlab").expect("a directory");
    let adapter = std::fs::read_to_string(format!("{ROOT}/adapters/etcd/adapter.yaml"));
    let program = "program: '{{ tool(\"etcd/usr/bin/etcd\") }}'";
    let adapter = adapter.expect("etcd's").replacen(program, "image: localhost/etcd:user", 1);
    assert!(adapter.contains("image: "));
    std::fs::write(directory.path().join("adapter.yaml"), adapter).expect("a file");
    let said = sh(&format!(
        "cd {}; XDG_CACHE_HOME=$LAB {RAFTQ} run {ROOT}/examples/compose/scenario.yaml \
         --adapter ./adapter.yaml --verbose 2>&1",
        directory.path().display()
    ));
    assert!(said.contains("kill done") && said.contains("\nholds: "), "{said}");
}

/// What raftq says, with its exit code at the end.
fn said(lab: &Lab, words: &str) -> String {
    let directory = lab.directory.path().display();
    sh(&format!(
        "cd {directory}; set +e; {RAFTQ} {words} --allow-process-faults 2>&1; echo code $?"
    ))
}

/// The words that run a scenario with these rules in the project.
fn run(lab: &Lab, rules: &str) -> String {
    let head = "cluster: { adapter: etcd }\nload: { workload: set, rate: 20 }\nsettle: 200ms";
    let file = lab.file("kills.yaml", &format!("{head}\nrules: [{rules}]"));
    format!("run {file} --compose compose --verbose")
}

#[test]
fn data_in_memory_is_destroyed_only_if_it_is_disposable_and_etcd_is_not_blamed() {
    let lab = up_by(
        "sed 's/volumes: .data.:/tmpfs: [/' compose.yml | docker compose -p compose -f - up -d",
    );
    let before = lab.nodes.map(process);
    let kill = "{ node: any, do: kill, for: 1s }";
    let rules = lab.file("kill.yaml", &format!("cluster: {}\nrules: [{kill}]", lab.cluster));
    let attach = format!("--rules {rules}");
    for words in [&run(&lab, kill), &attach] {
        let said = said(&lab, words);
        assert!(said.contains("is in memory") && said.contains("--disposable"), "{said}");
        assert!(!said.contains("attached to") && !said.ends_with("code 0"), "{said}");
    }
    let hunted = said(&lab, "hunt etcd --compose compose --for 1s --verbose");
    assert!(hunted.contains("No node is ended") && hunted.contains("is in memory"), "{hunted}");
    assert!(hunted.contains("run 1,"), "{hunted}");
    let raftq = lab.attach("");
    assert!(sh(&format!("! {RAFTQ} rules load {rules} 2>&1")).contains("is in memory"));
    let _ = raftq.interrupt();
    assert_eq!(lab.nodes.map(process), before);
    let said = said(&lab, &(run(&lab, kill) + " --disposable"));
    assert!(said.contains("has destroyed the data of") && said.ends_with("code 2"), "{said}");
}

#[test]
fn a_majority_is_spared_and_a_removed_container_is_the_last_victim() {
    let lab = up();
    let before = lab.nodes.map(process);
    let text = said(&lab, &(run(&lab, "{ node: any, do: kill, for: 1s }") + " --only-minority"));
    let after = lab.nodes.map(process);
    assert!(after[0] != before[0] && after[1..] == before[1..], "{text}");

    sh("docker run -d --rm --name once --net compose_default --entrypoint busybox \
        localhost/etcd:example httpd -f -p 2380");
    until("its start", || sh("docker exec once busybox netstat -ltn").contains(":2380"));
    let rules = "cluster:
  nodes: { a: { container: once, at: 2380 }, b: { service: etcd2, at: 2380 } }
rules: [{ node: a, do: kill, for: 3s }, { node: b, do: kill, at: 3s, for: 1s }]";
    let words = format!("--rules {}", lab.file("once.yaml", rules));
    let text = said(&lab, &words);
    assert!(text.contains("(--rm)") && sh("docker ps").contains("once"), "{text}");
    let text = said(&lab, &(words + " --disposable"));
    assert!(text.contains("no further fault begins") && text.ends_with("code 2"), "{text}");
    assert_eq!(lab.nodes.map(process), after);
    assert!(sh(&format!("{RAFTQ} clean")).contains("nothing to clean"));
}
