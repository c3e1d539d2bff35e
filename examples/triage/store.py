import os, sqlite3, sys
from http.server import BaseHTTPRequestHandler, HTTPServer

os.chdir(sys.argv[2])
open("store.lock", "x")
db = sqlite3.connect("store.db", isolation_level=None)
db.execute("create table if not exists kv (key primary key, value)")

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        key, _, value = self.path[1:].partition("/")
        if value:
            db.execute("replace into kv values (?, ?)", (key, value))
        row = db.execute("select value from kv where key = ?", (key,)).fetchone()
        body = b'{"value": %s}' % (row[0] if row else "null").encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
