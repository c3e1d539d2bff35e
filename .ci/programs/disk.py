"""Runs store.py with unusual system calls. The last argument chooses them.

syncfs    it syncs with syncfs, which the kernel does not pass to FUSE
collapse  it ends because of a call that FUSE does not support
"""

import ctypes, os, sys

libc, fsync, call = ctypes.CDLL(None), os.fsync, sys.argv.pop()


def collapse(file):
    if os.fstat(file).st_size > 50_000 and libc.fallocate(file, 8, ctypes.c_long(0), ctypes.c_long(4096)):
        os._exit(1)
    fsync(file)


os.fsync = libc.syncfs if call == "syncfs" else collapse
import store
