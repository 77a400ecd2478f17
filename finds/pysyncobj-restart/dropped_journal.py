"""Shows that PySyncObj 0.3.17 drops its journal if it is killed just after a snapshot.

One node runs without sockets. Exit code 1 if an acknowledged write is lost.
"""

import multiprocessing
import os
import signal
import sys
import tempfile
from pathlib import Path

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf  # type: ignore[import-not-found]
from pysyncobj.batteries import ReplList  # type: ignore[import-not-found]
from pysyncobj.node import Node  # type: ignore[import-not-found]
from pysyncobj.transport import Transport  # type: ignore[import-not-found]


def start(data: Path) -> tuple[SyncObj, ReplList]:
    """Starts a cluster of one node, which acts only in `doTick`."""
    conf = SyncObjConf(
        autoTick=False, journalFile=str(data / "journal"), fullDumpFile=str(data / "snapshot")
    )
    values, transport = ReplList(), Transport(None, Node("A"), [])
    return SyncObj(Node("A"), [], conf, consumers=[values], transport=transport), values


def write(raft: SyncObj, values: ReplList, value: str) -> None:
    """Returns when the write is acknowledged."""
    errors: list[int] = []
    values.append(value, callback=lambda _result, error: errors.append(error))
    while not errors:
        raft.doTick()
    assert errors == [FAIL_REASON.SUCCESS], errors


def write_and_die(data: Path) -> None:
    raft, values = start(data)
    write(raft, values, "first")

    # A child process writes the snapshot. As its temporary file is a FIFO, it waits for a reader.
    os.mkfifo(data / "snapshot.tmp")
    raft.forceLogCompaction()
    write(raft, values, "second")
    snapshot = (data / "snapshot.tmp").read_bytes()
    os.wait()
    (data / "snapshot").unlink()
    (data / "snapshot").write_bytes(snapshot)

    # The next tick would shorten the journal.
    os.kill(os.getpid(), signal.SIGKILL)


def main() -> int:
    with tempfile.TemporaryDirectory() as directory:
        node = multiprocessing.Process(target=write_and_die, args=[Path(directory)])
        node.start()
        node.join()
        assert node.exitcode == -signal.SIGKILL, node.exitcode

        raft, values = start(Path(directory))
        write(raft, values, "third")
    acknowledged, stored = ["first", "second", "third"], values.rawData()
    print(f"acknowledged: {acknowledged}\nafter the restart: {stored}")
    return 0 if stored == acknowledged else 1


if __name__ == "__main__":
    sys.exit(main())
