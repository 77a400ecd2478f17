#!/usr/bin/env python3
"""Hunts in each shipped system, and prints its runs, its file points and its finds.

A hunt that is in the directory already is only read.
"""

import argparse
import json
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

ADAPTERS = [
    "consul",
    "embedded",
    "etcd:v3.5.16",
    "etcd:v3.7",
    "hashicorp:v1.5",
    "hashicorp:v1.7",
    "kafka",
    "nats",
    "nomad",
    "openraft",
    "ovsdb",
    "pysyncobj",
    "rabbitmq",
    "ratis",
    "seaweedfs",
    "sofajraft",
    "vault:current-reads",
]

# The content of hunt.json.
State = dict[str, Any]


def main() -> None:
    parser = options(__doc__)
    parser.add_argument("adapters", nargs="*", default=ADAPTERS, metavar="ADAPTER")
    args = parser.parse_intermixed_args()
    for adapter in args.adapters:
        out = hunt(adapter, args)
        runs = ", ".join(f"{count} {word}" for word, count in state(out)["runs"].items())
        starts = ("Pairs of ", "File points: ", "violated: ", "suspicion: ")
        lines = [it for it in log(out).read_text().splitlines() if it.startswith(starts)]
        print(f"{adapter}: {runs}", *lines, sep="\n  ", flush=True)


def options(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, allow_abbrev=False)
    add = parser.add_argument
    add("--raftq", default="raftq", metavar="PATH", help="the binary [default: raftq]")
    add("--for", dest="limit", type=int, default=600, metavar="SECONDS", help="[default: 600]")
    add("--out", type=Path, required=True, metavar="DIR", help="the directory of the hunts")
    return parser


def hunt(
    adapter: str,
    args: argparse.Namespace,
    is_enough: Callable[[State], bool] = lambda _: False,
    words: Sequence[str] = (),
) -> Path:
    """Hunts until the time is up, or it is enough. Returns the hunt's directory."""
    out: Path = args.out / adapter.replace(":", "-")
    if out.exists():
        return out
    args.out.mkdir(parents=True, exist_ok=True)
    command = [args.raftq, "hunt", adapter, f"--for={args.limit}s", "--seed=1", f"--out={out}"]
    command += words
    with log(out).open("wb") as file, subprocess.Popen(command, stdout=file, stderr=file) as child:
        while True:
            try:
                if child.wait(timeout=1) not in (0, 1, 2):
                    sys.exit(f"a hunt has failed; see {log(out)}")
                return out
            except subprocess.TimeoutExpired:
                if (out / "hunt.json").exists() and is_enough(state(out)):
                    child.terminate()
                    return out


def log(out: Path) -> Path:
    return Path(f"{out}.log")


def state(out: Path) -> State:
    saved: State = json.loads((out / "hunt.json").read_text())
    return saved


if __name__ == "__main__":
    main()
