"""What agent and backend share: a server for JSON over HTTP, and a durable log."""

import contextlib, json, os, threading
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer


class Server(ThreadingTCPServer):
    """Answers a POST to /NAME with the function of that name, one at a time. A GET is a health check."""

    allow_reuse_address = True
    request_queue_size = 200

    def __init__(self, address, **functions):
        super().__init__(address, Handler)
        self.functions, self.lock = functions, threading.Lock()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer("up")

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with self.server.lock:
            reply = self.server.functions[self.path[1:]](**request)
        self.answer(reply)

    def answer(self, reply):
        body = json.dumps(reply)
        with contextlib.suppress(ConnectionError):
            self.wfile.write(f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Log:
    """A list in a file of JSON lines."""

    def __init__(self, path):
        self.file = open(path, "a+b")
        self.file.seek(0)
        # A power failure may have torn the last line.
        lines = [line for line in self.file if line.endswith(b"\n")]
        self.file.truncate(sum(map(len, lines)))
        os.fsync(self.file)
        self.entries = [json.loads(line) for line in lines]

    def append(self, entry):
        try:
            self.file.write(json.dumps(entry).encode() + b"\n")
            self.file.flush()
            os.fsync(self.file)
        except OSError as error:
            # Only a restart shows whether the file has the entry.
            print(error, flush=True)
            os._exit(1)
        self.entries.append(entry)
