"""A web shop: shop.py ADDRESS. The environment names its database."""

import json, socketserver, sys, time
from http.server import BaseHTTPRequestHandler
import psycopg2


def buy(sql, seat, buyer):
    if sql("select buyer from seats where seat = %s", seat):
        return {"sold": False}
    time.sleep(0.2)  # Prints the ticket.
    return {"sold": bool(sql("insert into seats values (%s, %s) on conflict do nothing returning 1", seat, buyer))}


def seats(sql):
    return sql("select seat, buyer from seats")


def pay(sql, account, order, amount):
    return sql("insert into charges values (%s, %s, %s) on conflict do nothing returning 1", account, order, amount)


def total(sql, account):
    return sql("select coalesce(sum(amount), 0) from charges where account = %s", account)[0][0]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    database = None

    def sql(self, statement, *values):
        self.database = self.database or psycopg2.connect("")
        with self.database, self.database.cursor() as cursor:
            cursor.execute(statement, values)
            return cursor.fetchall()

    def do_POST(self):
        action = {"/buy": buy, "/seats": seats, "/pay": pay, "/total": total}[self.path]
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        reply = json.dumps(action(self.sql, **request)).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((sys.argv[1], 8000), Handler).serve_forever()
