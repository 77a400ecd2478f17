//! The `StatefulSet` of `examples/kubernetes` on two nodes. The test is the laptop: it has
//! kubectl's credentials, and no route to a pod. A lab takes long to start, so each test checks
//! several things.

use super::{Lab, RAFTQ, Scratch, endless, sh, switch, until};
use serde_json::json;
use std::fs;

fn up() -> Lab {
    sh("kubectl apply -f tests/labs/volumes.yml -f examples/kubernetes/etcd.yml");
    sh("kubectl wait --for=create pod/etcd-1; kubectl wait --for=condition=PodScheduled \
         pod/etcd-1");
    sh("kubectl taint node node2 node-role.kubernetes.io/control-plane:NoSchedule");
    let said =
        sh(&format!("{RAFTQ} fleet up --kubernetes --server-image localhost/nats:example 2>&1"));
    assert!(said.contains("2 agents"), "{said}");
    sh("kubectl taint node node2 node-role.kubernetes.io/control-plane-");
    sh("kubectl rollout status statefulset/etcd --timeout=120s");
    let lab = Lab {
        nodes: ["etcd-0", "etcd-1", "etcd-2"],
        cluster: "{ statefulset: etcd, port: 2380 }",
        options: "--selector app=etcd",
        fleet: "--fleet kubernetes",
        inside: "$LAB/node1",
        address: "kubectl get pod NODE -o 'jsonpath={.status.podIP}'",
        log: "kubectl logs NODE 2>&1 || true",
        recreate: RECREATE,
        returned: "has the address",
        directory: Scratch::new("rqlab").expect("a directory"),
    };
    lab.await_health();
    lab
}

const RECREATE: &str = "kubectl delete pod NODE --grace-period=1
    kubectl wait --for=create pod/NODE
    kubectl wait --for=condition=Ready pod/NODE --timeout=120s";

/// The two pods of node1 get each other's addresses, by way of a third one.
fn swap(lab: &Lab) {
    let [first, last] = ["etcd-0", "etcd-2"].map(|pod| lab.address(pod));
    Lab::ask(RECREATE, "etcd-0");
    for (pod, address) in [("etcd-2", first), ("etcd-0", last)] {
        // The plug-in gives out the next free address after this one.
        let before = address.parse::<std::net::Ipv4Addr>().expect("an address").to_bits() - 1;
        let before = std::net::Ipv4Addr::from_bits(before);
        let file = "/var/lib/cni/networks/lab/last_reserved_ip.0";
        sh(&format!("printf {before} | $LAB/node1 tee {file}"));
        Lab::ask(RECREATE, pod);
    }
}

/// What the kernel says about a pod's process while a limit acts, and afterwards.
fn limits_act(lab: &Lab) {
    let process = Lab::process("etcd-1").expect("it runs");
    let of_group = |controller: &str, file: &str| {
        let groups = fs::read_to_string(process.join("cgroup")).expect("its cgroups");
        let mut all = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let (name, path) = all.find(|it| it.0.split(',').any(|it| it == controller)).expect("v1");
        fs::read_to_string(format!("/sys/fs/cgroup/{name}{path}/{file}")).unwrap_or_default()
    };
    let files = || fs::read_to_string(process.join("limits")).expect("its limits");
    let state = || {
        [of_group("cpu", "cpu.cfs_quota_us"), of_group("memory", "memory.limit_in_bytes"), files()]
    };
    let before = state();
    let raftq = lab.attach(
        "{ name: r0, node: etcd-1, do: { cpu: 20% }, at: switch },
         { name: r1, node: etcd-1, do: { memory: 500MB }, at: switch },
         { name: r2, node: etcd-1, do: { files: 500 }, at: switch }",
    );
    for (i, unlimited) in before.iter().enumerate() {
        switch(&format!("on r{i}"));
        until("the limit", || state()[i] != *unlimited);
        switch(&format!("off r{i}"));
        until("the end of the limit", || state() == before);
    }
    let (code, result, said) = raftq.interrupt();
    assert_eq!(code, 0, "{said}\n{result:#}");
}

/// What raftq prints when it fails with this exit code.
fn refusal(words: &str, code: u8) -> String {
    let said = sh(&format!("{RAFTQ} {words} 2>&1 || echo \"exit code $?\""));
    assert!(said.ends_with(&format!("exit code {code}")), "{said}");
    said
}

/// The commands that raftq writes or suggests work on the laptop.
fn suggestions_work(lab: &Lab) {
    let file = lab.directory.path().join("new.yaml").display().to_string();
    sh(&format!("{RAFTQ} new rules {file} --statefulset etcd"));
    let text = fs::read_to_string(&file).expect("it is written");
    let command = text.lines().find_map(|it| it.split_once("sudo raftq ")?.1.split("  ").next());
    let said = sh(&format!("{RAFTQ} {} --dry-run", command.expect("its first lines have one")));
    assert!(text.contains("[leader, rest]") && said.contains(": leader, healthy"), "{said}");

    let cut = "cut etcd-0 --for 1s --statefulset etcd --fleet kubernetes --probe";
    let said = refusal(&format!("{cut} http://etcd.default.svc.cluster.local:2379/version"), 5);
    let forward = said.lines().find(|it| it.trim().starts_with("kubectl")).expect(&said);
    let url = "http://127.0.0.1:18080/version";
    sh(&format!(
        "{forward} >/dev/null 2>&1 & trap \"kill $!\" EXIT
         curl -sf --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused {url}
         {RAFTQ} {cut} {url}"
    ));
}

