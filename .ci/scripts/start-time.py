#!/usr/bin/env python3
"""Compares how long Rashomon and Docker take to start the Compose project in the current folder."""

import statistics, subprocess, time

def until(text, *command):
    """Seconds until the command prints the text, or else ends."""
    start, process = time.monotonic(), subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    found = any(text and text in line for line in process.stderr)
    seconds = time.monotonic() - start
    process.communicate()
    assert found if text else process.returncode == 0, command
    return seconds

def both():
    ours = until("waiting until requests succeed", "rashomon", "test", "five.toml", "--verbose", "--nemesis", "none", "--time-limit", "1s")
    docker = until(None, "docker", "compose", "up", "--wait")
    until(None, "docker", "compose", "down", "--volumes", "--timeout", "0")
    return ours, docker

# The first round fills the cache.
ours, docker = map(statistics.median, zip(*[both() for _ in range(4)][1:]))
print(f"five healthy nodes: {ours:.2f} s, with Docker {docker:.2f} s, ratio {ours / docker:.2f}")
