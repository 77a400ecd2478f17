"""An episode is the life of a new store with one fault. A seed chooses its steps.

    writes -> inject -> writes, reads, restarts -> heal -> writes -> crash or none -> verify
                                                \\-> crash -> heal ----------------/
           -> writes -> power failure -> verify

The faults are those of crates/hunt/src/step.rs. A step is the name of a method of `Node`, with
its arguments.
"""

from dataclasses import dataclass
from random import Random

KILL, POWER, TORN = ("kill",), ("lose_power", False), ("lose_power", True)

KINDS = (
    "power",
    "torn",
    "write error",
    "sync error",
    "one error",
    "full",
    "hang",
    "slow",
    "hold, kill",
    "hold, power",
)
ERRORS = ("write error", "sync error", "one error")
# Errors get half of the turns, since a disk can be wrong about them in the most ways.
TURNS = (*KINDS, *ERRORS, *ERRORS, "write error", "torn", "full", "hold, power")


@dataclass(frozen=True)
class Fault:
    kind: str
    # As in `IoFault` of crates/common/src/host_fault.rs.
    of: tuple[str, ...] = ()
    files: str | None = None
    effect: object = None


@dataclass(frozen=True)
class Episode:
    seed: str
    mode: str
    kind: str
    steps: tuple[tuple, ...]


def generate(seed, kind, mode, operations):
    """`operations` are the store's file operations, as a trace lists them."""
    random = Random(seed)
    steps = [("write", random.randint(3, 40))]
    steps += random.choice([[], [("read",)], [("read",)], [("restart",)]])
    steps.append(("write", random.randint(1, 10)))
    # The fault begins within a write, or between two.
    if kind in ("power", "torn") or random.random() < 0.5:
        steps.append(("begin_write",))
    if kind in ("power", "torn"):
        steps.append(TORN if kind == "torn" else POWER)
    else:
        steps.append(("inject", fault(random, kind, operations)))
        if random.random() < 0.4:
            # Another process may meet the fault before the writer does.
            steps += [("read",), *activity(random, random.randint(0, 1))]
        else:
            steps += activity(random, random.randint(1, 3))
        if kind in ("one error", "full", "hold, kill", "hold, power") and random.random() < 0.7:
            # Some operations occur only in a checkpoint, a compaction or a recovery.
            steps += [("write", 30), ("restart",), ("write", 3)]
        steps += ending(random, kind)
    steps += [("verify",), ("write", random.randint(1, 10)), POWER, ("verify",)]
    return Episode(seed, mode, kind, tuple(steps))


def survey(mode):
    """An episode whose fault lists the file operations of a store."""
    trace = Fault("trace", ("Write", "Sync"), effect="Trace")
    steps = (("write", 3), ("inject", trace), ("write", 120), ("restart",), ("write", 3), ("heal",))
    return Episode("survey", mode, trace.kind, steps)


def activity(random, count):
    """Steps of ordinary use."""
    return [
        random.choice([("write", 1), ("write", random.randint(2, 15)), ("read",), ("restart",)])
        for _ in range(count)
    ]


def fault(random, kind, operations):
    match kind:
        case "write error" | "sync error":
            of = "Write" if kind == "write error" else "Sync"
            return Fault(kind, (of,), effect={"Error": 2**64 - 1})
        case "one error":
            operation, files = random.choice(operations)
            return Fault(kind, (operation,), files, {"Error": 1})
        case "full":
            return Fault(kind)
        case "hang":
            return Fault(kind, ("Write", "Sync"), effect="Hang")
        case "slow":
            by, jitter = ({"secs": 0, "nanos": ms * 10**6} for ms in (random.randint(1, 4), 0))
            effect = {"Slow": {"by": by, "jitter": jitter, "rate": None}}
            return Fault(kind, ("Read", "Write", "Sync"), effect=effect)
        case _:
            operation, files = random.choice(operations)
            hold = {"nth": random.choice([1, 1, 2, 3]), "is_after": random.random() < 0.5}
            return Fault(kind, (operation,), files, {"Hold": hold})


def ending(random, kind):
    """The steps that end the fault."""
    if kind == "hold, kill":
        return [KILL, ("heal",)]
    if kind == "hold, power":
        return [random.choice([POWER, TORN]), ("heal",)]
    crash = [("begin_write",), random.choice([KILL, POWER, TORN])]
    if random.random() < 0.35:
        return [*crash, ("heal",)]
    steps = [("heal",), *activity(random, random.randint(0, 1)), ("write", random.randint(1, 15))]
    return steps + random.choice([crash, crash, [("read",)]])
