"""The app, the worker and the migration: shop.py serve|work|migrate."""

import json, sys, time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
import psycopg2, redis
import orders

queue = redis.Redis("redis", socket_timeout=1, socket_connect_timeout=1)


def sql(statement, *values):
    with closing(psycopg2.connect(connect_timeout=2, tcp_user_timeout=2000, keepalives_idle=1)) as database:
        database.autocommit = True
        cursor = database.cursor()
        cursor.execute(statement, values)
        return [row[0] for row in cursor] if cursor.description else None


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):  # /orders/CUSTOMER/ID
        customer, id = self.path.split("/")[2:]
        orders.place(sql, queue, customer, id)
        self.reply({})

    def do_GET(self):  # / or /shipped/CUSTOMER
        if self.path == "/":
            return self.reply(sql("select count(*) from orders"))
        self.reply(sql("select id from orders where shipped and customer = %s", self.path.split("/")[2]))

    def reply(self, value):
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if sys.argv[1] == "migrate":
    sql(orders.SCHEMA)
elif sys.argv[1] == "serve":
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
while sys.argv[1] == "work":
    try:
        orders.work(sql, queue)
    except (psycopg2.Error, redis.RedisError) as error:
        print(error, flush=True)
    time.sleep(0.2)
