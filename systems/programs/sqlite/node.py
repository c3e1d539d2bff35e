"""Registers in SQLite: node.py FILE JOURNAL_MODE SYNCHRONOUS."""

import json, os, sqlite3, sys

db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript(f"pragma synchronous = {sys.argv[3]}; pragma journal_mode = {sys.argv[2]}; pragma wal_autocheckpoint = 50")
db.execute("create table if not exists registers (key primary key, value)")
# A killed process may have left a commit that is visible but not yet durable: in the log, or as a deleted journal.
db.executescript("pragma wal_checkpoint")
os.fsync(os.open(os.path.dirname(sys.argv[1]), os.O_RDONLY))
print("ready", flush=True)
for request in map(json.loads, sys.stdin):
    reply = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"]}
    if request["type"] == "write":
        db.execute("replace into registers values (:key, :value)", request)
    elif request["type"] == "delete":
        db.execute("delete from registers where key = :key", request)
    else:
        [[reply["value"]]] = db.execute("select max(value) from registers where key = :key", request)
    print(json.dumps(reply), flush=True)
