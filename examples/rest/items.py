"""An API that stores items: items.py ADDRESS DATABASE. It answers before it has committed an item."""

import json, sqlite3, sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from uuid import uuid4

ITEMS_PER_COMMIT = 50

db = sqlite3.connect(sys.argv[2])
db.execute("create table if not exists items (id primary key, title)")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):  # /items
        item = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        item["id"] = str(uuid4())
        db.execute("insert into items values (:id, :title)", item)
        if db.total_changes % ITEMS_PER_COMMIT == 0:
            db.commit()
        self.reply(201, item)

    def do_GET(self):  # /items/ID
        row = db.execute("select title from items where id = ?", [self.path.split("/")[2]]).fetchone()
        if row:
            self.reply(200, {"title": row[0]})
        else:
            self.reply(404, {})

    def reply(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer.request_queue_size = 100
HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
