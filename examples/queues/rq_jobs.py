"""RQ with retries. Its worker uses a single queue, since only then does a dequeued job stay in Redis."""

from redis import Redis
from rq import Queue, Retry

import front

queue = Queue(connection=Redis("broker"))


def enqueue(number):
    queue.enqueue(front.work, number, retry=Retry(max=100))
