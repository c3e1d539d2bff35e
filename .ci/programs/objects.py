"""A store of objects with ETags, in memory: objects.py IP STYLE.

| style | behaviour |
|---|---|
| `correct` | keeps every object |
| `ignores-etags` | writes although `If-Match` names another version |
| `revives` | brings an object back 50 ms after its delete |
| `evicts` | forgets every third change of an object, and the object with it |
| `evicts-to-old` | has the previous object again 100 ms after a change |
| `forgets` | stores nothing |
"""

import itertools
import sys
import time
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer

IP, STYLE = sys.argv[1:]


@dataclass
class Change:
    """A write, or a delete if it has no body."""

    body: bytes | None
    etag: str
    at: float


changes: dict[str, list[Change]] = {}
numbers = itertools.count()


def current(path: str) -> Change | None:
    *earlier, last = [None, *changes.get(path, [])]
    if last is None or STYLE == "forgets":
        return None
    age = time.monotonic() - last.at
    if STYLE == "evicts" and len(earlier) % 3 == 0:
        return None
    is_undone = (STYLE == "evicts-to-old" and age > 0.1) or (STYLE == "revives" and last.body is None and age > 0.05)
    found = earlier[-1] if is_undone else last
    return found if found and found.body else None


class Objects(BaseHTTPRequestHandler):
    def answer(self, status: int, etag: str = "", body: bytes = b"") -> None:
        self.send_response(status)
        if etag:
            self.send_header("ETag", etag)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def change(self, body: bytes | None) -> None:
        etag = f'"{next(numbers)}"'
        changes.setdefault(self.path, []).append(Change(body, etag, time.monotonic()))
        self.answer(200, etag)

    def do_GET(self) -> None:
        if found := current(self.path):
            self.answer(200, found.etag, found.body or b"")
        else:
            self.answer(404)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        found, expected = current(self.path), self.headers["If-Match"]
        if expected and STYLE != "ignores-etags" and (found is None or found.etag != expected):
            self.answer(412)
        else:
            self.change(body)

    def do_DELETE(self) -> None:
        if current(self.path):
            self.change(None)
        else:
            self.answer(404)

    def log_message(self, *_: object) -> None:
        pass


HTTPServer.request_queue_size = 64
HTTPServer((IP, 8000), Objects).serve_forever()
