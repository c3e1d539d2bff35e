"""Makes two Procrastinate workers hang with one half-open connection. It takes a minute.

Usage: procrastinate-hang.py PORT, for a new PostgreSQL server on 127.0.0.1 that trusts the user `postgres`.
"""

import multiprocessing
import re
import select
import socket
import socketserver
import sys
import threading

import psycopg
from procrastinate import App, PsycopgConnector

PORT = int(sys.argv[1])
half_open = []


class Proxy(socketserver.BaseRequestHandler):
    """Closes the worker's side of the connection that returns the job. The server's side stays open."""

    def handle(self):
        upstream = socket.create_connection(("127.0.0.1", PORT))
        while True:
            source = select.select([self.request, upstream], [], [])[0][0]
            if not (data := source.recv(65536)):
                return upstream.close()
            if source is upstream and b"the-job" in data and not half_open:
                return half_open.append(upstream)
            (self.request if source is upstream else upstream).sendall(data)


def app(port):
    return App(connector=PsycopgConnector(conninfo=f"host=127.0.0.1 port={port} user=postgres sslmode=disable"))


with app(PORT).open() as direct:
    direct.schema_manager.apply_schema()
    direct.configure_task("the-job").defer()

proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy)
first, second = (multiprocessing.get_context("fork").Process(target=app(port).run_worker) for port in (proxy.server_address[1], PORT))
first.start()
threading.Thread(target=proxy.serve_forever, daemon=True).start()
first.join(45)
second.start()
second.join(15)
print("exit code of the first worker:", first.exitcode)
with psycopg.connect(host="127.0.0.1", port=PORT, user="postgres") as database:
    for state, wait, query in database.execute(
        "select state, wait_event_type, query from pg_stat_activity where state <> 'idle' and pid <> pg_backend_pid()"
    ):
        print(state, wait, *re.findall(r"procrastinate_\w+", query), sep=" | ")
first.kill()
second.kill()
