"""Registers in several shards: `shards.py router IP SHARD...` or `shards.py replica IP DIR REPLICAS STYLE`.

The leader of a shard is the first replica that is alive. It reads and writes at a majority, as in ABD, so two
leaders do no harm. In the style `reads-alone`, a leader without a majority answers a read from its own copy.
That shows only if a router reaches both sides of a partition inside the shard.
"""
import http.client, json, os, queue, random, socket, sys, threading, time, uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT = 8000
HEARTBEAT, SILENCE, QUORUM_TIMEOUT = 0.25, 1.0, 0.2
UNWRITTEN = [[0, ""], None]
REFUSED, UNKNOWN = (503, None), (500, None)


class Router:
    def __init__(self, *shards):
        self.shards = [shard.split(",") for shard in shards]

    def handle(self, method, path):
        if path == "/ready":
            return 200, None
        replicas = self.shards[int(path.split("/")[2]) % len(self.shards)]
        for replica in random.sample(replicas, len(replicas)):
            connection = http.client.HTTPConnection(replica, PORT, timeout=0.2)
            try:
                connection.connect()
            except OSError:
                continue
            try:
                connection.sock.settimeout(0.6)
                connection.request(method, path)
                reply = connection.getresponse()
                if reply.status != 503:
                    return reply.status, json.load(reply)["value"]
            except (OSError, ValueError, http.client.HTTPException):
                return UNKNOWN
            finally:
                connection.close()
        return REFUSED


class Replica:
    def __init__(self, ip, folder, replicas, style):
        self.ip, self.replicas, self.style = ip, replicas.split(","), style
        self.heard = dict.fromkeys(self.replicas, time.monotonic())
        self.registers, self.calls = {}, {}
        self.log = open(folder + "/log", "a+")
        os.fsync(os.open(folder, os.O_RDONLY))
        self.recover()
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((ip, PORT))
        for task in self.receive, self.send_heartbeats:
            threading.Thread(target=task, daemon=True).start()

    def recover(self):
        os.fsync(self.log.fileno())
        self.log.seek(0)
        for line in self.log:
            try:
                key, entry = json.loads(line)
            except ValueError:
                continue  # A power failure has torn this record.
            self.registers[key] = entry

    def send(self, replica, **message):
        try:
            self.socket.sendto(json.dumps(message).encode(), (replica, PORT))
        except OSError:
            pass

    def send_heartbeats(self):
        while True:
            for replica in self.replicas:
                self.send(replica)
            time.sleep(HEARTBEAT)

    def receive(self):
        while True:
            data, (sender, _) = self.socket.recvfrom(4096)
            message = json.loads(data)
            self.heard[sender] = time.monotonic()
            if "key" in message:
                self.send(sender, id=message["id"], entry=self.store(message["key"], message["entry"]))
            elif replies := self.calls.get(message.get("id")):
                replies.put((sender, message["entry"]))

    def store(self, key, entry):
        if entry[0] > self.registers.get(key, UNWRITTEN)[0]:
            print("\n" + json.dumps([key, entry]), file=self.log, flush=True)
            os.fsync(self.log.fileno())
            self.registers[key] = entry
        return self.registers.get(key, UNWRITTEN)

    def at_majority(self, key, entry):
        """Stores an entry at a majority. Returns their newest entry, or None if too few answer."""
        call, entries = uuid.uuid4().hex, {}
        replies = self.calls[call] = queue.SimpleQueue()
        for replica in self.replicas:
            self.send(replica, id=call, key=key, entry=entry)
        try:
            while len(entries) * 2 <= len(self.replicas):
                entries.update([replies.get(timeout=QUORUM_TIMEOUT)])
            return max(entries.values(), key=lambda entry: entry[0])
        except queue.Empty:
            return None
        finally:
            del self.calls[call]

    def leads(self):
        before = self.replicas[: self.replicas.index(self.ip)]
        return all(time.monotonic() - self.heard[replica] > SILENCE for replica in before)

    def handle(self, method, path):
        if path == "/ready":
            return 200, None
        if not self.leads():
            return REFUSED
        if path == "/leader":
            return 200, None
        key, *value = path.split("/")[2:]
        entry = self.at_majority(key, UNWRITTEN)
        if entry is None and method == "GET" and self.style == "reads-alone":
            return 200, self.registers.get(key, UNWRITTEN)[1]
        if entry is None:
            return REFUSED
        if method == "PUT":
            entry = [[entry[0][0] + 1, uuid.uuid4().hex], int(value[0])]
        return (200, entry[1]) if self.at_majority(key, entry) else UNKNOWN


class Handler(BaseHTTPRequestHandler):
    def answer(self):
        status, value = node.handle(self.command, self.path)
        body = json.dumps({"value": value}).encode()
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = answer

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128


role, ip, *arguments = sys.argv[1:]
node = Router(*arguments) if role == "router" else Replica(ip, *arguments)
Server((ip, PORT), Handler).serve_forever()
