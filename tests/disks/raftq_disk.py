"""A disk of raftq, driven through the protocol of `raftq host serve`."""

import json
import subprocess

ALWAYS = 2**64 - 1


class RaftqDisk:
    """A helper keeps the kind of its first disk, so each kind has a helper of its own."""

    def __init__(self, raftq, directory):
        self.raftq, self.directory = raftq, directory
        self.helpers = {}
        self.helper = None
        directory.mkdir()

    def close(self):
        for helper in self.helpers.values():
            helper.communicate()

    @property
    def namespace(self):
        return f"/proc/{self.helper.pid}/ns/mnt"

    def format(self, kind):
        if kind not in self.helpers:
            command = [self.raftq, "host", "serve", "/proc/self/ns/net"]
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
            self.helpers[kind] = subprocess.Popen(command, **pipes)
        self.helper = self.helpers[kind]
        plan = {"kind": kind, "layer": True, "sync_after_start": False}
        self._request({"Format": [str(self.directory), plan]})

    def prepare(self):
        self._request({"Write": []})

    def adopt(self, pids):
        self._request({"Adopt": pids})

    def release(self):
        self._request("Release")

    def fail(self, what, files):
        """Fails each `write` or `sync` of the files that match the pattern, or of all for None."""
        self.heal()
        fault = {"of": [what.capitalize()], "files": files, "effect": {"Error": ALWAYS}}
        # A sequence need not have an operation that the fault meets.
        self._inject("error", {"Disk": {"Io": fault}}, 0, optional=True)

    def heal(self):
        self._request({"End": "error"})

    def lose_power(self, torn_seed):
        self.heal()
        self._inject("power", {"PowerFailure": {"torn": torn_seed is not None}}, torn_seed or 0)
        self._request({"End": "power"})

    def has_aborted(self):
        return False

    def _inject(self, rule, fault, seed, optional=False):
        request = {"rule": rule, "fault": fault, "seed": seed, "optional": optional}
        self._request({"Inject": request})

    def _request(self, request):
        print(json.dumps(request), file=self.helper.stdin, flush=True)
        response = json.loads(self.helper.stdout.readline() or '{"Err": "the helper has ended"}')
        if "Err" in response:
            raise RuntimeError(f"{request}: {response['Err']}")