/// A kubectl that lists the pods, and then fails to read one.
fn unread_pods_need_a_flag(lab: &Lab) {
    let script = format!(
        "#!/bin/sh\ncase \"$*\" in */pods/etcd-1) exit 1 ;; esac\nexec {} \"$@\"\n",
        sh("command -v kubectl")
    );
    let (kubectl, directory) = (lab.file("kubectl", &script), lab.directory.path().display());
    let cut = format!(
        "chmod +x {kubectl}
         PATH={directory}:$PATH {RAFTQ} cut --statefulset etcd --fleet kubernetes --dry-run"
    );
    let said = sh(&format!("{cut} 2>&1 || echo \"exit code $?\""));
    assert!(said.contains("cannot read default/etcd-1") && said.ends_with("code 4"), "{said}");
    sh(&format!("{cut} --disposable"));
}

/// One pod gets a liveness probe and a hook that seems to leave, and then it is scaled away.
fn dangers_are_named(lab: &Lab) {
    let hook = ["sh", "-c", "echo etcdctl member remove"];
    let container = json!({
        "name": "etcd",
        "livenessProbe": {
            "httpGet": { "path": "/health", "port": 2379 },
            "initialDelaySeconds": 10,
            "periodSeconds": 1,
            "failureThreshold": 2,
        },
        "lifecycle": { "preStop": { "exec": { "command": hook } } },
    });
    let template = json!({ "spec": { "containers": [container] } });
    let only_last = json!({ "rollingUpdate": { "partition": 2 } });
    let patch = json!({ "spec": { "template": template, "updateStrategy": only_last } });
    sh(&format!(
        "kubectl patch statefulset etcd -p '{patch}'
         kubectl rollout status statefulset/etcd --timeout=120s"
    ));
    lab.await_health();
    let said = refusal("cut etcd-2 --statefulset etcd --fleet kubernetes", 4);
    assert!(said.contains("preStop") && said.contains("--disposable"), "{said}");
    let raftq = lab.attach("{ name: slow, do: { delay: 1ms } }");
    let cut = "{ name: cut, between: [etcd-2, rest], do: drop }";
    let rules = lab.file("cut.yaml", &format!("cluster: {}\nrules: [{cut}]", lab.cluster));
    let said = sh(&format!("{RAFTQ} rules load {rules} 2>&1 || true"));
    assert!(said.contains("preStop"), "{said}");
    // No node is cut off, and raftq sees packets of each.
    lab.await_health();
    let (code, result, said) = raftq.interrupt();
    assert_eq!(code, 0, "{said}\n{result:#}");

    let mut raftq = lab.start(&format!("--rules {rules} --disposable"));
    raftq.await_line("\"cut\" active");
    let count = "kubectl get pod etcd-2 -o 'jsonpath={.status.containerStatuses[0].restartCount}'";
    until("the restart", || sh(count) != "0");
    let (_, _, said) = raftq.interrupt();
    assert!(said.contains("default/etcd-2 was restarted"), "{said}");

    sh("kubectl scale statefulset etcd --replicas=2
         kubectl wait --for=delete pod/etcd-2 --timeout=120s");
    let said = refusal("cut --statefulset etcd --fleet kubernetes", 5);
    assert_eq!(said.matches("was not found").count(), 1, "{said}");
}

#[test]
fn a_laptop_is_led_to_commands_that_work_and_warned_of_the_kubelet() {
    let lab = up();
    suggestions_work(&lab);
    unread_pods_need_a_flag(&lab);
    dangers_are_named(&lab);
}

#[test]
fn pods_get_faults_by_name_wherever_they_return() {
    let lab = up();
    lab.cut_delay_pause_and_kill();
    limits_act(&lab);
    lab.recreate_during_cut();
    lab.cut_after_swap(swap);
    sh(&format!("{RAFTQ} fleet down --kubernetes"));
    let left = sh("kubectl get namespaces,clusterroles,clusterrolebindings -o name");
    assert!(!left.contains("raftq"), "{left}");
    lab.assert_clean();
}

#[test]
fn pods_are_judged_and_hunted_from_a_laptop_and_judged_by_a_job() {
    let lab = up();
    lab.judge();
    lab.hunt();

    let scenario = lab.file("scenario.yaml", &endless(lab.nodes));
    let job = |scenario: &str| {
        sh(&format!(
            "kubectl -n raftq create configmap scenario --from-file={scenario}
             kubectl apply -f examples/kubernetes/job.yml"
        ))
    };
    job(&scenario);
    until("the pause", || Lab::is_paused("etcd-1"));
    // SIGKILL for every process of raftq's containers, the agents' and the Job's.
    for node in ["node1", "node2"] {
        sh(&format!(
            "$LAB/{node} sh -c 'for id in $(ctr -n k8s.io containers ls | grep localhost/raftq | \
             cut -c-64); do ctr -n k8s.io tasks kill --all --signal KILL $id || true; done'"
        ));
    }
    until("a new agent to resume it", || !Lab::is_paused("etcd-1"));
    lab.await_health();
    sh("kubectl -n raftq delete job/raftq configmap/scenario");
    job("examples/compose/scenario.yaml");
    let ended = "kubectl -n raftq get job raftq -o 'jsonpath={.status.conditions[*].type}'";
    until("the end of the Job", || ["Complete", "Failed"].iter().any(|it| sh(ended).contains(it)));
    let log = sh("kubectl -n raftq logs job/raftq");
    assert!(sh(ended).contains("Complete") && log.contains("\nholds: "), "{log}");
    lab.assert_clean();
}
