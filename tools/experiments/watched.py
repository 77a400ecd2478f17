#!/usr/bin/env python3
"""watched.py RAFTQ OUT RUNS [ADAPTER...]: checks that healthy clusters cause no false alarm.

Runs scenarios on every adapter in adapters/, undisturbed (healthy.yaml) and with elections,
restarts and losses (watched.yaml), each time with another seed. Several runs are made in parallel,
each in its own sandbox. During the second half, other processes keep every processor busy.

Prints each run that does not hold, with the reason. Exit code 1 if a run is "violated", which is a
false alarm, or if no run of an adapter holds, which proves nothing. Runs that this build of raftq
has already made are not repeated, so an interrupted series continues where it stopped.
"""

import collections
import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

SCENARIOS = ["healthy", "watched"]

# For systems with transactions, watches or locks.
MORE = {"etcd": ["workloads", "watch"], "nats": ["watch"]}

# Variants for other releases are also healthy systems, except those with a known bug.
BROKEN = {"nats:v2.9", "pysyncobj:v0.3.14"}

CORES = os.cpu_count() or 1

# The number of parallel runs. They mostly wait.
SIDE_BY_SIDE = 2 * CORES

# The number of busy processes during each run of the second half.
HOGS = CORES

# The time limit of a run, s.
RUN_MAX = 240

# Starts n busy processes of ordinary priority, and then the run. Each has its own session, since
# the kernel first divides processors between sessions. They end with the sandbox, and at the latest
# by the kernel's CPU time limit.
BESIDE = f"""
n=$1; shift
while [ "$n" -gt 0 ]; do
    setsid sh -c 'ulimit -t {RUN_MAX}; while :; do :; done' &
    n=$((n - 1))
done
"$@"
"""


def adapters():
    """Every adapter in adapters/, with its other releases."""
    found = []
    for path in sorted(Path("adapters").glob("*/adapter.yaml")):
        name, text = path.parent.name, path.read_text()
        variants = re.split(r"^variants:$", text, flags=re.M)[1:]
        releases = [v for part in variants for v in re.findall(r"^  (v[0-9][^:\s]*):", part, re.M)]
        found += [name, *(f"{name}:{release}" for release in releases)]
    return [name for name in found if name not in BROKEN]


def run(raftq, out, seed, adapter, scenario, is_busy):
    """Makes the run with this seed. Returns its exit code, findings and network warnings."""
    folder, done = out / f"{seed}", out / f"{seed}.json"
    made_by = f"{os.stat(raftq).st_mtime_ns} {adapter} {is_busy} {Path(scenario).read_text()}"
    if done.exists():
        former = json.loads(done.read_text())
        if former["made_by"] == made_by:
            return former
    shutil.rmtree(folder, ignore_errors=True)
    command = ["timeout", str(RUN_MAX), "tools/sandbox.sh", "sh", "-c", BESIDE, "sh"]
    command += [str(HOGS if is_busy else 0), raftq, "run", scenario, "--quiet"]
    command += ["--seed", str(seed), "--adapter", adapter, "--out", folder]
    ended = subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    path = folder / "summary.json"
    summary = json.loads(path.read_text()) if path.exists() else {}
    network = summary.get("network", {})
    kept = {
        "made_by": made_by,
        "adapter": adapter,
        "scenario": Path(scenario).stem,
        "busy": is_busy,
        "code": ended.returncode,
        "verdict": summary.get("verdict", "failed"),
        "findings": summary.get("findings", []),
        "network": [network.get("why"), *network.get("warnings", [])],
        "host": summary.get("host"),
        "output": ended.stdout,
    }
    # A history is kept as evidence unless the run passed; the wire is checked again at the end.
    if ended.returncode == 0:
        for path in folder.glob("history*.jsonl"):
            path.unlink()
    done.write_text(json.dumps(kept))
    return kept


def why(kept):
    """Why a run does not hold, one line for each reason."""
    found = [f for f in kept["findings"] if f["verdict"] in ("violated", "undecided")]
    lines = [f"  {f['verdict']} {f['check']}: {f['detail']}" for f in found]
    lines += [f"  {reason}" for reason in kept["network"] if reason]
    return "\n".join(lines) or "  " + "\n  ".join(kept["output"].strip().splitlines()[-15:])


def checked_again(raftq, out, runs):
    """Checks the recorded messages again. Returns the seeds for which the result differs."""
    differs = []
    for seed, kept in runs.items():
        found = [f for f in kept["findings"] if f["check"] == "invariants"]
        if not found:
            continue
        command = [raftq, "check", "--quiet", out / f"{seed}" / "wire.jsonl"]
        again = subprocess.run(command, capture_output=True, check=False).returncode
        if (again == 1) != any(f["verdict"] == "violated" for f in found) or again > 2:
            differs.append(seed)
    return differs


def main():
    raftq, out, count = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
    os.chdir(Path(__file__).resolve().parents[2])
    out.mkdir(parents=True, exist_ok=True)
    systems = sys.argv[4:] or adapters()
    runs, seen = {}, collections.defaultdict(collections.Counter)
    with concurrent.futures.ThreadPoolExecutor(SIDE_BY_SIDE) as pool:
        pairs = [
            (system, f"tests/scenarios/{name}.yaml")
            for system in systems
            for name in SCENARIOS + MORE.get(system.split(":")[0], [])
        ]
        plan = {seed: (*pairs[seed % len(pairs)], 2 * seed > count) for seed in range(1, count + 1)}
        # The quiet half ends before any busy process starts.
        for half in (False, True):
            seeds = [seed for seed, (*_, is_busy) in plan.items() if is_busy == half]
            pending = {pool.submit(run, raftq, out, seed, *plan[seed]): seed for seed in seeds}
            for future in concurrent.futures.as_completed(pending):
                seed, kept = pending[future], future.result()
                runs[seed] = kept
                seen[kept["adapter"]][kept["verdict"]] += 1
                if kept["code"] != 0:
                    beside = " with busy processes" if kept["busy"] else ""
                    print(
                        f"run {seed}: {kept['scenario']} on {kept['adapter']}{beside} is "
                        f"{kept['verdict']} (exit code {kept['code']})\n{why(kept)}",
                        flush=True,
                    )
                if len(runs) % 20 == 0:
                    print(f"{len(runs)} of {count} runs", file=sys.stderr, flush=True)
    for adapter, verdicts in sorted(seen.items()):
        print(f"{adapter:12} " + ", ".join(f"{n} {word}" for word, n in verdicts.most_common()))
    alarms = sorted(seed for seed, kept in runs.items() if kept["verdict"] == "violated")
    silent = [adapter for adapter, verdicts in seen.items() if not verdicts["holds"]]
    differs = checked_again(raftq, out, runs)
    print(f"{len(alarms)} false alarms in {count} runs {alarms or ''}")
    if silent:
        print(f"no run held on {', '.join(silent)}")
    print(f"recorded messages checked again: {len(differs)} results differ {differs or ''}")
    return 1 if alarms or silent or differs else 0


if __name__ == "__main__":
    sys.exit(main())
