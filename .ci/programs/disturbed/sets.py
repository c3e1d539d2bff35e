"""A durable store of sets on one node. MODE adds one behaviour, which is correct or a bug."""
import collections
import http.server
import itertools
import json
import os
import sys
import threading
import time

mode, ip, folder = sys.argv[1:]
path = os.path.join(folder, "log")
has_restarted = os.path.exists(path)
# Most modes matter only after a restart.
symptom = mode if has_restarted else None

log = open(path, "a+")
lock = threading.Lock()
numbers = itertools.count(1)
serving = threading.Event()
# For each key: its elements, each with the time from which reads show it.
sets = collections.defaultdict(list)


def load():
    log.seek(0)
    for line in log:
        key, element = json.loads(line)
        sets[key].append((0, element))


def recover():
    """Runs while the port is open, and requests get status 503."""
    if symptom == "sleeps-forever":
        return
    while symptom == "spins-forever":
        pass
    while symptom == "retries-a-file-operation":
        os.mkdir(os.path.join(folder, "lock"))
        os.rmdir(os.path.join(folder, "lock"))
    while symptom == "replays-its-log" and time.thread_time() < 1:
        pass
    if symptom == "has-a-breaker":
        time.sleep(3)
    serving.set()


def hold_lease():
    while True:
        before = time.monotonic()
        time.sleep(0.1)
        if time.monotonic() - before > 3:
            print("the lease has expired", flush=True)
            os._exit(1)


def is_refused(is_write):
    number = next(numbers)
    return (
        not serving.is_set()
        or mode == "refuses-rarely" and number % 100 == 0
        or symptom == "degrades" and number % 3 == 0
        or symptom == "turns-read-only" and is_write
    )


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        if is_refused(is_write=True):
            return self.answer(503, None)
        _, key, element = self.path.split("/")
        lag = 0.5 if mode == "lags" else 0
        with lock:
            print(json.dumps([key, int(element)]), file=log, flush=True)
            os.fsync(log.fileno())
            if symptom != "stops-applying":
                sets[key].append((time.monotonic() + lag, int(element)))
        self.answer(200, {})

    def do_GET(self):
        if is_refused(is_write=False):
            return self.answer(503, None)
        with lock:
            elements = [element for due, element in sets[self.path[1:]] if due <= time.monotonic()]
        self.answer(200, elements)

    def answer(self, status, value):
        if mode == "answers-slowly":
            time.sleep(0.2)
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if symptom == "exits-at-restart":
    sys.exit("cannot read the log")
if symptom == "never-listens":
    threading.Event().wait()
while mode == "starts-slowly" and time.process_time() < 2:
    pass
load()
if symptom == "replays-twice":
    load()
if mode == "holds-a-lease":
    threading.Thread(target=hold_lease, daemon=True).start()
if mode == "works-in-the-background" and os.fork() == 0:
    while True:
        pass
http.server.ThreadingHTTPServer.request_queue_size = 64
server = http.server.ThreadingHTTPServer((ip, 8000), Handler)
threading.Thread(target=recover, daemon=True).start()
server.serve_forever()
