"""A decoder program for JSON. FLAW in the environment makes it fail with the second leader."""

import json
import os
import sys
import time

assert os.geteuid() != 0
flaw, first = os.environ.get("FLAW"), None
for line in sys.stdin:
    data = bytes.fromhex(json.loads(line)["hex"])
    message = json.loads(data)
    if message.get("Type") == "AppendEntries":
        first = first or message["Args"]["Term"]
        if flaw and message["Args"]["Term"] > first:
            time.sleep({"hangs": 100}[flaw])
    print(json.dumps({"used": len(data), "message": message}))
