"""Checks a comparison of known.toml, with faults of 2 s, against what the program is built to do and what it has logged."""

import json, pathlib, re, statistics, sys

out = pathlib.Path(sys.argv[1])
runs = json.loads((out / "comparison.json").read_text())["runs"]
assert runs


def check(metric, least, most):
    reading = run["measurement"][metric]
    print(f"  {metric} {reading['value']}, expected {least:.1f} to {most:.1f}")
    assert least <= reading["value"] <= most and not reading["lower_bound"]


for run in runs:
    report = out / run["report"]
    log = re.findall(r"answered (\S+) (\S+)", (report.parent / "nodes/n1/stderr.log").read_text())
    times = sorted(1000 * float(at) for at, _ in log)
    outage, last = max((after - before, before) for before, after in zip(times, times[1:]))
    latency = statistics.median(1000 * float(took) for at, took in log if last - 2000 < 1000 * float(at) < last)
    recovery = 1000 * float(run["value"] or 0)
    print(f"{run['fault']}: the program logged an outage of {outage:.0f} ms and a latency of {latency:.1f} ms")
    check("outage_ms", outage - 400, outage + 400)
    check("recovery_ms", recovery, outage - 2000 + 400)
    check("p99_ms", 1500 + recovery, outage + 1000)
    check("steady_median_ms", 100, latency + 80)
    check("syncs_per_op", 1, 1.5)
    check("cpu_ms_per_op", 1, 4)
    check("peak_memory_bytes", 30e6, 80e6)
    [shown] = re.findall(r"</b>outage ([0-9.]+) s", report.read_text())
    check("outage_ms", 1000 * float(shown) - 6, 1000 * float(shown) + 6)
    # The table of faults is computed from the history.
    shown = re.findall(r">([0-9.]+) s</td>", report.read_text())
    assert any(abs(1000 * float(time) - run["measurement"]["outage_ms"]["value"]) < 6 for time in shown), shown
