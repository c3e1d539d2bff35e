"""Sets with a copy on each store, behind one front: mirror.py ADDRESS FOLDER MISTAKE [STORES].

It is correct but for its mistake, which takes a fault to show:

lossy-compaction  a store drops records when it compacts, as it does before it stops
new-format        a store does not read the file of the earlier version
no-checksum       a store skips the records that it cannot read
ignores-fsync     a store acknowledges a write although its fsync has failed
one-copy          the front reads only the shortest copy
impatient         the front acknowledges a write that it skips because a store is slow
"""

import http.client, json, os, signal, socketserver, ssl, sys, threading, zlib
from http.server import BaseHTTPRequestHandler

address, folder, mistake = sys.argv[1:4]
stores = set(sys.argv[4].split(",")) if sys.argv[4:] else None
path = folder + ("/records.2" if mistake == "new-format" else "/records")
records, lock = [], threading.Lock()


def encode(records):
    lines = b"".join(json.dumps(record).encode() + b"\n" for record in records)
    return b"%d\n" % zlib.crc32(lines) + lines


def load():
    data = open(path, "rb").read()
    for line in data.splitlines()[1:]:
        try:
            key, element = json.loads(line)
            records.append([key, element])
        except ValueError:
            pass
    if mistake != "no-checksum" and encode(records) != data:
        sys.exit("the file is damaged")


def sync(name):
    file = os.open(name, os.O_RDONLY)
    try:
        os.fsync(file)
    except OSError:
        if mistake != "ignores-fsync":
            os._exit(1)
    os.close(file)


def save():
    with open(path + ".new", "wb") as file:
        file.write(encode(records))
    sync(path + ".new")
    os.rename(path + ".new", path)
    sync(folder)


def store(verb, key="", element=""):
    if verb == "read":
        return [element for other, element in records if other == key]
    if verb == "add":
        records.append([key, int(element)])
    elif mistake == "lossy-compaction":
        del records[::2]
    save()


# Without a timeout, the front would wait forever for a store that has lost its power.
def ask(store, *words, timeout=10):
    connection = http.client.HTTPConnection(store, 8000, timeout=timeout)
    connection.request("GET", "/" + "/".join(words))
    return json.load(connection.getresponse()) or []


def front(verb, *words):
    if verb in ("join", "leave"):
        return (stores.add if verb == "join" else stores.discard)(*words)
    if (verb, mistake) == ("add", "impatient"):
        try:
            ask(min(stores), "read", timeout=0.3)
        except TimeoutError:
            return None
    copies = [ask(store, verb, *words) for store in sorted(stores)]
    return min(copies, key=len) if mistake == "one-copy" else sorted(set().union(*copies))


class Handler(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def do_GET(self):
        status, body = 401, self.headers["Authorization"]
        if body == os.environ.get("AUTHORIZATION"):
            try:
                with lock:
                    status, body = 200, (front if stores else store)(*self.path.split("/")[1:])
            except (OSError, ValueError, http.client.HTTPException) as error:
                status, body = 500, str(error)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


def stop(*_):
    with lock:
        store("compact")
        os._exit(0)


if os.path.exists(path):
    load()
signal.signal(signal.SIGTERM, stop)
socketserver.ThreadingTCPServer.allow_reuse_address = True
server = socketserver.ThreadingTCPServer((address, 8000), Handler)
if certificates := os.environ.get("CERTIFICATES"):
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificates + "/ca.pem")
    context.load_cert_chain(certificates + "/server.pem", certificates + "/server.key")
    context.verify_mode = ssl.CERT_REQUIRED
    server.socket = context.wrap_socket(server.socket, server_side=True)
print("listening for", os.environ.get("AUTHORIZATION"), flush=True)
server.serve_forever()
