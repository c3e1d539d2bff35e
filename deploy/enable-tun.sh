#!/bin/sh
# Lets users create network namespaces with TUN devices. It changes settings of the machine, and is meant for a CI runner.
set -eu
has_tun() { rashomon doctor | grep '^tun network *ok'; }

has_tun && exit
sudo -n sh -c '
    [ -e /dev/net/tun ] || modprobe tun
    sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0
    chmod 0666 /dev/net/tun' && has_tun && exit
echo "error: this machine cannot have the tun network" >&2
rashomon doctor >&2
exit 255
