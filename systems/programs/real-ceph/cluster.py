"""Adds an OSD, or the pool of the clients: cluster.py MONITOR osd ID UUID, or cluster.py MONITOR pool."""

import json, sys
import rados

POOL = "rashomon"


def connect(monitor):
    options = dict(mon_host=f"v2:{monitor}:3300", auth_client_required="none", rados_osd_op_timeout="3")
    # A client whose request hangs soon asks for a new map, and so learns of a failover.
    options.update(objecter_tick_interval="0.5", objecter_timeout="0.5", ms_max_backoff="1")
    cluster = rados.Rados(conf=options)
    cluster.connect()
    return cluster


def command(cluster, prefix, **arguments):
    status, _, text = cluster.mon_command(json.dumps(dict(arguments, prefix=prefix)), b"")
    if status:
        sys.exit(f"{prefix}: {text}")


if __name__ == "__main__":
    cluster = connect(sys.argv[1])
    if sys.argv[2] == "osd":
        command(cluster, "osd new", id=int(sys.argv[3]), uuid=sys.argv[4])
    else:
        command(cluster, "osd pool create", pool=POOL, pg_num=8, pgp_num=8)
        cluster.open_ioctx(POOL).write_full("ready", b"")
