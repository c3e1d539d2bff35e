"""Starts a balancer with the stored weights, and changes them as an operator would: agent.py ADDRESS FOLDER COMMAND..."""

import os, re, signal, socket, sys
from pathlib import Path
from service import Log, Server

address, folder, *command = sys.argv[1:]
os.chdir(folder)
changes, is_nginx = Log("weights"), command[0] == "nginx"


def weight_of(backend):
    return dict(changes.entries).get(backend, 1)


def write_configuration():
    def parameter(match):
        weight = weight_of(match[1])
        if is_nginx:
            return f"weight={weight}" if weight else "down"
        return f"weight {weight}"

    Path("balancer.conf").write_text(re.sub(r"<weight of (\w+)>", parameter, Path("template.conf").read_text()))


def reload_nginx(control):
    """Returns when the old worker closes this idle connection. By then it accepts no new one."""
    write_configuration()
    control.sendall(b"GET / HTTP/1.1\r\nHost: control\r\n\r\n")
    control.recv(1)
    os.kill(os.getppid(), signal.SIGHUP)
    control.makefile().read()


def configure(backend, weight):
    # A reload begins the rotation again, so frequent ones would skew the shares.
    if weight != weight_of(backend):
        with socket.create_connection((address, 8002)) as control:
            changes.append([backend, weight])
            if is_nginx:
                reload_nginx(control)
            else:
                control.sendall(f"set weight calls/{backend} {weight}\n".encode())
                if error := control.makefile().read().strip():
                    raise RuntimeError(error)
    return dict(sharing="rotation")


write_configuration()
server = Server((address, 8001), configure=configure)
# The balancer takes over this process, so that the harness signals it and sees it exit.
if os.fork():
    os.execvp(command[0], command)
server.serve_forever()
