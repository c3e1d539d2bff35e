"""Procrastinate, with a periodic task that retries the jobs of dead workers. As a script, it is the worker."""

import logging

from procrastinate import App, PsycopgConnector

import front

DATABASE = "host=broker user=postgres connect_timeout=5 keepalives_idle=3 keepalives_interval=1 tcp_user_timeout=5000"
app = App(connector=PsycopgConnector(conninfo=DATABASE))
job = app.task(name="work", retry=True)(front.work)


# The sixth field is for seconds.
@app.periodic(cron="* * * * * */5")
@app.task(name="rescue", queueing_lock="rescue")
async def rescue(timestamp):
    for stalled in await app.job_manager.get_stalled_jobs(seconds_since_heartbeat=6):
        await app.job_manager.retry_job(stalled)


def enqueue(number):
    job.defer(number=number)


if __name__ == "__main__":
    logging.basicConfig(level="INFO")
    app.run_worker(update_heartbeat_interval=2, stalled_worker_timeout=6)
else:
    app.open()
