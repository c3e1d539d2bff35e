#!/usr/bin/env bash
# Compares five systems, and renews comparison.png for guide/compare.md. Takes about a quarter of an hour.
# Needs root, etcd, ZooKeeper, and `rashomon` and `chromium` in the PATH. An argument names a folder in which the runs are kept.
set -euo pipefail
images=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
runs=${1:-$work/runs}

systems=(raft paxos zab etcd zookeeper --workload register --nodes 3 --rate 100)
flags=(--nemesis kill,partition --target leader --steady-time 4s --fault-time 4s --seeds 5 --search 0s)
rashomon compare "${systems[@]}" "${flags[@]}" --out "$runs"

cat "$runs/latest/comparison.html" - >"$work/picture.html" <<'END'
<style>
  .top, footer, main > :not([id^=fault]), #fault-0 .legend { display: none }
  section { margin: 14px 0 }
</style>
END
chromium --headless --no-sandbox --disable-gpu --no-first-run --disable-background-networking --disable-component-update \
    --hide-scrollbars --user-data-dir="$work/profile" --window-size=1180,1560 \
    --screenshot="$images/comparison.png" "file://$work/picture.html" 2>/dev/null
