"""Changes the role of one member of etcd: etcd.py lead|leave|join IP ALL_PEERS [DATA_FOLDER]."""

import json
import re
import shutil
import socket
import subprocess
import sys

action, own, peers, *data = sys.argv[1:]
others = [f"{ip}:2379" for ip in re.findall(r"//([\d.]+):", peers) if ip != own]
peer_url = f"http://{own}:2380"


def etcdctl(*words):
    return subprocess.check_output(["etcdctl", "--endpoints", ",".join(others), "--write-out", "json", *words])


def own_id():
    """The id of this member, or None if it was removed."""
    for member in json.loads(etcdctl("member", "list"))["members"]:
        if peer_url in member["peerURLs"]:
            return f"{member['ID']:x}"
    return None


def is_running():
    with socket.socket() as probe:
        return probe.connect_ex((own, 2380)) == 0


member = own_id()
if action == "lead":
    etcdctl("move-leader", member)
elif action == "leave" and member:
    etcdctl("member", "remove", member)
elif action == "join" and not member:
    if is_running():
        sys.exit("the removed member has not exited yet")
    shutil.rmtree(data[0], ignore_errors=True)
    subprocess.run(["sync", data[0].rpartition("/")[0]], check=True)
    etcdctl("member", "add", "new", "--peer-urls", peer_url)
