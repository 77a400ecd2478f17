#!/usr/bin/env python3
"""Runs the quick tests. tools/test.sh builds them, and calls this script.

The tests of plain `cargo test` run first, as cargo runs them: as the user, in one process for each
binary. Then each of the others runs in a process of its own, in a sandbox if it needs root.
"""

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import IO, NamedTuple

TOOLS = Path(__file__).resolve().parent.parent

# The limit for one process. `timeout` ends its whole process group.
TIMEOUT = ["timeout", "--verbose", "--kill-after=20", "600"]
# A binary has a thread for each CPU, but often ends with one long test.
BINARIES_AT_ONCE = 2
# Tests that need root mostly wait.
TESTS_AT_ONCE = 5

# The quick tests in tests/systems. .config/nextest.toml leaves them out of `make test-systems`.
CLUSTER_RUNS = {
    "run::a_healthy_cluster_holds_and_its_directory_has_everything",
    "host_faults::the_loss_of_all_data_is_a_finding_of_its_own",
    "hunt::a_hunt_in_which_no_fault_acted_is_undecided",
    "proof::mistakes::json_under_exec",
    "proof::mistakes::tls_when_attached",
}
# No test, but a child process of its neighbours.
CHILD = "owners::role_of_a_child"
# These would otherwise run alone at the end.
STARTED_FIRST = ("proof::mistakes::", "selecting::")


class Binary(NamedTuple):
    """A test binary. `label` is its id in nextest, and `target` its name in cargo."""

    label: str
    target: str
    path: str
    package: Path


class Job(NamedTuple):
    """Tests that share a process. They are plain if `cargo test` runs them."""

    binary: Binary
    tests: list[str]
    is_plain: bool
    needs_root: bool

    def __str__(self) -> str:
        what = self.tests[0] if len(self.tests) == 1 else f"({len(self.tests)} tests)"
        return f"{self.binary.label} {what}"


class Result(NamedTuple):
    job: Job
    began: float
    seconds: float
    has_passed: bool


def read_build(workspace: Path, build: Path) -> list[Binary]:
    """Returns the test binaries of the default members, and exports the others as cargo does."""
    metadata = json.loads(workspace.read_text())
    names = {package["id"]: package["name"] for package in metadata["packages"]}
    binaries = set()
    for message in map(json.loads, build.read_text().splitlines()):
        path = message.get("executable")
        if not path or message["package_id"] not in metadata["workspace_default_members"]:
            continue
        target, kind = message["target"]["name"], message["target"]["kind"][0]
        if message["profile"]["test"]:
            suffix = {"lib": "", "test": f"::{target}"}.get(kind, f"::{kind}/{target}")
            label = names[message["package_id"]] + suffix
            binaries.add(Binary(label, target, path, Path(message["manifest_path"]).parent))
        else:
            os.environ[f"CARGO_BIN_EXE_{target}"] = path
    return sorted(binaries)


def list_tests(binary: Binary, *options: str) -> list[str]:
    output = subprocess.check_output([binary.path, "--list", *options], text=True)
    return re.findall(r"^(.*): test$", output, re.MULTILINE)


def is_quick(binary: Binary, test: str) -> bool:
    if binary.target == "systems":
        return test in CLUSTER_RUNS
    return not (
        binary.target in ("timing", "live_panic")
        or (binary.target == "cli" and test.startswith("get::"))
        or re.search(r"(^|::)(sweep|tshark)_|^real::", test)
        or test == CHILD
    )


def jobs_of(binary: Binary, patterns: list[str]) -> Iterator[Job]:
    ignored = set(list_tests(binary, "--ignored"))
    plain = []
    for test in list_tests(binary, *patterns):
        if not is_quick(binary, test):
            continue
        is_root_suite = binary.target in ("live", "systems")
        if is_root_suite or test in ignored:
            yield Job(binary, [test], is_plain=False, needs_root=is_root_suite or "::live_" in test)
        else:
            plain.append(test)
    if plain:
        yield Job(binary, plain, is_plain=True, needs_root=False)


