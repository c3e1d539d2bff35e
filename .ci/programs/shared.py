"""Counters in one file that several processes lock, map, read and write: shared.py FOLDER LOCK MISTAKE."""
import fcntl, json, mmap, os, random, struct, sys, time

folder, kind, mistake = sys.argv[1:]
SIZE = 1 << 16
file = os.open(folder + "/counters", os.O_RDWR | os.O_CREAT, 0o666)


def lock(is_taken):
    if kind == "ofd":
        fcntl.fcntl(file, fcntl.F_OFD_SETLKW, struct.pack("hhqqq", fcntl.F_WRLCK if is_taken else fcntl.F_UNLCK, 0, 0, 0, 0))
    elif kind != "none":
        getattr(fcntl, kind)(file, fcntl.LOCK_EX if is_taken else fcntl.LOCK_UN)


# Like LMDB, this relies on process ids that differ between the users of the folder.
if kind == "lockf":
    fcntl.lockf(os.open(folder + "/users", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, os.getpid())
os.ftruncate(file, SIZE)
os.fsync(file)
os.fsync(os.open(folder, os.O_RDONLY))
memory = mmap.mmap(file, SIZE)
print("ready", flush=True)
for request in map(json.loads, sys.stdin):
    at = int(request["key"]) * 8
    lock(True)
    [value] = struct.unpack("q", random.choice([memory[at:at + 8], os.pread(file, 8, at)]))
    if request["type"] == "add":
        time.sleep(0.005)
        new = struct.pack("q", value + request["delta"])
        if mistake == "clears-first":
            os.pwrite(file, bytes(8), at)
        if random.getrandbits(1):
            os.pwrite(file, new, at)
        else:
            memory[at:at + 8] = new
    # A read syncs too, since it may have seen the last write of a killed process.
    if mistake != "unsynced":
        os.fsync(file)
    lock(False)
    print(json.dumps({"type": request["type"] + "_ok", "value": value, "in_reply_to": request["msg_id"]}), flush=True)
