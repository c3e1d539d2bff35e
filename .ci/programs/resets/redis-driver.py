"""Sets as lists in Redis, through redis-py: redis-driver.py IP RETRIES. It has no timeout of its own."""
import json, sys
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

client = redis.Redis(sys.argv[1], retry=Retry(NoBackoff(), int(sys.argv[2])), retry_on_error=[redis.ConnectionError])
for request in map(json.loads, sys.stdin):
    reply = {"type": request["type"] + "_ok"}
    try:
        if request["type"] == "add":
            client.rpush(request["key"], request["element"])
        else:
            reply["value"] = [int(element) for element in client.lrange(request["key"], 0, -1)]
    except redis.RedisError as error:
        reply = {"type": "error", "code": 13, "text": repr(error)}
    print(json.dumps({**reply, "in_reply_to": request["msg_id"]}), flush=True)
