"""A key-value store with a known latency, cost and outage.

Each request takes 100 ms, one sync and 1 ms of CPU time. The store holds 30 MB. After a restart it refuses requests for the seconds
that its last argument names. It prints when it answered each request and how long that took, since a busy machine adds to both.
"""

import os, socketserver, sys, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, path, recovery = sys.argv[1], sys.argv[2] + "/log", float(sys.argv[3])
serves_from = time.monotonic() + (recovery if os.path.exists(path) else 0)
log, lock = open(path, "ab", buffering=0), threading.Lock()
values = dict(line.split(b" ", 1) for line in open(path, "rb"))
ballast = b"x" * 30_000_000


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        begun, cpu = time.monotonic(), time.thread_time()
        key, written = self.path.encode(), self.rfile.read(int(self.headers["Content-Length"] or 0))
        if begun < serves_from:
            return self.answer(503, b"null")
        with lock:
            if written:
                log.write(key + b" " + written + b"\n")
                values[key] = written
            value = values.get(key, b"null")
        # This returns at once, however busy the disk is.
        os.fsync(memory)
        while time.thread_time() < cpu + 0.001:
            pass
        time.sleep(max(0, begun + 0.1 - time.monotonic()))
        self.answer(200, value)
        os.write(2, f"answered {time.monotonic()} {time.monotonic() - begun}\n".encode())

    do_PUT = do_GET

    def answer(self, status, body):
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


class Server(ThreadingHTTPServer):
    # The usual one asks for the name of the address, which can take seconds.
    server_bind = socketserver.TCPServer.server_bind
    request_queue_size = 64


memory = os.memfd_create("synced")
Server((address, 8000), Handler).serve_forever()
