#!/usr/bin/env bash
# Shows whether the `etcd` in the PATH closes the streams of a peer that has fallen silent.
set -euo pipefail
work=$(mktemp -d)
pids=()
trap 'kill -KILL "${pids[@]}"; wait 2>/dev/null; rm -rf "$work"' EXIT

for member in 1 2; do
    host=http://127.9.0.$member
    etcd --name $member --data-dir "$work/$member" --logger zap \
        --initial-cluster 1=http://127.9.0.1:12380,2=http://127.9.0.2:12380 \
        --listen-peer-urls $host:12380 --initial-advertise-peer-urls $host:12380 \
        --listen-client-urls $host:12379 --advertise-client-urls $host:12379 2>"$work/$member.log" &
    pids+=($!)
done
until grep -qs 'elected leader' "$work/1.log"; do
    kill -0 "${pids[0]}"
    kill -0 "${pids[1]}"
    sleep 1
done

kill -STOP "${pids[1]}"
sleep 25
echo "streams that timed out: $(grep -c 'lost TCP streaming.*i/o timeout' "$work/1.log")"
