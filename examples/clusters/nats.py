"""Changes the stream of a test: nats.py step-down IP, or nats.py replicas IP COUNT."""

import json
import socket
import sys
import uuid

action, ip, *count = sys.argv[1:]


def request(operation, body=""):
    """Sends one request to the API of JetStream. Raises OSError unless it succeeds."""
    inbox = uuid.uuid4().hex
    with socket.create_connection((ip, 4222), timeout=3) as connection:
        subject = f"$JS.API.STREAM.{operation}.rashomon"
        connection.sendall(f"CONNECT {{}}\r\nSUB {inbox} 1\r\nPUB {subject} {inbox} {len(body)}\r\n{body}\r\n".encode())
        for line in connection.makefile():
            if line.startswith("{"):
                reply = json.loads(line)
                if "error" in reply:
                    raise OSError(reply["error"])
                return reply
    raise OSError("the server closed the connection")


if action == "step-down":
    request("LEADER.STEPDOWN")
else:
    config = request("INFO")["config"]
    request("UPDATE", json.dumps({**config, "num_replicas": int(count[0])}))
