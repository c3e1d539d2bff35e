"""Counters whose writers exit in the middle of a write: dying.py FOLDER.

The parent repeats a write only if it cannot read the result, and then syncs. So no acknowledged add may be lost.
"""
import json, mmap, os, struct, sys, threading

file = os.open(sys.argv[1] + "/counters", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 1 << 16)
memory = mmap.mmap(file, 1 << 16)
os.fsync(file)
os.fsync(os.open(sys.argv[1], os.O_RDONLY))


def write_and_exit(data, at):
    # With one CPU, this keeps the server of the disk from taking the request.
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    threading.Thread(target=os.pwrite, args=[file, data, at]).start()
    for _ in range(20):
        os.sched_yield()
    os._exit(0)


print("ready", flush=True)
for request in map(json.loads, sys.stdin):
    at = int(request["key"]) * 8
    [value] = struct.unpack("q", os.pread(file, 8, at))
    if request["type"] == "add":
        new = struct.pack("q", value + request["delta"])
        # The child's write stays in the cache reliably only if the file is mapped, and has just been written.
        os.pwrite(file, b"x", 60000)
        if os.fork() == 0:
            write_and_exit(new, at)
        os.wait()
        if os.pread(file, 8, at) != new:
            os.pwrite(file, new, at)
    os.fsync(file)
    print(json.dumps({"type": request["type"] + "_ok", "value": value, "in_reply_to": request["msg_id"]}), flush=True)
