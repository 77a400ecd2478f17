"""Part 1: without a fault, raftq's disk gives the same results as the kernel's ext4."""

from generator import ATTRIBUTES, Generator
from node import Node, Violation


def generate(random):
    extra = {name: weight for name, weight in ATTRIBUTES.items() if random.random() < 0.6}
    generator = Generator(random, extra, is_wild=True)
    # With FUSE, a store changes the mtime only when its page is written, as the manual says.
    if generator.weights.keys() >= {"store", "utimes"}:
        del generator.weights[random.choice(["store", "utimes"])]
    generator.populate()
    generator.extend(random.randint(30, 150))
    generator.scan()
    return generator.sequence


def check(disks, kind, sequence):
    with Node(disks.raftq, kind) as node, Node(disks.kernel, kind) as reference:
        for operation in sequence:
            result, right = node.apply(operation), reference.apply(operation)
            if isinstance(result, dict) and isinstance(right, dict):
                result, right = without(result, right), without(right, result)
            if result != right:
                details = f"{operation} returns {result}, and on ext4 {right}"
                raise Violation(f"{operation[0]} differs", details)
    return set()


def expected(_kind):
    return {}


def without(scan, other):
    return {path: found for path, found in scan.items() if other.get(path) != found}
