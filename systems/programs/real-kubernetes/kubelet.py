"""A stand-in for the kubelet: kubelet.py NODE ADDRESS FOLDER API_SERVER TOKEN HAS_FINALIZER.

It admits the pods of its node if they fit, reports their status, and completes their deletion. A run is only a record on disk,
which survives a restart as a container does. It answers `inspect` itself, and passes `apply` and `list` to the API server.
"""

import http.server, json, sqlite3, sys, threading, time
from api import PODS, Api, instance, resources

CAPACITY = dict(cpu=4, mem=8)
TASK_SECONDS = 1
POLL_SECONDS = 0.3
PHASES = dict(running="Running", finished="Succeeded", rejected="Failed", killed="Failed")

node, address, folder, server, token, has_finalizer = sys.argv[1:]
api = Api(server, token, ["rashomon.test/kubelet"] if has_finalizer == "true" else [])
disk = sqlite3.connect(f"{folder}/runs.db", isolation_level=None)
disk.executescript("pragma journal_mode = wal; create table if not exists runs (id primary key, run)")
runs = {uid: json.loads(run) for uid, run in disk.execute("select * from runs")}
deadlines = {}


def record(run, state):
    run = dict(run, state=state)
    disk.execute("replace into runs values (?, ?)", (run["id"], json.dumps(run)))
    runs[run["id"]] = run


def running():
    return [run for run in runs.values() if run["state"] == "running"]


def admit(pod):
    labels = pod["metadata"]["labels"]
    numbers = {name: int(labels[name]) for name in ("cpu", "mem", "version")}
    run = dict(instance(pod), run=len(runs), kind=labels["kind"], **numbers)
    fits = all(sum(each[name] for each in [run, *running()]) <= limit for name, limit in CAPACITY.items())
    # Never `conflict`: all schedulers have the same name, so they must act as one.
    record(run, "running" if fits else "rejected")


def report(pod):
    metadata, phase = pod["metadata"], pod["status"]["phase"]
    path, uid = f"{PODS}/{metadata['name']}", metadata["uid"]
    if "deletionTimestamp" in metadata or phase in ("Succeeded", "Failed"):
        if metadata.pop("finalizers", None):
            api.call("PUT", path, pod, allow=[404, 409])
        api.call("DELETE", path, dict(gracePeriodSeconds=0, preconditions=dict(uid=uid)), allow=[404, 409])
    elif phase != (actual := PHASES[runs[uid]["state"]]):
        pod["status"].update(phase=actual, conditions=[dict(type="Ready", status=str(actual == "Running"))])
        api.call("PUT", f"{path}/status", pod, allow=[404, 409])


def sync():
    """Runs end before others start, and before their end is reported. So what the control plane counts as free is free."""
    pods = api.call("GET", f"{PODS}?fieldSelector=spec.nodeName%3D{node}")["items"]
    wanted = {pod["metadata"]["uid"]: pod for pod in pods if "deletionTimestamp" not in pod["metadata"]}
    now = time.monotonic()
    for run in running():
        if run["id"] not in wanted:
            record(run, "killed")
        elif run["kind"] == "task" and now > deadlines.setdefault(run["id"], now + TASK_SECONDS):
            record(run, "finished")
    for uid, pod in wanted.items():
        if uid not in runs:
            admit(pod)
    if api.finalizers:
        # A deleted pod cannot be bound any more, so any kubelet may release it.
        unbound = api.call("GET", f"{PODS}?fieldSelector=spec.nodeName%3D")["items"]
        pods += [pod for pod in unbound if "deletionTimestamp" in pod["metadata"]]
    for pod in pods:
        report(pod)


def register():
    api.call("GET", "/api/v1/namespaces/default")
    status = dict(capacity=dict(resources(CAPACITY), pods="110"))
    api.call("POST", "/api/v1/nodes", dict(metadata=dict(name=node), status=status), allow=[409])


def inspect(request):
    shown = [run for run in runs.copy().values() if run["run"] >= request["from"] or run["state"] == "running"]
    return dict(capacity=CAPACITY, runs=shown)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            status, reply = 200, {"/apply": api.apply, "/list": api.list, "/inspect": inspect}[self.path](request)
        except OSError as error:
            status, reply = 500, str(error)
        body = json.dumps(reply).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)


def retry(action):
    while True:
        time.sleep(POLL_SECONDS)
        try:
            return action()
        except OSError as error:
            print(error, file=sys.stderr)


if not runs:
    retry(register)
threading.Thread(target=http.server.ThreadingHTTPServer((address, 8000), Handler).serve_forever, daemon=True).start()
while True:
    retry(sync)
