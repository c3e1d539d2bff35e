"""Serves the workload `stream` from the files of a Flink job: gateway.py ADDRESS FOLDER JOBMANAGER."""

import itertools, json, sys, threading
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from urllib.request import Request, urlopen

PAGE = 500

address, folder, jobmanager = sys.argv[1], Path(sys.argv[2]), sys.argv[3]
lock, numbers = threading.Lock(), itertools.count()
# The committed files, in the order in which they were first seen. A cursor is a position in this list.
committed = []


def emit(id, key, time):
    with lock:
        (folder / "record").write_text(f"{id} {key} {time}\n")
        (folder / "record").rename(folder / "input" / f"{next(numbers):010}")


def results(cursor):
    """Each pass reads the files again, so that the checker sees if one has changed or is gone."""
    with lock:
        committed.extend(sorted(set(folder.glob("output/**/part-*")) - set(committed)))
    page = dict(counts=[], windows=[], late=[])
    while cursor < len(committed) and len(page["counts"]) < PAGE:
        file, cursor = committed[cursor], cursor + 1
        for line in file.read_text().splitlines() if file.exists() else []:
            output, row = line.split(" ", 1)
            page[output].append(json.loads(row))
    return dict(page, cursor=cursor)


def ask(method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = Request(f"http://{jobmanager}:8081/jobs/{path}", data, {"Content-Type": "application/json"}, method=method)
    return json.load(urlopen(request, timeout=5))


def job():
    return ask("GET", "")["jobs"][0]["id"]


def savepoint():
    ask("POST", f"{job()}/savepoints", {"target-directory": (folder / "savepoints").as_uri()})


def rescale(parallelism):
    path = f"{job()}/resource-requirements"
    vertices = ask("GET", path)
    for vertex in ask("GET", job())["vertices"]:
        vertices[vertex["id"]]["parallelism"]["upperBound"] = min(parallelism, vertex["maxParallelism"])
    ask("PUT", path, vertices)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(str(folder))

    def do_POST(self):
        operation = dict(emit=emit, results=results, savepoint=savepoint, rescale=rescale)[self.path[1:]]
        self.answer(json.dumps(operation(**json.loads(self.rfile.read(int(self.headers["Content-Length"]))))))

    def answer(self, text):
        self.send_response_only(200)
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(text.encode())


(folder / "input").mkdir()
(folder / "output").mkdir()
ThreadingTCPServer.request_queue_size = 100
ThreadingTCPServer((address, 8000), Handler).serve_forever()
