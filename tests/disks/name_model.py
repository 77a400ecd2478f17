"""The names that a power failure may leave, by "What a power failure loses" in the manual.

A position is an index into the list of events. A commit at position N has the N events before it.
"""

from history import NamesChanged, Opened, Synced, SyncedAll, Zeroed, reachable


def tree(events, positions):
    """The entries that are left if only the changes at these positions survive."""
    entries = {}
    for position in sorted(positions):
        entries |= events[position].after
    return reachable(entries)


def changes(events, end=None):
    return [at for at, event in enumerate(events[:end]) if isinstance(event, NamesChanged)]


def syncs(events):
    return [at for at, event in enumerate(events) if isinstance(event, Synced | SyncedAll)]


def strict_selections(events, is_torn):
    """`own`: the sets of changes that may survive, the smallest first."""
    saved, optional = set(), set(changes(events) if is_torn else [])
    for sync in syncs(events):
        for position in changes(events, sync):
            if saves(events[sync], events[position]):
                saved |= with_prerequisites(events, position)
            elif may_save(events[sync], events[position]):
                optional |= with_prerequisites(events, position)
    selections = [saved]
    for position in sorted(optional - saved):
        needed = with_prerequisites(events, position) - {position}
        selections += [chosen | {position} for chosen in selections if needed <= chosen]
    return selections


def journal_commits(events, is_torn):
    """`ext4_defaults`: the positions at which the last commit may be. Any sync may commit."""
    certain = 0
    for sync in syncs(events):
        needed = [at for at in range(certain, sync) if forces_commit(events[sync], events[at])]
        if needed:
            # An earlier sync may have committed that already.
            certain = min(other for other in syncs(events) if other > needed[-1]) + 1
    possible = [sync + 1 for sync in syncs(events) if sync >= certain]
    return [certain, *possible, *([len(events) + 1] if is_torn else [])]


def saves(sync, change):
    if isinstance(sync, SyncedAll):
        return sync.is_ok
    if not sync.is_ok:
        return not sync.is_old_error and creates_or_moves(change, sync.description.file)
    return any(directory == sync.description.file for directory, _ in change.after)


def may_save(sync, change):
    """The manual does not say what a sync saves that fails only to report an earlier error."""
    if isinstance(sync, SyncedAll):
        return True
    return sync.is_old_error and creates_or_moves(change, sync.description.file)


def creates_or_moves(change, file):
    return file in change.after.values()


def with_prerequisites(events, position):
    """A change, and the earlier ones without which it cannot survive."""
    change = events[position]
    entries = change.after.keys() | (change.ancestors if change.how == "rename" else set())
    removed = set(change.before.values()) - set(change.after.values())
    needed = {position}
    for earlier in reversed(changes(events, position)):
        is_related = any(entry in entries or entry[0] in removed for entry in events[earlier].after)
        if is_related and earlier not in needed:
            needed |= with_prerequisites(events, earlier)
    return needed


def forces_commit(sync, event):
    """Whether the sync has to commit the journal, if that has this event."""
    if isinstance(sync, SyncedAll):
        return sync.is_ok and not isinstance(event, Opened)
    file = sync.description.file
    match event:
        case NamesChanged(how, _, after):
            is_new = how == "create" and file in after.values()
            return sync.is_ok and (is_new or saves(sync, event))
        case Zeroed(is_truncation=True):
            return sync.is_ok and event.file == file and bool(event.sectors)
    return False
