// The data for the page: one run, or one attached session. Times are whole microseconds since the
// start of the run, which is the epoch of its history; -1 means none. Columns are arrays of equal
// length with one element for each item, sorted by their first column.

export interface Story {
  version: 1;
  run: {
    scenario: string;            // the scenario's name; for an attached session, the name of the rule file
    adapter: string | null;
    seed: string;                // text, because it may not fit a double
    args: string[];              // arguments that every node got in addition to the adapter's
    raftq: string;               // the version that made the run
    started: string | null;      // RFC 3339, UTC
    length: number;              // us
    origin: number;              // when the rules' clock started: times are shown as counted from then
    folder: string;
    repeat: string[];            // commands that repeat the run, or help to examine it, one per line
  };
  verdict: {
    word: "holds" | "violated" | "undecided" | "a rule never matched" | "failed";
    exit_code: number;
    why: string;                 // the reason for the exit code if no finding contains it
    findings: { check: string; verdict: "holds" | "violated" | "undecided" | "not made"; detail: string }[];
    warnings: string[];
  };
  phases: { name: string; from: number; to: number }[];       // warming up, faults, settling, ...; also those of the rules
  faults: { from: number; to: number } | null;                // the fault phase
  nodes: {
    name: string;
    roles: { from: number; to: number; role: "leader" | "candidate" | "follower" | "unknown"; term: number | null }[];
    states: { from: number; to: number; state: "up" | "paused" | "down" | "starting" | "removed"; why: string }[];
  }[];
  // What was done: one for each activation of a rule and for each fault, as carried out.
  bands: {
    rule: string;
    kind: "packets" | "process";
    from: number;
    to: number;                  // the run's length if it never ended
    ended: boolean;
    nodes: number[];             // the nodes that it is about, as indices in `nodes`
    links: [number, number][];   // directed, from and to
    does: string[];              // in words: "drop", "delay 20 ms", "kill"
    why: string;                 // how its roles were bound: "n2 leads in term 2, as heard on the wire"
    matched: number; acted: number; leaked: number;   // -1 if unknown for this activation
  }[];
  rules: { name: string; activations: number; matched: number; acted: number; leaked: number;
           first: number; last: number; optional: boolean }[];
  elections: { at: number; term: number; group: string; candidates: number[]; leader: number; took: number }[];  // leader -1: none; took -1
  // Other points in time.
  moments: { at: number; kind: "alarm" | "died" | "done" | "switched" | "told" | "term" | "leader"; node: number; text: string }[];
  unavailable: { from: number; to: number; ended: boolean }[]; // periods in which no node accepted a write
  // The outages of the user's application, if there was a probe. unrecovered: it lasted until a fault was healed.
  downtimes?: { from: number; to: number; ended: boolean; unrecovered: boolean }[];
  recovery: { healed: number; after: number; limit: number } | null;  // us; after -1: never
  loads: { workload: string; history: string; clients: number; ok: number; failed: number; unknown: number;
           p50: number; p99: number; errors: { why: string; times: number }[] }[];
  calls: {
    begin: number[]; end: number[];      // end -1: never answered
    lane: number[];                      // index in `lanes`
    f: number[];                         // index in `functions`
    key: number[];                       // index in `keys`, -1 none
    outcome: number[];                   // 0 ok, 1 certainly not done, 2 unknown
    node: number[];                      // index in `nodes`, -1 unknown
    text: number[];                      // index in `texts`: the request and the response, for people
    weight: number[];                    // the number of calls that each represents, including itself; empty if none were left out
  };
  lanes: { name: string; load: number }[];     // one for each client
  functions: string[]; keys: string[]; texts: string[];
  blamed: number[];                            // indices in `calls`: those that violations are about
  evidence: { history: string; check: string; object: string; summary: string;
    lines: { process: string; node: string | null; text: string; begin: number; end: number; blamed: boolean; call: number }[] }[];
  alarms: { at: number; invariant: string; said: string; evidence: string[]; nodes: number[] }[];
  // Raft's messages as read on the wire, before a verdict on their packets.
  messages: {
    at: number[]; from: number[]; to: number[];  // indices in `nodes`, -1 unknown
    kind: number[];                              // index in `kinds`
    term: number[];                              // -1 if the message has none
    fate: number[];                              // 0 passed (or unknown if delay is -1), 1 delayed, 2 dropped, 3 reset, 4 changed
    delay: number[];                             // us, by raftq; 0 none, -1 unknown
  };
  kinds: string[];
  // All packets if they were logged (--trace), else the disturbed ones, if known.
  packets: { at: number[]; from: number[]; to: number[]; fate: number[]; rule: number[]; delay: number[] } | null; // rule: index in `rules`, -1
  links: { from: number; to: number; packets: number; dropped: number; trimmed: number; delayed: number;
           late: { count: number; p50: number; p99: number; max: number } | null }[];   // late: us after the due time
  totals: { name: string; value: number }[];      // counts of the network that are not zero, with their names
  violations: { at: number; check: string; invariant: string; node: number | null; said: string }[]; // the earliest first
  panics: { at: number; node: number; text: string }[];       // the first one of each node
  logs: { at: number[]; node: number[]; text: string[] };     // the lines of all nodes
  files: { name: string; what: string }[];        // the run's files, with paths relative to the report
  sampled: ("messages" | "packets")[];            // the columns that are only a sample
  left_out: string[];                             // what the page leaves out because of its limits, in words
}
