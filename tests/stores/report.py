"""The table of all trials, and a line for each kind of accusation."""

from episodes import KINDS
from trial import REPLAYS


def print_report(trials):
    head = ["store", "disk", "faults", *KINDS, "accused", "not shared", "without syncs", "result"]
    rows = [head, *map(row, trials)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, ["-" * width for width in widths])
    for cells in rows:
        print("|", " | ".join(map(str.ljust, cells, widths)), "|")
    for trial in trials:
        for line in remarks(trial):
            print(f"{trial.store.name} on {trial.disk.name}, {line}")


def row(trial):
    cells = [
        trial.store.name,
        trial.disk.name,
        trial.acted.total(),
        *(trial.acted[kind] for kind in KINDS),
        sum(map(len, trial.accused.values())),
        sum(len(trial.accused[charge]) for charge in trial.unshared()),
        "caught" if trial.control else "NOT CAUGHT",
        "ok" if trial.has_passed() else "FAILED",
    ]
    return [str(cell) for cell in cells]


def remarks(trial):
    for kind, count in trial.missing.items():
        yield f"{kind}: {count} faults had no effect in any of their episodes"
    for charge, accused in sorted(trial.accused.items()):
        if charge in trial.shared:
            verdict = f"the real disk shares it in replay {trial.shared[charge]}"
        else:
            verdict = f"NOT SHARED by the real disk in {REPLAYS} replays"
        yield f"{charge} ({len(accused)}x): {verdict}; see {trial.log_of(accused[0], trial.disk)}"
