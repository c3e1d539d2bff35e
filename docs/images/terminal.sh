#!/usr/bin/env bash
# Makes terminal.svg: tests Raft in tmux, and draws the screen near the time limit.
# Needs `rashomon`, `tmux` and `python3` in the PATH, and a quiet machine.
set -euo pipefail
images=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
terminal() { tmux -u -S "$work/socket" "$@"; }
trap 'while terminal has-session 2>/dev/null; do sleep 1; done; rm -rf "$work"' EXIT

terminal new-session -d -x 80 -y 24 -c "$work" \
    env -u NO_COLOR rashomon test raft --seed 1 --time-limit 15s --nemesis-interval 2s
until grep -qs '14 of 15 s' "$work/screen"; do
    sleep 0.1
    terminal capture-pane -p -e >"$work/screen"
done

python3 - "$work/screen" >"$images/terminal.svg" <<'END'
import html, re, sys

COLOURS = {"31": "#ff7b72", "32": "#56d364", "33": "#e3b341", "35": "#d2a8ff", "36": "#56d4dd"}
TEXT, DIM = "#e6edf3", "#9198a1"
CELL, ROW, MARGIN = 9, 20, 14

lines = open(sys.argv[1], encoding="utf-8").read().rstrip().split("\n")
width, height = 80 * CELL + 2 * MARGIN, len(lines) * ROW + 2 * MARGIN
print(f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" font-size="15"')
print('  font-family="DejaVu Sans Mono, Menlo, Consolas, monospace">')
print("  <title>A run of Raft in a terminal</title>")
print(f'  <rect width="{width}" height="{height}" rx="8" fill="#161b22"/>')
colour, weight = TEXT, "normal"
for row, line in enumerate(lines):
    column = 0
    for codes, text in re.findall(r"\x1b\[([\d;]*)m|( +|[^\x1b ]+(?: [^\x1b ]+)*)", line):
        for code in [] if text else codes.split(";"):
            colour = {"0": TEXT, "39": TEXT, "2": DIM, **COLOURS}.get(code, colour)
            weight = {"0": "normal", "1": "bold"}.get(code, weight)
        if text.strip():
            # A fixed length keeps the columns in line, whichever font the reader has.
            place = f'x="{MARGIN + column * CELL}" y="{MARGIN + row * ROW + 15}" textLength="{len(text) * CELL}"'
            print(f'  <text {place} fill="{colour}" font-weight="{weight}">{html.escape(text)}</text>')
        column += len(text)
print("</svg>")
END
