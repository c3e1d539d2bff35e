"""Registers as objects: client.py MONITOR. The library sends each request to the primary OSD of its object."""

import json, sys
import rados
from cluster import POOL, connect

cluster = connect(sys.argv[1])
objects = cluster.open_ioctx(POOL)
for line in sys.stdin:
    request = json.loads(line)
    reply = dict(type=request["type"] + "_ok", in_reply_to=request["msg_id"])
    try:
        if request["type"] == "write":
            objects.write_full(request["key"], str(request["value"]).encode())
        else:
            text = objects.read(request["key"]).decode(errors="replace")
            # Damaged content must reach the checker.
            reply["value"] = int(text) if text.isdecimal() else text
    except rados.Error as error:
        is_absent = request["type"] == "read" and isinstance(error, rados.ObjectNotFound)
        reply.update(type="error", code=20 if is_absent else 13, text=str(error))
    print(json.dumps(reply), flush=True)
