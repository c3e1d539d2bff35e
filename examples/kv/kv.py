"""A key-value store that copies every value to all nodes. Any node can serve any client."""

import argparse, http.client, json, random, threading
from concurrent.futures import ThreadPoolExecutor, as_completed
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

parser = argparse.ArgumentParser()
for name in ["--ip", "--nodes", "--data", "--answers"]:
    parser.add_argument(name, required=True)
options = parser.parse_args()

lock, pool = threading.Lock(), ThreadPoolExecutor(200)
copies, nothing = {}, [0, 0, None]
log = open(options.data + "/log", "a+")
log.seek(0)
copies.update(json.loads(line) for line in log)


def keep(key, copy):
    """Stores a copy (number, tie-breaker, value), unless this node has a later one."""
    with lock:
        if copy > copies.get(key, nothing):
            copies[key] = copy
            print(json.dumps([key, copy]), file=log, flush=True)


def send(node, method, key, copy):
    connection = http.client.HTTPConnection(node, timeout=0.5)
    connection.request(method, "/copies/" + key, json.dumps(copy))
    return json.load(connection.getresponse())


def ask_all(method, key, copy=None):
    """Asks all nodes, and returns as soon as enough of them have answered."""
    answers = []
    for call in as_completed([pool.submit(send, node, method, key, copy) for node in options.nodes.split(",")]):
        if not call.exception():
            answers.append(call.result())
        if len(answers) == int(options.answers):
            return answers
    raise ConnectionError("too few nodes have answered")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        folder, key = self.path.split("/")[1:]
        if folder == "copies":
            return self.answer(copies.get(key, nothing))
        latest = max(ask_all("GET", key))
        ask_all("PUT", key, latest)  # So that no later read returns an older value.
        self.answer({"value": latest[2]})

    def do_PUT(self):
        folder, key = self.path.split("/")[1:]
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if folder == "copies":
            keep(key, body)
        else:
            latest = max(ask_all("GET", key))
            ask_all("PUT", key, [latest[0] + 1, random.random(), body["value"]])
        self.answer("done")

    def answer(self, body):
        text = json.dumps(body).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


ThreadingTCPServer.allow_reuse_address = True  # A killed node starts again on the same port.
ThreadingTCPServer.request_queue_size = 100
ThreadingTCPServer((options.ip, 8000), Handler).serve_forever()
