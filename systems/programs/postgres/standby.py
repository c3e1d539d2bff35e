"""The failover that PostgreSQL leaves to its operator: standby.py first|join OWN_IP OTHER_IP COMMAND...

A node that starts copies the primary and becomes its standby. It promotes itself once the primary refuses connections: that
has then ended, whereas a partition would make it silent. If both nodes have failed, they wait for each other, and the last
primary continues. So there are never two primaries, and a standby takes over only from the process that it has copied.
"""

import contextlib
import os
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path

mode, own, other, *command = sys.argv[1:]
DATA = Path(os.environ["PGDATA"])
# The term and the address of the primary. A copy includes this file.
PRIMARY = DATA / "primary"
# A node that is neither primary nor standby receives the term of the other one on this port.
WAITING_PORT = 5433
# Without keepalives, a receiver would not notice that the primary dropped the connection during a partition.
SOURCE = f"host={other} connect_timeout=2 keepalives_idle=1 keepalives_interval=1 keepalives_count=2"


def succeeds(*words):
    return subprocess.run(words).returncode == 0


def own_term():
    """The term in which this node was the primary, or 0 if its data is a copy."""
    with contextlib.suppress(FileNotFoundError, ValueError):
        term, address = PRIMARY.read_text().split()
        if address == own:
            return int(term)
    return 0


def begin_term(term):
    """Records durably that this node is the primary."""
    draft = PRIMARY.with_suffix(".new")
    draft.write_text(f"{term} {own}")
    subprocess.run(["sync", draft], check=True)
    draft.replace(PRIMARY)
    subprocess.run(["sync", DATA], check=True)


def copy_primary():
    if not succeeds("pg_isready", "--quiet", "--timeout=2", "--host", other):
        return False
    shutil.rmtree(DATA, ignore_errors=True)
    return succeeds("pg_basebackup", "-d", SOURCE, "-D", DATA, "--write-recovery-conf", "--checkpoint=fast")


def join():
    """Waits until this node has a new copy, or until the other one waits too and has an older term."""
    with socket.create_server((own, WAITING_PORT)) as listener:
        listener.settimeout(0.2)
        while not copy_primary():
            with contextlib.suppress(OSError), socket.create_connection((other, WAITING_PORT), 1) as peer:
                peer.sendall(b"%d" % own_term())
            with contextlib.suppress(OSError, ValueError), listener.accept()[0] as peer:
                peer.settimeout(1)
                if int(peer.recv(20)) < own_term():
                    return


def primary_has_ended():
    try:
        socket.create_connection((other, 5432), 0.5).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return False


def take_over():
    # A node that failed during its promotion has begun its term already.
    if own_term() == 0:
        while not primary_has_ended():
            time.sleep(0.1)
        begin_term(int(PRIMARY.read_text().split()[0]) + 1)
    while (DATA / "standby.signal").exists():
        succeeds("pg_ctl", "promote", "--silent", "--no-wait")
        time.sleep(0.2)


if mode == "first":
    begin_term(1)
else:
    join()
# `pg_ctl` must not signal the process that is named in a file from before the failure.
(DATA / "postmaster.pid").unlink(missing_ok=True)
if (DATA / "standby.signal").exists() and os.fork() == 0:
    take_over()
else:
    os.execvp(command[0], command)
