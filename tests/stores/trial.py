"""The trial of one store on one of raftq's disks: faults, the comparison, and the control."""

import dataclasses
import itertools
from collections import Counter, defaultdict
from dataclasses import dataclass, field

import episodes
from history import Accusation
from node import Node

# How many episodes may be played for one fault that has an effect.
TRIES = 10
# How often the episodes of one kind of accusation are played on the real disk.
REPLAYS = 60
# A sync by another program on the host saves the data of a control.
CONTROLS = 10


@dataclass(frozen=True, order=True)
class Charge:
    """A kind of accusation. The real disk shares it only if all of this is the same."""

    mode: str
    fault: str
    accusation: str
    is_after_power_failure: bool

    def __str__(self):
        when = "after" if self.is_after_power_failure else "without"
        return f"mode {self.mode}, {self.fault}: {self.accusation}, {when} a power failure"


@dataclass
class Outcome:
    effect: object
    charge: Charge | None


@dataclass
class Trial:
    store: object
    disk: object
    out: object
    # By kind: the faults that had an effect, and those for which no episode had one.
    acted: Counter = field(default_factory=Counter)
    missing: Counter = field(default_factory=Counter)
    # By charge: its episodes, and the number of the replay in which the real disk has shared it.
    accused: dict = field(default_factory=lambda: defaultdict(list))
    shared: dict = field(default_factory=dict)
    # The charge against the store without its syncs.
    control: Charge | None = None

    def inject(self, seed, count):
        """Kinds and modes take turns. A fault without an effect is tried in the next mode."""
        operations = {mode: self._survey(mode) for mode in self.store.modes}
        modes, kinds = self.store.modes, episodes.TURNS
        for number in range(count):
            kind = kinds[number % len(kinds)]
            for attempt in range(TRIES):
                mode = modes[(number // len(kinds) + attempt) % len(modes)]
                name = f"{self.store.name}-{self.disk.name}-{seed}-{number}-{attempt}"
                episode = episodes.generate(name, kind, mode, operations[mode])
                outcome = self._play(self.store, episode, self.disk)
                if outcome.charge:
                    self.accused[outcome.charge].append(episode)
                if outcome.effect:
                    self.acted[kind] += 1
                    break
            else:
                self.missing[kind] += 1

    def compare(self, real):
        """Repeats the accused episodes, since the moment of a fault differs each time."""
        for charge, accused in self.accused.items():
            for number, episode in enumerate(
                itertools.islice(itertools.cycle(accused), REPLAYS), 1
            ):
                if self._play(self.store, episode, real).charge == charge and real.is_working():
                    self.shared[charge] = number
                    break

    def run_control(self, seed):
        careless = dataclasses.replace(self.store, syncs=False)
        for number in range(CONTROLS):
            name = f"{self.store.name}-{self.disk.name}-{seed}-control-{number}"
            episode = episodes.generate(name, "power", self.store.modes[0], [])
            self.control = self._play(careless, episode, self.disk).charge
            if self.control:
                return

    def unshared(self):
        return [charge for charge in self.accused if charge not in self.shared]

    def has_passed(self):
        return bool(self.control) and not self.missing and not self.unshared()

    def log_of(self, episode, disk):
        return self.out / f"{episode.seed}.{disk.name}.log"

    def _survey(self, mode):
        outcome = self._play(self.store, episodes.survey(mode), self.disk)
        return sorted((entry["operation"], entry["files"]) for entry in outcome.effect["traced"])

    def _play(self, store, episode, disk):
        """Keeps the log of an episode that ends in an accusation."""
        path = self.log_of(episode, disk)
        with open(path, "w", buffering=1) as log:
            node = Node(store, episode, disk, log)
            try:
                node.play()
            except Accusation as accusation:
                print(accusation, file=log)
                charge = Charge(episode.mode, episode.kind, accusation.kind, node.has_lost_power)
                return Outcome(node.effect, charge)
        path.unlink()
        return Outcome(node.effect, None)
