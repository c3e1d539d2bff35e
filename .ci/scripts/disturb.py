#!/usr/bin/env python3
"""disturb.py RASHOMON FOLDER CONDITION...: tests each program in FOLDER under each condition, and fails after a wrong verdict.

calm         nothing disturbs the test, so its verdict must not even be unknown
busy         it shares its CPU with seven processes that spin
frozen       it stands still for 4 s, together with its nodes
interrupted  it gets SIGINT
"""
import concurrent.futures
import contextlib
import glob
import json
import os
import queue
import signal
import subprocess
import sys
import time

VALID, INVALID, UNKNOWN = 0, 1, 2
SPINNERS = 7
FREEZE = 4

CORRECT = [
    "correct", "replays-its-log", "starts-slowly", "holds-a-lease", "lags",
    "refuses-rarely", "has-a-breaker", "answers-slowly", "works-in-the-background",
]
BROKEN = [
    "sleeps-forever", "spins-forever", "retries-a-file-operation", "never-listens", "exits-at-restart",
    "degrades", "turns-read-only", "stops-applying", "replays-twice",
]
# Each program has a name, the arguments that select it, and its verdict.
PROGRAMS = [
    *((mode, ["sets.toml", "--set", f"mode={mode}"], VALID) for mode in CORRECT),
    ("redis", ["redis.toml"], VALID),
    *((mode, ["sets.toml", "--set", f"mode={mode}"], INVALID) for mode in BROKEN),
    ("redis-without-a-log", ["redis.toml", "--set", "log=no"], INVALID),
]


def tree(pid):
    yield pid
    for path in glob.glob(f"/proc/{pid}/task/*/children"):
        with contextlib.suppress(OSError), open(path) as children:
            for child in children.read().split():
                yield from tree(int(child))


def send(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def disturb(test, condition, moment):
    """Freezes or interrupts a test after `moment` seconds, unless it has ended by then."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        test.wait(moment)
        return
    if condition == "interrupted":
        test.send_signal(signal.SIGINT)
    elif condition == "frozen":
        pids = list(tree(test.pid))
        send(pids, signal.SIGSTOP)
        time.sleep(FREEZE)
        send(reversed(pids), signal.SIGCONT)


def run(condition, number, cpus):
    """Tests one program on a free CPU. Returns its exit code, and whether that is allowed."""
    name, arguments, expected = PROGRAMS[number]
    out = f"{folder}/{condition}-{name}"
    command = [rashomon, "test", *arguments, "--plan", "plan.json", "--seed", str(number), "--out", out]
    cpu = cpus.get()
    pinned = ["taskset", "--cpu-list", str(cpu)] if condition == "busy" else []
    start = time.monotonic()
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(cpus.put, cpu)
        for _ in range(SPINNERS if condition == "busy" else 0):
            spinner = cleanup.enter_context(subprocess.Popen([*pinned, "sh", "-c", "while :; do :; done"]))
            cleanup.callback(spinner.kill)
        log = cleanup.enter_context(open(f"{out}.log", "w+"))
        test = subprocess.Popen([*pinned, *command], cwd=folder, stdout=log, stderr=log)
        # The moments cover the baseline, the fault and the recovery.
        disturb(test, condition, moment=3 + number * 7 % 10 * 0.7)
        code = test.wait()
        is_right = code == expected or code == UNKNOWN and condition != "calm"
        report = f"{condition:12} {name:26} {time.monotonic() - start:4.0f} s  exit code {code}"
        if not is_right:
            log.seek(0)
            report += f", instead of {expected}:\n{log.read()}"
        elif code == UNKNOWN and condition != "interrupted":
            with open(f"{out}/latest/verdict.json") as verdict:
                report += f": {json.load(verdict)['summary']:.300}"
    print(report, flush=True)
    return code, is_right


def run_all(condition):
    cpus = queue.SimpleQueue()
    for cpu in sorted(os.sched_getaffinity(0))[:4]:
        cpus.put(cpu)
    with concurrent.futures.ThreadPoolExecutor(cpus.qsize()) as pool:
        return list(pool.map(lambda number: run(condition, number, cpus), range(len(PROGRAMS))))


rashomon, folder, *conditions = sys.argv[1:]
results = {condition: run_all(condition) for condition in conditions}
for condition, runs in results.items():
    wrong = sum(not is_right for _, is_right in runs)
    unknown = sum(code == UNKNOWN for code, _ in runs)
    print(f"{condition}: {len(runs)} runs, {wrong} wrong, {unknown} unknown")
sys.exit(any(not is_right for runs in results.values() for _, is_right in runs))
