#!/usr/bin/env python3
"""The set of threads.py with asyncio, and a task for each message."""

import asyncio
import json
import random
import sys
from typing import Any

Message = dict[str, Any]

# The keys of a dictionary keep their order.
elements: dict[int, None] = {}
acknowledged: dict[str, int] = {}


def send(source: str, destination: str, body: Message) -> None:
    print(json.dumps({"src": source, "dest": destination, "body": body}), flush=True)


async def gossip(node: str, peers: list[str]) -> None:
    while peers:
        await asyncio.sleep(random.uniform(0.05, 0.15))
        peer = random.choice(peers)
        if news := list(elements)[acknowledged.get(peer, 0) :]:
            send(node, peer, {"type": "gossip", "elements": news, "count": len(elements)})


async def handle(message: Message, tasks: asyncio.TaskGroup) -> None:
    node, sender, body = message["dest"], message["src"], message["body"]
    reply = {"type": body["type"] + "_ok"}
    match body["type"]:
        case "init":
            tasks.create_task(gossip(node, [peer for peer in body["node_ids"] if peer != node]))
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


async def main() -> None:
    reader = asyncio.StreamReader(limit=2**24)
    protocol = asyncio.StreamReaderProtocol(reader)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
    async with asyncio.TaskGroup() as tasks:
        async for line in reader:
            tasks.create_task(handle(json.loads(line), tasks))
        # The group would wait for the gossip forever.
        sys.exit()


asyncio.run(main())
