"""Part 3: a power failure leaves one of the states that the manual lists, and no other."""

import time

import name_model
from file_model import FileModel
from generator import Generator
from history import History, State, Synced
from node import Node, Unjudged, Violation
from operations import PAGE

# ext4 commits its journal after 5 s, which no canary shows.
LONGEST_SECONDS = 4
CANARIES = ["canary1", "canary2", "canary3", "canary4"]
CANARY_DESCRIPTOR = 100
AROUND_ERRORS = {"failed_sync": 4, "fdatasync": 3, "dontneed": 2, "read": 3}


def generate(random):
    generator = Generator(random, {})
    has_errors = generator.has_data and random.random() < 0.3
    generator.weights |= AROUND_ERRORS if has_errors else {}
    generator.populate()
    generator.extend(random.randint(4, 16))
    generator.power_failure()
    return generator.sequence


def check(disks, kind, sequence):
    """Returns the kinds of states that the power failure has left."""
    if not sequence or sequence[-1][0] != "power_failure":
        raise Unjudged("there is no power failure")
    is_torn = sequence[-1][1] is not None
    with Node(disks.raftq, kind) as node:
        canaries = Canaries(node)
        events = play(node, canaries, sequence[:-1])
        scan = node.apply(sequence[-1])
    canaries.check(scan, is_torn)
    state = State.decode({path: found for path, found in scan.items() if path not in CANARIES})
    return judge(events, state, kind == "ext4_defaults", is_torn)


def expected(kind):
    """The kinds of states that have to occur, each with the number of sequences that is enough."""
    common = {
        "lost data": 40,
        "a lost name": 40,
        "a torn name": 200,
        "no torn sector": 500,
        "all torn sectors": 500,
        "the first torn sectors": 300,
        "a selection of torn sectors": 300,
        "a sector of an earlier write": 1500,
        "zeros at the end": 1000,
        "lost data outside a synced range": 2000,
        "lost data after a failed and a good sync": 2000,
    }
    if kind == "own":
        return common | {
            "reordered names": 300,
            "an empty replacement": 1000,
            "new data over truncated data": 2000,
        }
    return common | {"a name without a sync of its directory": 150, "a written replacement": 1000}


def play(node, canaries, sequence):
    history, errors, events = History(State({}, {})), Errors(), []
    for operation in sequence:
        if operation[0] in ("fail", "heal"):
            errors.is_failing = operation[0] == "fail"
        for event in history.events(operation, node.apply(operation)):
            errors.follow(event)
            events.append(event)
        if "syncfs" in operation:
            canaries.write()
    return events


def judge(events, state, is_ordered, is_torn):
    strict = name_model.strict_selections(events, is_torn and not is_ordered)
    if is_ordered:
        commits = name_model.journal_commits(events, is_torn)
        candidates = [(name_model.changes(events, commit), commit) for commit in commits]
    else:
        # A power failure that has to undo a change of a name commits the journal.
        commits_all = is_torn or strict[0] != set(name_model.changes(events))
        commit = len(events) + 1 if commits_all else max(name_model.syncs(events), default=0)
        candidates = [(selection, commit) for selection in strict]
    trees = [(name_model.tree(events, selection), commit) for selection, commit in candidates]
    commits = sorted({commit for tree, commit in trees if tree == state.entries})
    if not commits:
        details = f"{state.entries} is none of {len(trees)} states, of which one is {trees[0][0]}"
        raise Violation("names that the manual does not list", details)
    objections = set()
    for commit in commits:
        files = [
            (FileModel(file, events, commit, is_ordered, is_torn), contents)
            for file, contents in state.contents.items()
        ]
        found = {model.file: model.objection(contents) for model, contents in files}
        if not any(found.values()):
            outcomes = name_outcomes(events, state, strict[0], is_torn)
            return outcomes.union(*(model.outcomes(contents) for model, contents in files))
        objections |= {f"the file with mode {file} has {why}" for file, why in found.items() if why}
    raise Violation("contents that the manual does not list", "; or ".join(sorted(objections)))


def name_outcomes(events, state, synced, is_torn):
    changes = name_model.changes(events)
    ends = range(len(changes) + 1)
    in_order = [name_model.tree(events, synced.union(changes[:end])) for end in ends]
    last_sync = max(name_model.syncs(events), default=0)
    committed = name_model.tree(events, name_model.changes(events, last_sync))
    has_more = state.entries != in_order[0]
    holds = {
        "a lost name": state.entries != in_order[-1],
        "a name without a sync of its directory": has_more and not is_torn,
        "a torn name": has_more and is_torn and state.entries != committed,
        "reordered names": state.entries not in in_order,
    }
    return {outcome for outcome, is_true in holds.items() if is_true}


class Errors:
    """After a fault, a descriptor gets at most one EIO for the syncs that have failed."""

    def __init__(self):
        self.is_failing = False
        # For each file with a failed sync, the descriptions that have got the error.
        self.informed = {}

    def follow(self, event):
        if not isinstance(event, Synced) or event.is_ok:
            return
        description = event.description
        if self.is_failing:
            self.informed[description.file] = {description}
        elif description in self.informed.get(description.file, {description}):
            raise Violation("an error without a fault", event)
        else:
            self.informed[description.file].add(description)
            event.is_old_error = True


class Canaries:
    """Files with an unsynced write, which a `sync` on the host or the kernel's write-back saves.

    A torn power failure may save one, too. There are several, so that it seldom saves all.
    """

    def __init__(self, node):
        self.node, self.byte, self.began = node, 0, time.monotonic()
        self.write()
        # It also is the first sync of a directory, which saves more than later ones.
        node.apply(("sync", ".", "fsync"))
        node.apply(("sync", ".", "syncfs"))
        self.write()

    def write(self):
        self.byte += 1
        for name in CANARIES:
            self.node.apply(("open", CANARY_DESCRIPTOR, name, "WRONLY|CREAT", 0o777))
            self.node.apply(("write", CANARY_DESCRIPTOR, 0, PAGE, self.byte))
            self.node.apply(("close", CANARY_DESCRIPTOR))

    def check(self, scan, is_torn):
        saved = [scan.get(name) == (0o777, [(self.byte, PAGE)]) for name in CANARIES]
        if all(saved) if is_torn else any(saved):
            raise Unjudged("a canary was saved")
        if time.monotonic() - self.began > LONGEST_SECONDS:
            raise Unjudged("the journal's timer may have expired")
