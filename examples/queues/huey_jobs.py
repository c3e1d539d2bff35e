"""Huey on Redis. It has no acknowledgements, but can enqueue a job again when a shutdown interrupts it."""

from huey import RedisHuey, signals

import front

huey = RedisHuey(host="broker", socket_timeout=5, results=False)
enqueue = huey.task(retries=100)(front.work)
huey.signal(signals.SIGNAL_INTERRUPTED)(lambda _signal, task: huey.enqueue(task))
