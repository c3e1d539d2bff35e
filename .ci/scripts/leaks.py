#!/usr/bin/env python3
"""Searches the names and contents of files for $PASSWORD.

leaks.py planted PATTERN...   fails unless the password is at or below each of these paths
leaks.py clean UPLOAD         fails if the password is in this folder, or if the folder has no run

It follows links, as an upload does, and looks into gzip, zlib, base64 and hex.
"""

import base64, contextlib, glob, os, re, sys, zlib

password = os.environ["PASSWORD"].encode()


def leaks(data):
    if password in data or password.hex().encode() in data:
        return True
    # This also reads the incomplete file of a killed run.
    with contextlib.suppress(zlib.error):
        if data and leaks(zlib.decompressobj(zlib.MAX_WBITS + 32).decompress(data)):
            return True
    words = (word[start:] for word in re.findall(rb"[A-Za-z0-9+/]{16,}", data) for start in range(4))
    return any(leaks(base64.b64decode(word + b"A" * (-len(word) % 4))) for word in words)


def leaking_files(top):
    below = (os.path.join(folder, name) for folder, _, names in os.walk(top, followlinks=True) for name in names)
    files = filter(os.path.isfile, [top, *below])
    return [path for path in files if password in os.fsencode(path) or leaks(open(path, "rb").read())]


if sys.argv[1] == "planted":
    for pattern in sys.argv[2:]:
        if not any(map(leaking_files, glob.glob(pattern))):
            sys.exit(f"the password is not in {pattern}")
elif not glob.glob(f"{sys.argv[2]}/**/history.jsonl", recursive=True):
    sys.exit("the upload has no run")
elif found := leaking_files(sys.argv[2]):
    sys.exit(f"the password is in {found}")
