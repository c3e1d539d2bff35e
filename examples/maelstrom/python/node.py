"""A node that speaks Maelstrom's protocol: the library of the programs in this folder.

A program calls `run` with a function for each type of request. Its first argument, if it has one, names a mistake to make:
`has_bug` returns whether it does.
"""

import itertools
import json
import queue
import sys
import threading
import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

Body = dict[str, Any]
Message = dict[str, Any]  # Has the fields `src`, `dest` and `body`.
Handlers = Mapping[str, Callable[[Message], object]]

me = ""  # The name of this node.
nodes: list[str] = []  # The names of all nodes.

# A node that restarts must not use the numbers of its last life again.
_numbers = itertools.count(time.time_ns())
_callbacks: dict[int, Callable[[Body], object]] = {}
_seen: set[tuple[str, int]] = set()


def has_bug(name: str) -> bool:
    return name in sys.argv[1:]


def others() -> list[str]:
    """The names of the other nodes."""
    return [node for node in nodes if node != me]


def send(dest: str, body: Body) -> None:
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def reply(request: Message, body: Body) -> None:
    send(request["src"], {**body, "in_reply_to": request["body"]["msg_id"]})


def ask(dest: str, body: Body, then: Callable[[Body], object]) -> None:
    """Sends a request, and calls `then` with the body of its reply."""
    number = next(_numbers)
    _callbacks[number] = then
    send(dest, {**body, "msg_id": number})


def wait_for_init() -> None:
    """Returns when `me` and `nodes` are set. Drops the messages that arrive before `init`."""
    while not me:
        message = json.loads(sys.stdin.readline() or sys.exit())
        if message["body"]["type"] == "init":
            _handle(message, {})


def run(
    handlers: Handlers,
    tick: Callable[[], object] | None = None,
    interval: float = 0.1,
    after_batch: Callable[[], object] | None = None,
) -> None:
    """Calls the handler of each message, and `tick` after each interval, one at a time.

    The messages and ticks that are waiting at the same time are a batch. `after_batch` can do work once for all of them.
    """
    events: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()

    def read() -> None:
        for line in sys.stdin:
            events.put(partial(_handle, json.loads(line), handlers))
        events.put(sys.exit)

    def count_time() -> None:
        while tick:
            time.sleep(interval)
            events.put(tick)

    wait_for_init()
    threading.Thread(target=read, daemon=True).start()
    threading.Thread(target=count_time, daemon=True).start()
    while True:
        events.get()()
        for _ in range(events.qsize()):
            events.get()()
        if after_batch:
            after_batch()


def _handle(message: Message, handlers: Handlers) -> None:
    global me, nodes
    body = message["body"]
    if body["type"] == "init":
        me, nodes = body["node_id"], body["node_ids"]
        reply(message, {"type": "init_ok"})
    elif "in_reply_to" in body:
        _callbacks.pop(body["in_reply_to"], lambda body: None)(body)
    elif (message["src"], body.get("msg_id")) not in _seen:
        # The network may deliver a request twice.
        if "msg_id" in body:
            _seen.add((message["src"], body["msg_id"]))
        handlers[body["type"]](message)
