"""Shortens a sequence that fails (Zeller and Hildebrandt, delta debugging)."""

import time


def reduce(sequence, still_fails, seconds):
    """Removes ever smaller parts, until none can be removed or the time is over."""
    deadline, length = time.monotonic() + seconds, max(len(sequence) // 2, 1)
    while True:
        before = len(sequence)
        for start in reversed(range(0, len(sequence), length)):
            if time.monotonic() > deadline:
                return sequence
            shorter = sequence[:start] + sequence[start + length :]
            if still_fails(shorter):
                sequence = shorter
        if length == 1 and len(sequence) == before:
            return sequence
        length = max(length // 2, 1)
