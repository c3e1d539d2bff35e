"""wal-reset.py FOLDER: lists in an SQLite database that several processes share.

It uses knowledge of SQLite's WAL-reset bug: it checkpoints a log that is already copied, and maps the database into memory, which
puts a system call into the gap of the race.
"""
import json, sys
import apsw

db = apsw.Connection(sys.argv[1] + "/db")
db.set_busy_timeout(500)
while True:
    try:
        db.execute("""pragma journal_mode = wal; pragma wal_autocheckpoint = 1;
            create table if not exists lists (key, value); create index if not exists keys on lists (key)""").fetchall()
        break
    except apsw.BusyError:
        pass

print("ready", flush=True)
for request in map(json.loads, sys.stdin):
    try:
        db.execute("pragma mmap_size = 100000000; pragma wal_checkpoint").fetchall()
        with db:
            for step in request["txn"]:
                if step[0] == "r":
                    step[2] = [value for [value] in db.execute("select value from lists where key = ? order by rowid", step[1:2])]
                else:
                    db.execute("insert into lists values (?, ?)", step[1:])
        reply = {"type": "txn_ok", "txn": request["txn"]}
    except apsw.Error as error:
        reply = {"type": "error", "code": 30 if isinstance(error, apsw.BusyError) else 13, "text": repr(error)}
    print(json.dumps({**reply, "in_reply_to": request["msg_id"]}), flush=True)
