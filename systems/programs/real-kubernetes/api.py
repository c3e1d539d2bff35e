"""The apps and instances of the workload `cluster`, as objects of Kubernetes."""

import http.client, json, ssl, threading

PODS = "/api/v1/namespaces/default/pods"
STATES = dict(Pending="pending", Running="running", Succeeded="finished", Failed="failed")
# The API server signs its own certificate.
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


class Api(threading.local):
    """A connection to the API server for each thread."""

    def __init__(self, address, token, finalizers):
        self.finalizers = finalizers
        self.connection = http.client.HTTPSConnection(address, 6443, timeout=4, context=TLS)
        self.headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def call(self, method, path, body=None, allow=()):
        """Returns the reply, or None for a status in `allow`. Any other failure is an OSError."""
        try:
            self.connection.request(method, path, body and json.dumps(body), self.headers)
            response = self.connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            raise OSError(f"{method} {path}: {error}") from error
        if response.status in allow:
            return None
        if response.status >= 300:
            raise OSError(f"{method} {path}: status {response.status}: {text}")
        return json.loads(text)

    def apply(self, app):
        """Writes an app by compare-and-set, so that a late request never replaces a newer generation."""
        kind = "statefulsets" if app["kind"] == "stateful" else "deployments"
        path, name = f"/apis/apps/v1/namespaces/default/{kind}", f"app-{app['app']}"
        priority = dict(metadata=dict(name=priority_class(app)), value=app["priority"])
        self.call("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", priority, allow=[409])
        while True:
            old = self.call("GET", f"{path}/{name}", allow=[404])
            metadata = old["metadata"] if old else dict(name=name)
            if old and int(metadata["labels"]["generation"]) >= app["generation"]:
                return {}
            metadata["labels"] = dict(generation=str(app["generation"]))
            new = dict(metadata=metadata, spec=spec(app, self.finalizers))
            method, target = ("PUT", f"{path}/{name}") if old else ("POST", path)
            if self.call(method, target, new, allow=[409]):
                return {}

    def list(self, request):
        pods = self.call("GET", f"{PODS}?labelSelector=tenant%3D{request['tenant']}")["items"]
        return dict(share=0, preempts=True, instances=[instance(pod) for pod in pods])


def spec(app, finalizers):
    labels = {name: str(app[name]) for name in ("app", "tenant", "kind", "cpu", "mem", "version")}
    container = dict(name="app", image="none", resources=dict(requests=resources(app)))
    pod = dict(containers=[container], priorityClassName=priority_class(app))
    own = dict(podManagementPolicy="Parallel") if app["kind"] == "stateful" else dict(revisionHistoryLimit=0)
    return dict(
        own,
        replicas=app["replicas"],
        selector=dict(matchLabels=dict(app=labels["app"])),
        template=dict(metadata=dict(labels=labels, finalizers=finalizers), spec=pod),
    )


def priority_class(app):
    return f"priority-{app['priority']}"


def resources(amounts):
    return dict(cpu=str(amounts["cpu"]), memory=f"{amounts['mem']}Gi")


def instance(pod):
    metadata, state = pod["metadata"], STATES[pod["status"]["phase"]]
    if "deletionTimestamp" in metadata and state in ("pending", "running"):
        state = "terminating"
    return dict(
        id=metadata["uid"],
        app=int(metadata["labels"]["app"]),
        ordinal=int(metadata["labels"].get("apps.kubernetes.io/pod-index", 0)),
        node=pod["spec"].get("nodeName"),
        state=state,
    )
