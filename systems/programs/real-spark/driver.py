"""Runs the jobs of the workload `batch` on Spark, one after the other: driver.py ADDRESS hash|random."""

import json, operator, random, sys, time, traceback
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from pyspark import SparkContext

SALTS = 4
# The jobs are tiny. This many seconds for each task of the last stage give a fault the time to hit it.
TASK_TIME = 0.3

address, salting = sys.argv[1:]
spark = SparkContext(appName="batch")
jobs, queue = {}, ThreadPoolExecutor(1)


def executors():
    """PySpark has no call for their number. The list includes the driver."""
    return len(spark._jsc.sc().statusTracker().getExecutorInfos()) - 1


def add_salt(row):
    key, ids = row
    salt = random.SystemRandom().randrange(SALTS) if salting == "random" else hash(tuple(ids)) % SALTS
    return (key, salt), ids


def apply(rows, step, number):
    if step == "key":
        return rows.map(lambda row: (row[0] % number, row[1]))
    parts = rows.map(add_salt).reduceByKey(operator.add, SALTS)
    return parts.map(lambda row: (row[0][0], row[1])).reduceByKey(operator.add, number)


def run(name, job):
    counter = spark.accumulator(0)

    def count(partition):
        time.sleep(TASK_TIME)
        for key, ids in partition:
            counter.add(len(ids))
            yield key, ids

    try:
        rows = spark.parallelize([(row, [row]) for row in range(job["rows"])], job["splits"])
        for step in job["steps"]:
            rows = apply(rows, *step)
        # Spark logs this name, for the event `last-stage`.
        output = rows.mapPartitions(count).setName(f"job {name} on {executors()} executors").collect()
        jobs[name] = dict(state="succeeded", counter=counter.value, rows=output)
    except Exception:
        traceback.print_exc()
        jobs[name] = dict(jobs[name], state="failed")


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        job = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        name, new = self.path[1:], dict(state="running", counter=0, rows=[])
        if jobs.setdefault(name, new) is new:
            queue.submit(run, name, job)
        self.do_GET()

    def do_GET(self):
        job = jobs.get(self.path[1:])
        self.send_response_only(200 if job else 404)
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(json.dumps(job).encode())


# The first tasks wait for the executors and start their Python processes, which can take longer than a whole test.
spark.range(SALTS, numSlices=SALTS).groupBy(abs).count()
ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer((address, 8000), Handler).serve_forever()
