#!/usr/bin/env python3
"""Checks that raftq's disks accuse no correct store, unless a real disk does so, too.

Each store goes through the disk faults of hunts. Episodes that end in an accusation are played
again on a default ext4 whose device really fails. As a control, each store has to be caught
without its syncs. Run it as root through tools/sandbox.sh.

    episodes.py    the steps around one fault       trial.py     all episodes of a store on a disk
    node.py        plays them                       history.py   the checker
    raftq_disk.py  the disk under test              real_disk.py the disk to compare with
    stores.py      the stores, whose drivers are in drivers/ and bbolt/
"""

import argparse
import os
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

from raftq_disk import RaftqDisk
from real_disk import RealDisk
from report import print_report
from stores import all_stores
from trial import Trial

DISKS = ["own", "ext4_defaults"]


def main():
    options, stores = parse_arguments()
    options.out.mkdir(parents=True, exist_ok=True)
    count, trials = -(-options.faults // len(options.disks)), []
    # The sandbox has its own /dev/shm, and takes all mounts with it.
    scratch = Path(tempfile.mkdtemp(dir="/dev/shm"))
    with closing(RealDisk(scratch / "real")) as real:
        for store in stores:
            for name in options.disks:
                began, directory = time.monotonic(), scratch / f"{store.name}-{name}"
                with closing(RaftqDisk(options.raftq, name, directory)) as disk:
                    trial = Trial(store, disk, options.out)
                    trial.inject(options.seed, count)
                    trial.run_control(options.seed)
                trial.compare(real)
                trials.append(trial)
                print(f"{store.name} on {name}: {time.monotonic() - began:.0f} s", file=sys.stderr)
    print_report(trials)
    return 0 if all(trial.has_passed() for trial in trials) else 1


def parse_arguments():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    for name, about in [
        ("raftq", "the binary under test"),
        ("bbolt", "the binary that bbolt/build.sh has built"),
        ("out", "the directory for the logs of accused episodes"),
    ]:
        parser.add_argument(name, type=lambda path: Path(path).resolve(), help=about)
    parser.add_argument("--faults", type=int, default=200, help="of each store, on all disks")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--stores", nargs="+", metavar="NAME")
    parser.add_argument("--disks", nargs="+", default=DISKS, metavar="NAME")
    options = parser.parse_args()
    stores = {store.name: store for store in all_stores(options.bbolt)}
    if unknown := set(options.stores or []) - set(stores):
        parser.error(f"there is no store {min(unknown)}; choose from {', '.join(stores)}")
    if options.faults < 1:
        parser.error("--faults has to be at least 1")
    if os.environ.get("RAFTQ_SANDBOX") != "inside":
        parser.error("run it as root through tools/sandbox.sh")
    return options, [stores[name] for name in options.stores or stores]


if __name__ == "__main__":
    sys.exit(main())
