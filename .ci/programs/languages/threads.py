#!/usr/bin/env python3
"""A grow-only set for Maelstrom, with a thread for each message.

A node keeps its elements in the order of their arrival. At random times, it sends a random peer those that
the peer has not acknowledged. The other programs in this folder do the same.
"""

import json
import random
import sys
import threading
import time
from typing import Any

Message = dict[str, Any]

lock = threading.Lock()
output_lock = threading.Lock()
# The keys of a dictionary keep their order.
elements: dict[int, None] = {}
acknowledged: dict[str, int] = {}


def send(source: str, destination: str, body: Message) -> None:
    with output_lock:
        print(json.dumps({"src": source, "dest": destination, "body": body}), flush=True)


def gossip(node: str, peers: list[str]) -> None:
    while peers:
        time.sleep(random.uniform(0.05, 0.15))
        peer = random.choice(peers)
        with lock:
            news, count = list(elements)[acknowledged.get(peer, 0) :], len(elements)
        if news:
            send(node, peer, {"type": "gossip", "elements": news, "count": count})


def handle(message: Message) -> None:
    node, sender, body = message["dest"], message["src"], message["body"]
    reply = {"type": body["type"] + "_ok"}
    with lock:
        match body["type"]:
            case "init":
                peers = [peer for peer in body["node_ids"] if peer != node]
                threading.Thread(target=gossip, args=(node, peers), daemon=True).start()
            case "add":
                elements[body["element"]] = None
            case "read":
                reply["value"] = list(elements)
            case "gossip":
                elements.update(dict.fromkeys(body["elements"]))
                reply["count"] = body["count"]
            case "gossip_ok":
                acknowledged[sender] = max(acknowledged.get(sender, 0), body["count"])
                return
    if "msg_id" in body:
        reply["in_reply_to"] = body["msg_id"]
    send(node, sender, reply)


for line in sys.stdin:
    threading.Thread(target=handle, args=(json.loads(line),)).start()
