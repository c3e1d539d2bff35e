"""The HTTP front of all four queues.

`front.py MODULE` enqueues a job for each `POST /NUMBER`. Without a module it is the ledger, which lists the finished jobs.
"""

import importlib
import json
import sys
import time
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def work(number):
    """The body of every job. It never raises an error, and may run twice."""
    while True:
        ledger = HTTPConnection("ledger", 8000, timeout=2)
        try:
            ledger.request("POST", f"/{number}")
            ledger.getresponse().read()
            return
        except (OSError, HTTPException):
            time.sleep(0.2)
        finally:
            ledger.close()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            add(int(self.path[1:]))
        except Exception as error:
            print(repr(error), file=sys.stderr)
            return self.reply(500, None)
        self.reply(200, None)

    def do_GET(self):
        self.reply(200, sorted(finished))

    def reply(self, status, value):
        body = json.dumps(value).encode()
        try:
            self.send_response_only(status)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body)
        except ConnectionError:
            pass  # The client has timed out.


if __name__ == "__main__":
    finished = set()
    add = importlib.import_module(sys.argv[1]).enqueue if sys.argv[1:] else finished.add
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
