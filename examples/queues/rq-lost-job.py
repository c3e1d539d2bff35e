"""Makes RQ lose a job with two broken connections. It needs rq and redis-server, and takes 90 seconds.

With `--control`, only the first connection breaks, and the job runs.
"""

import select
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time

from redis import Redis
from rq import Queue, Retry

# The proxy closes a connection instead of forwarding each of these messages, once and in this order.
faults = [("reply", b"the-job"), ("request", b"failed_job_count")]
if "--control" in sys.argv:
    faults.pop()


class Proxy(socketserver.BaseRequestHandler):
    def handle(self):
        with socket.socket(socket.AF_UNIX) as upstream:
            upstream.connect(path)
            routes = {self.request: ("request", upstream), upstream: ("reply", self.request)}
            while True:
                source = select.select(list(routes), [], [])[0][0]
                direction, target = routes[source]
                if not (data := source.recv(65536)):
                    return
                if faults and faults[0][0] == direction and faults[0][1] in data:
                    return print("closing a connection at", faults.pop(0), flush=True)
                target.sendall(data)


with tempfile.TemporaryDirectory() as folder:
    path = f"{folder}/redis.sock"
    processes = [subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", path, "--dir", folder], stdout=subprocess.DEVNULL)]
    try:
        time.sleep(2)
        proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        redis = Redis(unix_socket_path=path)
        job = Queue(connection=redis).enqueue("os.getpid", job_id="the-job", retry=Retry(max=100))
        url = f"redis://127.0.0.1:{proxy.server_address[1]}"
        processes.append(subprocess.Popen(["rq", "worker", "--url", url, "--quiet", "--worker-ttl", "17", "--maintenance-interval", "1"]))
        time.sleep(90)

        members = {key: redis.lrange(key, 0, -1) for key in redis.scan_iter(_type="list")}
        members |= {key: redis.zrange(key, 0, -1) for key in redis.scan_iter(_type="zset")}
        print("the worker runs:", processes[1].poll() is None)
        print("status:", job.get_status().value)
        print("queues and registries with the job:", [key.decode() for key, ids in members.items() if b"the-job" in b" ".join(ids)])
    finally:
        for process in reversed(processes):
            process.kill()
            process.wait()
