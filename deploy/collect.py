#!/usr/bin/env python3
"""collect.py RESULTS UPLOAD: copies the files that may be published from a run, or a folder of runs, into a new folder.

The allowlist has the files that Rashomon writes itself, with placeholders for secrets, and the run's copy of the system
file and of the source files around it. A name is allowed only at its own place,
because a node can create any name in its data folder. Links are never followed.
"""

import json, os, pathlib, re, shutil, sys

# For each kind of folder: the patterns of its allowed files, and those of its allowed folders with their kinds.
ALLOWED = {
    "runs": (
        r"index\.html junit\.xml summary\.md suite(-.+)?\.json comparison\.(html|json|csv|md) shrunk-plan\.json bug-report\.md",
        {r"comparison-\d{8}T\d{6}Z(-\d+)*": "runs", r".+-\d{8}T\d{6}Z(-\d+)*": "run", "plots": "plots"},
    ),
    "run": (
        r"""(plan|facts|verdict|error|network|state|system|shrunk)\.json (history|schedule|recovery|trace)\.jsonl
        report\.html junit\.xml (harness|setup|load|verify)\.log (script|input|counts)\.txt continued""",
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
            if path.name == "system.json":
                yield from system_copy(path)
        for pattern, inner in folders.items():
            if path.is_dir() and re.fullmatch(pattern, path.name):
                yield from allowed(path, inner)


def system_copy(listing):
    """Yields the files that `system.json` lists. A replay from the copy can add others to `system/`."""
    try:
        copy, root = json.loads(listing.read_bytes()), listing.with_name("system")
    except ValueError as error:
        print(f"warning: {listing}: {error}; the files that it lists are left out", file=sys.stderr)
        return
    # As in `SystemCopy::file`, the system file is deep enough for names that begin with `..`.
    depth = max((name.split("/").count("..") for name in [*copy["files"], *copy["omitted"]]), default=0)
    parts = [part for part in copy["original"].split("/") if part not in ("", ".", "..")]
    for name in copy["files"]:
        path = pathlib.Path(os.path.normpath(root.joinpath(*parts[-depth - 1 : -1], name)))
        if root in path.parents and path.is_file() and path.resolve() == path:
            yield path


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
