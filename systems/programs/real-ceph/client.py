"""Registers as objects: client.py MONITOR. The library sends each request to the primary OSD of its object."""

import errno, json, sys
import rados
from cluster import POOL, connect

cluster = connect(sys.argv[1])
objects = cluster.open_ioctx(POOL)


def error(code, text):
    return dict(type="error", code=code, text=str(text))


def read(key):
    try:
        text = objects.read(key).decode(errors="replace")
    except rados.ObjectNotFound:
        return None
    # Damaged content must reach the checker.
    return int(text) if text.isdecimal() else text


def execute(kind, key, request):
    if kind == "read":
        return dict(value=read(key))
    if kind == "write":
        objects.write_full(key, str(request["value"]).encode())
    elif (value := read(key)) is None:
        return error(20, "no such object")
    elif value != request["from"]:
        return error(22, f"it is {value}")
    else:
        with rados.WriteOpCtx() as write:
            write.assert_version(objects.get_last_version())
            write.write_full(str(request["to"]).encode())
            objects.operate_write_op(write, key)
    return {}


for line in sys.stdin:
    request = json.loads(line)
    try:
        reply = execute(request["type"], request["key"], request)
    except rados.Error as cause:
        # ERANGE: the object has a newer version than the asserted one.
        reply = error(14 if cause.errno == errno.ERANGE else 13, cause)
    print(json.dumps({"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], **reply}), flush=True)
