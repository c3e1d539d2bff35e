"""server.py MISTAKE REQUEST: a store in memory, which `ignores` or `repeats` every request of one type."""
import collections, copy, json, sys

mistake, target = sys.argv[1:]
lists = collections.defaultdict(list)


def execute(request, items):
    kind = request["type"]
    if kind == "dequeue":
        return {"value": items.pop(0) if items else None}
    if kind == "read_set":
        return {"value": items}
    if kind == "read":
        return {"value": sum(items)}
    items.append(next(request[name] for name in ("value", "element", "delta") if name in request))
    return {}


print("ready", flush=True)
for request in map(json.loads, sys.stdin):
    items, is_hit = lists[request.get("key")], request["type"] == target
    reply = execute(request, copy.copy(items) if is_hit and mistake == "ignores" else items)
    if is_hit and mistake == "repeats":
        execute(request, items)
    print(json.dumps({**reply, "type": request["type"] + "_ok", "in_reply_to": request["msg_id"]}), flush=True)
