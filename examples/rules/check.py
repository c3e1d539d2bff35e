import json, sys

requests, sales = {}, {}
for event in map(json.loads, open(sys.argv[1])):
    if event.get("f") != "buy":
        continue
    if event["type"] == "invoke":
        requests[event["process"]] = event["value"]
    elif event["type"] == "ok" and event["value"]["sold"]:
        sales.setdefault(requests[event["process"]]["seat"], []).append(event["index"])
for seat, ops in sales.items():
    if len(ops) > 1:
        print(json.dumps({"anomaly": "sold-twice", "message": f"seat {seat} has {len(ops)} buyers", "ops": ops}))
