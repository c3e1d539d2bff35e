"""A key-value store with a log and a snapshot, which reports events and assertions through the Antithesis SDK.

With the argument `log-first`, it empties its log before the snapshot is on disk.
"""

import json, os, socketserver, sys, threading, time
from http.server import BaseHTTPRequestHandler

from antithesis.assertions import always, sometimes
from antithesis.lifecycle import send_event

address, folder, order = sys.argv[1:]
lock = threading.Lock()


def load(name, empty):
    if not os.path.exists(f"{folder}/{name}"):
        return empty
    with open(f"{folder}/{name}") as file:
        return json.load(file)


def save(name, content):
    with open(f"{folder}/new", "w") as file:
        print(json.dumps(content), file=file, flush=True)
        os.fsync(file)
    os.replace(f"{folder}/new", f"{folder}/{name}")
    os.fsync(directory)


def compact():
    index = log["start"] + len(log["writes"])
    log.update(start=index, writes=[])
    if order == "log-first":
        save("log", log)
    send_event("snapshot", {"index": index})
    time.sleep(0.1)  # A real snapshot takes a while.
    save("snapshot", {"index": index, "values": values})
    save("log", log)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with lock:
            self.answer(values.get(self.path))

    def do_PUT(self):
        value = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with lock:
            log["writes"].append([self.path, value])
            save("log", log)
            values[self.path] = value
            if len(log["writes"]) >= 20:
                compact()
        self.answer(None)

    def answer(self, value):
        text = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(text)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 64


directory = os.open(folder, os.O_RDONLY)
snapshot, log = load("snapshot", {"index": 0, "values": {}}), load("log", {"start": 0, "writes": []})
always(log["start"] <= snapshot["index"], "the log has no gap", {"log": log["start"], "snapshot": snapshot["index"]})
sometimes(len(log["writes"]) > 0, "a start replays the log", {})
values = snapshot["values"] | dict(log["writes"])
Server((address, 8000), Handler).serve_forever()
