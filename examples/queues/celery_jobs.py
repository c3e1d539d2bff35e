"""Celery on Redis, with late acknowledgements and short timeouts."""

import os

from celery import Celery

import front

app = Celery(broker="redis://broker")
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_prefetch_multiplier=1,
    worker_cancel_long_running_tasks_on_connection_loss=True,
    broker_connection_max_retries=None,
    broker_transport_options={
        "visibility_timeout": 5,
        "unacked_restore_interval": 2,
        "unacked_restore_throttle": 1,
        "unacked_mutex_expire": 5,
        "socket_timeout": float(os.environ["SOCKET_TIMEOUT"]) or None,
        "socket_connect_timeout": 5,
        "health_check_interval": 5,
    },
)
enqueue = app.task(front.work).delay
