"""A correct queue in SQLite, as a client program: `broker.py FOLDER SECONDS_TO_START`.

As in AMQP, only the connection that got a delivery can acknowledge it.
"""
import json, sqlite3, sys, time, uuid

time.sleep(float(sys.argv[2]))
connection = uuid.uuid4().hex
db = sqlite3.connect(sys.argv[1] + "/queue", isolation_level=None, timeout=10)
db.execute("pragma synchronous=off")
db.execute("create table if not exists messages (key, value, hidden)")
RECEIVE = """update messages set hidden = :now + 1
    where rowid = (select rowid from messages where key = :key and hidden < :now) returning value"""

for request in map(json.loads, sys.stdin):
    reply = dict(type=request["type"] + "_ok", in_reply_to=request["msg_id"])
    if request["type"] == "enqueue":
        db.execute("insert into messages values (:key, :value, 0)", request)
        # Now and then, a confirmation comes after the timeout.
        time.sleep(1.5 if request["value"] % 3 == 0 else 0)
    elif request["type"] == "receive":
        rows = db.execute(RECEIVE, dict(request, now=time.time())).fetchall()
        reply.update(value=rows[0][0] if rows else None, receipt=connection if rows else None)
        time.sleep(0.1)
    elif request["receipt"] != connection:
        reply.update(type="error", code=12, text="unknown delivery tag: it belongs to another connection")
    else:
        db.execute("delete from messages where key = :key and value = :value", request)
    print(json.dumps(reply), flush=True)
