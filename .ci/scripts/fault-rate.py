#!/usr/bin/env python3
"""fault-rate.py SCHEDULE: prints how many faults of connections a run injected per minute."""

import json, sys

faults = [entry for entry in map(json.loads, open(sys.argv[1])) if entry.get("event") == "intent"]
kinds = "reset", "stall", "blackhole"
times = [after["time"] - fault["time"] for fault, after in zip(faults, faults[1:]) if fault["fault"]["fault"] in kinds]
print(f"{len(times) * 60e9 / max(sum(times), 1):.0f} faults of connections a minute in their rounds, with the recovery checks")
