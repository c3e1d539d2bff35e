#!/usr/bin/env python3
"""collect.py RESULTS UPLOAD: copies the files that may be published from a run, or a folder of runs, into a new folder.

The allowlist has the files that Rashomon writes itself, with placeholders for secrets. It has none of the user's own
files, so it lacks `system/`, `input.txt`, and `bug-report.md`, which quotes the system file. A name is allowed only at
its own place, because a node can create any name in its data folder. Links are never followed.
"""

import pathlib, re, shutil, sys

# For each kind of folder: the patterns of its allowed files, and those of its allowed folders with their kinds.
ALLOWED = {
    "runs": (
        r"index\.html junit\.xml summary\.md suite(-.+)?\.json comparison\.(html|json|csv|md) shrunk-plan\.json",
        {r"comparison-\d{8}T\d{6}Z(-\d+)*": "runs", r".+-\d{8}T\d{6}Z(-\d+)*": "run", "plots": "plots"},
    ),
    "run": (
        r"""(plan|facts|verdict|error|network|state|system|shrunk)\.json (history|schedule|recovery|trace)\.jsonl
        report\.html junit\.xml (harness|setup|load|verify)\.log (script|counts)\.txt continued""",
        {"nodes": "nodes", "original": "run", "control-run|shrunk": "runs"},
    ),
    "nodes": (r"names\.json", {r"n\d+|clients": "node"}),
    "node": (r"(stderr|stdout|client|commands)\.log sdk\.jsonl config\.json", {"crashes": "crashes"}),
    "plots": (r"[\w-]+\.\w+\.svg", {}),
    "crashes": ("", {r"\d+": "crash"}),
    "crash": (r"crash\.json", {}),
}


def allowed(folder, kind):
    """Yields the allowed files below a folder."""
    files, folders = ALLOWED[kind]
    for path in folder.iterdir():
        if path.is_symlink():
            continue
        if path.is_file() and any(re.fullmatch(pattern, path.name) for pattern in files.split()):
            yield path
        for pattern, inner in folders.items():
            if path.is_dir() and re.fullmatch(pattern, path.name):
                yield from allowed(path, inner)


if len(sys.argv) != 3 or not all(sys.argv):
    sys.exit(__doc__)
results, upload = (pathlib.Path(name).resolve() for name in sys.argv[1:])
if upload.exists():
    sys.exit(f"error: {upload} exists, and may contain other files")
upload.mkdir(parents=True)
for file in allowed(results, "run" if (results / "plan.json").exists() else "runs"):
    target = upload / file.relative_to(results)
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(file, target)
