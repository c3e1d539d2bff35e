"""A client that works under a lock in Redis: lock.py ADDRESS FENCING."""

import json, socket, sys, time

LEASE = 60_000
ACQUIRE = """
if not redis.call("SET", "lock" .. KEYS[1], ARGV[1], "NX", "PX", ARGV[2]) then return -1 end
return redis.call("INCR", "token" .. KEYS[1])"""
RELEASE = """
return redis.call("GET", "lock" .. KEYS[1]) == ARGV[1] and redis.call("DEL", "lock" .. KEYS[1]) or 0"""
ACCESS = """
local key, work, token, access, written, fencing = KEYS[1], unpack(ARGV)
if fencing == "yes" and tonumber(token) < tonumber(redis.call("GET", "fence" .. key) or 0) then return -1 end
redis.call("SET", "fence" .. key, token)
if access == "write" then redis.call("SET", "value" .. key, written) end
local value = redis.call("GET", "value" .. key) or "0"
redis.call("RPUSH", "journal" .. key, "[" .. work .. "," .. token .. ",\\"" .. access .. "\\"," .. value .. "]")
return tonumber(value)"""

connection = socket.create_connection((sys.argv[1], 6379))
replies = connection.makefile("rb")

def call(*words):
    words = [str(word).encode() for word in words]
    connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
    return reply()

def reply():
    line = replies.readline()
    if line[:1] == b":":
        return int(line[1:])
    if line[:1] == b"$":
        return replies.read(int(line[1:]) + 2)[:-2].decode()
    if line[:1] == b"*":
        return [reply() for _ in range(int(line[1:]))]
    raise ConnectionError(line)

def acquire(key, work):
    """Waits for the lock. Returns its token, or -1 if it stays taken."""
    for _ in range(100):
        token = call("EVAL", ACQUIRE, 1, key, work, LEASE)
        if token >= 0:
            break
        time.sleep(0.005)
    return token

def work(key, work):
    token = acquire(key, work)
    if token < 0:
        # Code 11 would say that Redis is unavailable, and count as an error.
        return dict(type="error", code=22, text="the lock is taken")
    read = call("EVAL", ACCESS, 1, key, work, token, "read", "", sys.argv[2])
    time.sleep(0.02)
    wrote = read < 0 or call("EVAL", ACCESS, 1, key, work, token, "write", read + 1, sys.argv[2])
    call("EVAL", RELEASE, 1, key, work)
    if read < 0 or wrote < 0:
        return dict(type="error", code=13, text="the lock has gone to another client")
    return dict(type="work_ok", token=token, read=read, wrote=wrote)

for line in sys.stdin:
    request = json.loads(line)
    if request["type"] == "work":
        answer = work(request["key"], request["work"])
    else:
        journal = call("LRANGE", "journal" + request["key"], 0, -1)
        answer = dict(type="read_ok", value=[json.loads(entry) for entry in journal])
    print(json.dumps(dict(answer, in_reply_to=request["msg_id"])), flush=True)
