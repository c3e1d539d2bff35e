"""Registers in LMDB: lmdb-node.py FOLDER."""

import json, lmdb, sys

db = lmdb.open(sys.argv[1], map_size=1 << 28)
# A killed process may have left a commit that is visible but not yet durable.
db.sync(True)
print("ready", flush=True)
for request in map(json.loads, sys.stdin):
    reply = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"]}
    with db.begin(write=request["type"] == "write") as transaction:
        if request["type"] == "write":
            transaction.put(request["key"].encode(), json.dumps(request["value"]).encode())
        else:
            reply["value"] = json.loads(transaction.get(request["key"].encode(), b"null"))
    print(json.dumps(reply), flush=True)
