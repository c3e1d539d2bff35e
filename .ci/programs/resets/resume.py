"""Jobs that an app resumes when it starts. resume.py db IP FOLDER | resume.py app IP STYLE

Every call is repeated until it works, except, with the style `skips`, the call that takes a job back after a restart.
With `exits`, the app exits if its first call fails. With `never-starts-again`, it also leaves a lock file behind.
"""
import json, os, socket, socketserver, sqlite3, sys, threading, time
from wire import serve

role, ip, argument = sys.argv[1:]
SQL = {
    "CREATE": "insert or ignore into jobs values (?, 0)",
    "FINISH": "update jobs set done = 1 where id = ?",
    "STATUS": "select done from jobs where id = ?",
    "LIST": "select id from jobs where done = ?",
    "RECLAIM": "select ?",
}


class Session(socketserver.StreamRequestHandler):
    def handle(self):
        for verb, id in map(bytes.split, self.rfile):
            with lock:
                rows = [value for [value] in db.execute(SQL[verb.decode()], [int(id)])]
            self.wfile.write(json.dumps(rows).encode() + b"\n")


def call(verb, id, again=True):
    while True:
        try:
            with socket.create_connection((ip, 7000), timeout=3) as link:
                link.sendall(f"{verb} {id}\n".encode())
                return json.loads(link.makefile().readline())
        except (OSError, ValueError):
            if not again:
                return None
            time.sleep(0.2)


def start(id):
    threading.Timer(1, call, ["FINISH", id]).start()


def create(r):
    call("CREATE", r["value"])
    start(r["value"])
    return {"id": r["value"]}


def fetch(r):
    done = call("STATUS", r["id"])
    return {"pending": "running"} if done == [0] else {"value": int(r["id"]) if done else None}


if role == "app":
    if argument == "never-starts-again":
        open("starting.lock", "x").close()
    unfinished = call("LIST", 0, again=argument not in ("exits", "never-starts-again"))
    if unfinished is None:
        sys.exit("the database did not answer")
    if argument == "never-starts-again":
        os.remove("starting.lock")
    for id in unfinished:
        if call("RECLAIM", id, again=argument != "skips"):
            start(id)
    serve(globals())
else:
    lock, db = threading.Lock(), sqlite3.connect(argument + "/db", isolation_level=None, check_same_thread=False)
    db.executescript("pragma journal_mode = wal; create table if not exists jobs (id primary key, done); pragma wal_checkpoint")
    socketserver.TCPServer.allow_reuse_address, socketserver.TCPServer.request_queue_size = True, 128
    socketserver.ThreadingTCPServer((ip, 7000), Session).serve_forever()
