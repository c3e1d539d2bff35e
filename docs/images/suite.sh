#!/usr/bin/env bash
# Simulates two nights, and renews suite.png for guide/suites.md. Needs `rashomon` and `chromium` in the PATH.
set -euo pipefail
images=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

flags=(--seeds 4 --time-limit 3s)
rashomon sim consensus "${flags[@]}" --out monday
rashomon sim paxos synod zab primary_backup two_phase_commit "${flags[@]}" --out others
rashomon sim raft --bug leader-counts-twice --seeds 200 --time-limit 3s --baseline monday --out raft || [ $? = 1 ]
rashomon merge raft others --out tuesday || [ $? = 1 ]

echo '<style>#grid ~ * { display: none !important }</style>' >>tuesday/index.html
chromium --headless --no-sandbox --disable-gpu --no-first-run --disable-background-networking --disable-component-update \
    --hide-scrollbars --user-data-dir="$work/profile" --window-size=1180,800 \
    --screenshot="$images/suite.png" "file://$work/tuesday/index.html" 2>/dev/null
