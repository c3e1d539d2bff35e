"""Sets whose adds wait in a queue: `queued-sets.py IP SECONDS_PER_ADD DROPPED_ELEMENT`."""
import collections, json, queue, socketserver, sys, threading, time
from http.server import BaseHTTPRequestHandler

ip, cost, dropped = sys.argv[1:]
adds = queue.Queue()
sets = collections.defaultdict(list)


def work():
    while True:
        key, element = adds.get()
        time.sleep(float(cost))
        if element != dropped:
            sets[key].append(int(element))


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        verb, key, *element = self.path.split("/")[1:]
        if verb == "add":
            adds.put((key, *element))
        body = json.dumps(sets[key]).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


threading.Thread(target=work, daemon=True).start()
socketserver.ThreadingTCPServer((ip, 8000), Handler).serve_forever()
