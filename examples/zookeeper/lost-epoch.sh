#!/bin/bash
# Shows without Rashomon that ZooKeeper may not start after a power failure: see bug-report.md.
# As root: unshare --mount --net bash lost-epoch.sh [btrfs|ext4|xfs]
set -eu
work=$(mktemp -d)
cd "$work"
trap 'kill -KILL $(cat pid) 2>/dev/null || true; umount --lazy disk; rm -r "$work"' EXIT
ip link set lo up
mkdir disk
truncate --size 310M image
"mkfs.${1:-btrfs}" -q image >/dev/null
mount -o loop image disk
echo 1 >disk/myid
printf '%s\n' "dataDir=$work/disk" standaloneEnabled=false admin.enableServer=false initLimit=10 syncLimit=5 \
    'server.1=127.0.0.1:2888:3888;2181' >zoo.cfg
server=(sh -c 'echo $$ >pid; exec "$@"' - java -XX:TieredStopAtLevel=1
    -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg)

# await PATTERN FILE
await() { timeout 120 sh -c 'until grep -Es -m 1 "$0" "$1"; do sleep 0.2; done' "$@"; }

# Renames are delayed, so that the file system commits between the sync of acceptedEpoch.tmp and its rename.
strace -f --seccomp-bpf -o /dev/null -e trace=/^rename -e inject=/^rename:delay_enter=3s "${server[@]}" >first.log 2>&1 &
await 1 disk/version-2/acceptedEpoch.tmp >/dev/null
sleep 1
sync --file-system disk
await 'leading - broadcast' first.log

# A request for a session, of 44 zero bytes. The server syncs its log before it answers.
exec 3<>/dev/tcp/127.0.0.1/2181
{ printf '\0\0\0\54'; head -c 44 /dev/zero; } >&3
head -c 4 <&3 >/dev/null

# The power failure: the copy has only what has reached the device.
kill -KILL "$(cat pid)"
wait
cp image copy
umount disk
mount -o loop copy disk
grep . disk/version-2/*Epoch*
"${server[@]}" >second.log 2>&1 &
await 'IOException|leading - broadcast' second.log
