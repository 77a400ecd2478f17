//! If `raftq doctor` reports that raftq can work, attaching works: for a user with exactly the
//! capabilities that it names, and for root of a user namespace.

use raftq_testkit::network::{Family, Net, RAFTQ, Shape};
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::PathBuf;
use std::process::{Command, Output};
use tempfile::TempDir;

const NOBODY: u32 = 65534;
const RULES: &str = "rules: [{ name: late, do: { delay: 1ms }, optional: true, for: 200ms }]\n";

/// Two nodes on a loopback, and a raftq that any user may run.
struct Lab {
    net: Net,
    directory: TempDir,
}

impl Lab {
    fn new() -> Self {
        let lab = Self {
            net: Net::new(Shape::Ports, 2),
            directory: tempfile::tempdir().expect("a directory"),
        };
        fs::copy(RAFTQ, lab.file("raftq")).expect("a copy");
        fs::write(lab.file("rules.yaml"), lab.net.cluster() + RULES).expect("a file");
        fs::create_dir(lab.file("run")).expect("a directory");
        chown(lab.file("run"), Some(NOBODY), Some(NOBODY)).expect("root may");
        for name in [".", "raftq", "rules.yaml"] {
            fs::set_permissions(lab.file(name), fs::Permissions::from_mode(0o755)).expect("chmod");
        }
        lab
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs raftq with this command before it, in the namespace of the nodes.
    fn run(&self, before: &[&str], args: &[&str]) -> Output {
        let mut command = Command::new(before[0]);
        command.args(&before[1..]).arg(self.file("raftq")).args(args);
        command.env("RAFTQ_RUN_DIR", self.file("run")).current_dir(self.directory.path());
        self.net.node(0).inside(|| command.output()).expect("entering").expect("it can be run")
    }

    /// Runs doctor, then attaches. Returns doctor's output, its verdict, and the output of the
    /// attach.
    fn both(&self, before: &[&str]) -> (String, bool, Output) {
        let doctor = self.run(before, &["doctor"]);
        let said = String::from_utf8_lossy(&doctor.stdout).into_owned();
        (said, doctor.status.success(), self.run(before, &["--rules", "rules.yaml"]))
    }
}

/// The capabilities that doctor names, one by one.
fn named(said: &str) -> Vec<String> {
    let words = said.split_whitespace().filter_map(|word| word.strip_prefix("CAP_"));
    words.map(|word| word.trim_end_matches(':').to_lowercase()).collect()
}

/// The arguments that run a command as an ordinary user with only these capabilities.
fn with(capabilities: &[String]) -> Vec<String> {
    let all: Vec<String> = capabilities.iter().map(|name| format!("+{name}")).collect();
    let all = all.join(",");
    let user = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"].map(str::to_owned);
    user.into_iter().chain([format!("--inh-caps={all}"), format!("--ambient-caps={all}")]).collect()
}

#[test]
fn a_user_with_the_capabilities_that_it_names_can_attach_and_with_one_less_it_says_so() {
    let lab = Lab::new();
    let _nodes = [0, 1].map(|i| lab.net.serve(i, "tcp", Family::V4));
    let all = named(&String::from_utf8_lossy(&lab.run(&["env"], &["doctor"]).stdout));
    assert!(all.len() >= 6, "{all:?}");
    let run = |capabilities: &[String]| {
        let words = with(capabilities);
        lab.both(&words.iter().map(String::as_str).collect::<Vec<_>>())
    };
    let (said, is_fit, attached) = run(&all);
    let log = String::from_utf8_lossy(&attached.stderr);
    assert!(is_fit && attached.status.success(), "{said}\n{log}");
    for missing in ["net_admin", "sys_admin", "sys_ptrace", "dac_read_search"] {
        let others: Vec<String> = all.iter().filter(|name| *name != missing).cloned().collect();
        let (said, is_fit, attached) = run(&others);
        let line = format!("MISSING  CAP_{}", missing.to_uppercase());
        assert!(!is_fit && said.contains(&line), "{missing}\n{said}");
        assert!(!attached.status.success(), "{missing} is named, and not needed");
    }
}

#[test]
fn root_of_a_user_namespace_can_attach_to_nodes_in_its_network() {
    let lab = Lab::new();
    let script = "ip link set lo up && ./raftq doctor && exec ./raftq --rules rules.yaml";
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net", "sh", "-c", script]);
    command.env("RAFTQ_RUN_DIR", lab.file("own")).current_dir(lab.directory.path());
    let output = command.output().expect("unshare runs");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}\n{log}", String::from_utf8_lossy(&output.stdout));
    assert!(log.contains("attached to 2 nodes"), "{log}");
}

/// The setting is played, and so is its effect: a user without an id may not create a namespace.
#[test]
fn where_user_namespaces_need_a_profile_doctor_and_the_error_name_one_command() {
    let lab = Lab::new();
    let script = "mount -t tmpfs tmpfs /proc/sys/kernel &&
        echo 1 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns &&
        exec unshare --user \"$@\" 2>&1";
    let command = format!("sudo {} doctor --allow-user-namespaces\n", lab.file("raftq").display());
    for args in [&["doctor"][..], &["exec", "--", "true"]] {
        let output = lab.run(&["unshare", "--mount", "sh", "-c", script, "-"], args);
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.code() == Some(5) && said.contains(&command), "{said}");
        assert!(!said.contains("sudo raftq ...") && !said.contains("sysctl"), "{said}");
    }
}
