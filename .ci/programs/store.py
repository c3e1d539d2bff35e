"""A key-value store on one node, which is correct but for the mistakes that its arguments name.

unsynced    it answers before a write is on disk
wall-clock  it orders writes by the time of day, which can go back
blocks      its third write blocks all requests for eleven seconds
stuck       once its clock has jumped ahead, a thread blocks where no signal can stop it
"""

import contextlib, itertools, json, os, socketserver, sys, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, folder, mistakes = sys.argv[1], sys.argv[2], sys.argv[3:]
log = os.open(folder + "/log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
values, lock, writes = {}, threading.Lock(), itertools.count()


def store(key, written, value):
    if written >= values.get(key, (0, None))[0]:
        values[key] = (written, value)


def write(key, value):
    with lock:
        if "blocks" in mistakes and next(writes) == 2:
            time.sleep(11)
        written = time.time() if "wall-clock" in mistakes else 0
        end = os.fstat(log).st_size
        # Long lines fill the rest of a full disk soon.
        line = json.dumps([key, written, value]).ljust(999).encode() + b"\n"
        try:
            if os.write(log, line) < len(line):
                raise OSError("the disk is full")
            if "unsynced" not in mistakes:
                os.fsync(log)
        except OSError:
            os.ftruncate(log, end)
            return 507
        store(key, written, value)
        return 200


def get_stuck():
    offset = time.time() - time.monotonic()
    while time.time() - time.monotonic() < offset + 60:
        time.sleep(0.01)
    # The parent of a vfork sleeps until its child executes, and this child waits for a writer that never comes.
    os.mkfifo(folder + "/pipe")
    os.posix_spawn("/bin/true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, folder + "/pipe", os.O_RDONLY, 0)])


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        with lock if "blocks" in mistakes else contextlib.nullcontext():
            self.answer(200, values.get(self.path, (0, None))[1])

    def do_PUT(self):
        value = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer(write(self.path, value), None)

    def answer(self, status, value):
        text = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    # The usual one asks for the name of the address, which can take seconds.
    server_bind = socketserver.TCPServer.server_bind


with open(folder + "/log", "rb") as file:
    # The last line is incomplete or has zeros if the power failed while it was written.
    complete = file.read().partition(b"\0")[0].rpartition(b"\n")[0]
os.ftruncate(log, len(complete) + 1 if complete else 0)
# A killed process may have left a line that it had not synced.
os.fsync(log)
for line in complete.splitlines():
    store(*json.loads(line))
if "stuck" in mistakes:
    threading.Thread(target=get_stuck).start()
Server((address, 8000), Handler).serve_forever()