def start(job: Job, path: str, output: IO[bytes] | None) -> subprocess.Popen[bytes]:
    wrapper = TOOLS / ("sandbox.sh" if job.needs_root else "testing/as-user.sh")
    options = ["--exact", "--include-ignored", "--quiet"]
    if output is None or not job.is_plain:
        options.append("--nocapture")
    return subprocess.Popen(
        [*TIMEOUT, str(wrapper), job.binary.path, *options, *job.tests],
        cwd=job.binary.package,
        env={**os.environ, "PATH": path, "CARGO_MANIFEST_DIR": str(job.binary.package)},
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=output,
    )


def run(jobs: list[Job], at_once: int, path: str, captures: bool) -> list[Result]:
    """Runs the jobs, and prints the output of each one that fails."""
    waiting = deque(jobs)
    running: dict[subprocess.Popen[bytes], tuple[Job, float, Path]] = {}
    results = []
    with tempfile.TemporaryDirectory() as logs:
        try:
            while waiting or running:
                while waiting and len(running) < (at_once if captures else 1):
                    job, log = waiting.popleft(), Path(logs, str(len(waiting)))
                    # Not a pipe, which a process that outlives its test would keep open.
                    with log.open("wb") as output:
                        process = start(job, path, output if captures else None)
                    running[process] = job, time.monotonic(), log
                os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
                for process in [process for process in running if process.poll() is not None]:
                    job, began, log = running.pop(process)
                    seconds = time.monotonic() - began
                    results.append(Result(job, began, seconds, process.returncode == 0))
                    if process.returncode != 0:
                        print(f"\n--- FAILED with exit code {process.returncode}: {job}")
                        print(log.read_text(errors="replace"), flush=True)
        finally:
            for process in running:
                process.terminate()
            for process in running:
                process.wait()
    return results


def count(jobs: list[Job]) -> int:
    return sum(len(job.tests) for job in jobs)


def write_times(results: list[Result], path: Path) -> None:
    """Writes the rows of times.py."""
    boot = time.time() - time.monotonic()
    rows = (f"{boot + began:.3f}\t{seconds:.3f}\t{job}\n" for job, began, seconds, _ in results)
    path.write_text("".join(rows))


def summarize(results: list[Result], seconds: float) -> int:
    """Prints the failed jobs, and returns the exit code."""
    failed = [result.job for result in results if not result.has_passed]
    outcome = "these FAILED:" if failed else "all passed."
    print(f"\n{count([result.job for result in results])} tests ran in {seconds:.0f} s; {outcome}")
    for job in failed:
        print(f"  {job}")
    return 1 if failed else 0


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--workspace", type=Path, required=True, help="output of cargo metadata")
    parser.add_argument("--build", type=Path, required=True, help="cargo's JSON messages")
    parser.add_argument("--times", type=Path, required=True, help="gets the time of each job")
    parser.add_argument("--plain-path", default=os.environ["PATH"], help="PATH of the plain tests")
    parser.add_argument("--path", default=os.environ["PATH"], help="PATH of the other tests")
    parser.add_argument("--rootless", action="store_true", help="leave out tests that need root")
    parser.add_argument("--list", action="store_true", help="only print the tests")
    parser.add_argument("--no-capture", "--nocapture", action="store_true", help="show all output")
    parser.add_argument("patterns", nargs="*", help="parts of the names of the tests to run")
    return parser.parse_args()


def main() -> int:
    args = parse_arguments()
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    binaries = read_build(args.workspace, args.build)
    jobs = [job for binary in binaries for job in jobs_of(binary, args.patterns)]
    jobs = [job for job in jobs if not (args.rootless and job.needs_root)]
    if not jobs:
        sys.exit("No quick test has such a name; `tools/test.sh list default` prints them.")
    if args.list:
        print("\n".join(f"{job.binary.label} {test}" for job in jobs for test in job.tests))
        return 0

    plain = [job for job in jobs if job.is_plain]
    others = [job for job in jobs if not job.is_plain]
    others.sort(key=lambda job: not job.tests[0].startswith(STARTED_FIRST))
    began = time.monotonic()
    print(f"Running {count(plain)} tests of plain `cargo test`", flush=True)
    results = run(plain, BINARIES_AT_ONCE, args.plain_path, captures=not args.no_capture)
    print(f"Running {count(others)} tests that need root or other binaries", flush=True)
    results += run(others, TESTS_AT_ONCE, args.path, captures=not args.no_capture)
    write_times(results, args.times)
    return summarize(results, time.monotonic() - began)


if __name__ == "__main__":
    sys.exit(main())
