//! The adapters by which the test starts the user's clusters: the shipped ones, with changes.

use super::State;
use raftq_testkit::experiment::root;

/// A further step of Vault's start, which creates the user's token.
const TOKEN: &str = "  - { name: token, run: once, post: /v1/auth/token/create, answers: *done,
      body: { id: the-users-token } }
  - &vote-sooner";

/// A node of Vault joins when it is unsealed, and autopilot gives it a vote after this time.
const UNSEAL_LATE: &str = r#"
  - { name: wait longer, run: once, post: /v1/sys/storage/raft/autopilot/configuration,
      body: { server_stabilization_time: 1h }, answers: *done }
  - { name: unseal late, if: node.index == 4, put: /v1/sys/unseal, answers: *done,
      body: { key: "{{ kept.key }}" } }

# It has no term."#;

/// The fourth server of Consul or Nomad joins when the others have a leader.
const JOIN_LATE: &str = r#"
  - { name: lead, run: once, get: /v1/operator/autopilot/configuration,
      answers: [{ when: status == 200 and "1h" in text, is: done }] }
  - { name: join, if: node.index == 4, answers: [{ when: status == 200, is: done }],
      put: "/v1/agent/joinAT{{ nodes[0].address }}:{{ node.ports.gossip }}" }
status:"#;

const ACCOUNTS: &str = "      no_auth_user: free
      accounts {
        A { jetstream: enabled, users: [{ user: free, password: made-up }] }
        B { jetstream { max_consumers: 1000 }, users: [{ user: consumers, password: made-up }] }
        D { jetstream { max_file: 2MB }, users: [{ user: small, password: made-up }] }
        C { jetstream { max_bytes_required: true }, users: [{ user: bytes, password: made-up }] }
      }
      cluster {";

pub(super) fn of_user(system: &str, state: State) -> String {
    let path = root().join(format!("adapters/{system}/adapter.yaml"));
    let mut text = std::fs::read_to_string(path).expect("an adapter");
    let mut change = |old: &str, new: &str| {
        assert!(text.contains(old), "{system} has no {old}");
        text = text.replace(old, new);
    };
    if system == "vault" {
        change("  - &vote-sooner", TOKEN);
    }
    match (system, state) {
        ("etcd", State::NearlyFull) => change("--logger=zap", "--quota-backend-bytes=4000000"),
        ("nats", State::NearlyFull) => change("max_file: 256MB", "max_file: 4000000"),
        ("nats", State::LimitedAccounts) => {
            change("      cluster {", ACCOUNTS);
            change("/jsz?accounts=true&streams=true&raft", "/jsz?acc=A&streams=true&raft");
        }
        ("etcd", State::Learner) => {
            change("--initial-cluster-state=new", "--strict-reconfig-check=false");
        }
        ("vault", State::Learner) => {
            for step in ["\n  - name: unseal\n", "\n  - name: wait until it is unsealed\n"] {
                change(step, &format!("{step}    if: node.index < 4\n"));
            }
            change("== (nodes | length)", "== 3");
            change("\n\n# It has no term.", UNSEAL_LATE);
        }
        (_, State::Learner) => {
            change("0 if joined else nodes | length", "3 if node.index < 4 else 0");
            change("for n in nodes %}", "for n in nodes[:3] if node.index < 4 %}");
            let (at, time) = match system {
                "consul" => ("/", r#"stabilization_time": "1s""#),
                _ => ("?address=", r#"stabilization_time = "1s""#),
            };
            change(time, &time.replace("1s", "1h"));
            change("\nstatus:", &JOIN_LATE.replace("AT", at));
        }
        _ => {}
    }
    text
}
