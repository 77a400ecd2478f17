"""A node's disk, driven through `raftq host serve`.

The requests are in crates/core/src/rules/actions/host_faults/request.rs.
"""

import json
import time

from process import Process

TIMEOUT = 60
# How long the store runs into a hang before the episode continues.
HANG_SECONDS = 0.15


class RaftqDisk:
    def __init__(self, raftq, name, directory):
        self.raftq, self.name, self.directory = raftq, name, directory
        directory.mkdir()
        self.helper = Process([raftq, "host", "serve", "/proc/self/ns/net"])
        self.is_held, self.hangs_since = False, None

    def close(self):
        self.helper.wait(TIMEOUT)

    def format(self):
        plan = {"kind": self.name, "layer": True, "sync_after_start": False}
        self._request({"Format": [str(self.directory), plan]})

    def prepare(self):
        self._request({"Write": []})

    def enter(self, command):
        """The command that runs this one on the disk, and stops itself first."""
        namespace = f"--namespace=/proc/{self.helper.pid}/ns/mnt"
        return [self.raftq, "host", "enter", "--stop", namespace, "--", *command]

    def adopt(self, pids):
        self._request({"Adopt": pids})

    def release(self):
        self._request("Release")

    def inject(self, fault, seed):
        io = {"Io": {"of": fault.of, "files": fault.files, "effect": fault.effect}}
        self._inject("fault", {"Disk": "Full" if fault.kind == "full" else io}, seed)
        self.hangs_since = time.monotonic() if fault.kind == "hang" else None

    def heal(self):
        """Returns the report of the fault, or None if it has met no operation."""
        observed = self._request({"End": "fault"})
        self.is_held, self.hangs_since = False, None
        return observed.get("Disk")

    def lose_power(self, is_torn, seed):
        """The helper responds with an error unless it has dropped what was not synced."""
        remark = self._inject("power", {"PowerFailure": {"torn": is_torn}}, seed)
        self._request({"End": "power"})
        return remark or "the power has failed"

    def is_blocking(self):
        if self.hangs_since is not None:
            return time.monotonic() > self.hangs_since + HANG_SECONDS
        # Between requests, the helper sends only the notice of a hold.
        self.is_held |= self.helper.receive(0) is not None
        return self.is_held

    def notice_error(self):
        """The helper counts errors by itself."""

    def _inject(self, rule, fault, seed):
        activation = {"rule": rule, "fault": fault, "seed": seed, "optional": False}
        return self._request({"Inject": activation})

    def _request(self, request):
        self.helper.send(json.dumps(request))
        while line := self.helper.receive(TIMEOUT):
            response = json.loads(line)
            if "Ok" in response:
                return response["Ok"]
            if "Held" not in response:
                break
            self.is_held = True
        raise RuntimeError(f"raftq's helper has failed at {request}: {line or 'no response'}")
