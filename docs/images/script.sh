#!/usr/bin/env bash
# Makes script.png: runs the plan of the guide to scripts, and takes a screenshot of the timeline in its report.
# Needs `rashomon`, `chromium` and `python3` in the PATH.
set -euo pipefail
images=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

sed -n '/^version = 1/,/^]/p' "$images/../guide/scripts.md" >"$work/quorum.toml"
rashomon test --plan "$work/quorum.toml" --seed 1 --out "$work"

PYTHONPATH=$images/../../.ci/scripts python3 -B - "$work/latest/report.html" "$images/script.png" <<'END'
import sys
from chromium import Browser

with Browser() as page:
    page.resize(1000, 140, scale=1.5)
    page.open(sys.argv[1])
    page.all(".controls", "(element.style.cssText = 'position: fixed; inset: 0; padding: 8px; z-index: 99')")
    page.screenshot(sys.argv[2])
END
