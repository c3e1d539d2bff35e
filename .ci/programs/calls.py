"""calls.py IP DIR: makes many system calls while signals arrive, and prints their results. With an IP, it then runs store.py.

It calls the C library directly, since Python would repeat a call that returns EINTR.
"""

import ctypes, errno, fcntl, json, mmap, os, signal, socket, subprocess, sys, threading, time

libc, results, folder = ctypes.CDLL(None, use_errno=True), {}, sys.argv[2]
libc.lseek.restype = ctypes.c_long


def call(name, *arguments):
    arguments = [ctypes.c_long(value) if isinstance(value, int) else value for value in arguments]
    result = getattr(libc, name)(*arguments)
    results.setdefault(name, set()).add(errno.errorcode[ctypes.get_errno()] if result < 0 else "ok")
    return result


def files(number):
    path = f"{folder}/file-{number}".encode()
    file = call("open", path, os.O_CREAT | os.O_RDWR | (os.O_DSYNC if number else 0), 0o644)
    call("flock", file, fcntl.LOCK_EX)
    call("fallocate", file, 0, 0, 8192)
    call("pwrite", file, b"x" * 5000, 5000, 100)
    with mmap.mmap(file, 8192) as mapped:
        mapped[0] = 1
        call("msync", ctypes.addressof(ctypes.c_char.from_buffer(mapped)), 4096, 4)
    call("sync_file_range", file, 0, 4096, 7)
    call("fdatasync", file)
    call("ftruncate", file, 200)
    call("fsync", file)
    call("rename", path, path + b".old")
    call("fsync", parent)
    results.setdefault("contents", set()).add(os.pread(file, 8192, 0).hex())
    call("unlink", path + b".old")
    call("close", file)


def children(_):
    results.setdefault("child", set()).add(subprocess.run(["sh", "-c", "exit 3"]).returncode)


def sockets(_):
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        client.sendall(b"hello")
        with server.accept()[0] as peer:
            results.setdefault("received", set()).add(peer.recv(5).decode())
    results.setdefault("clocks", set()).add(abs(time.time() - time.monotonic() - boot) < 5)


def repeat(work, number, times):
    for _ in range(times):
        work(number)


parent, boot, signals = os.open(folder, os.O_RDONLY), time.time() - time.monotonic(), set()
for number in signal.SIGALRM, signal.SIGCHLD:
    signal.signal(number, lambda number, _: signals.add(number))
signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)
threads = [threading.Thread(target=repeat, args=work) for work in [(files, 1, 100), (children, 0, 50), (sockets, 0, 100)]]
for thread in threads:
    thread.start()
# Most signals go to the main thread.
repeat(files, 0, 100)
for thread in threads:
    thread.join()
signal.setitimer(signal.ITIMER_REAL, 0)
results["signals"] = signals
print("results", json.dumps({name: sorted(values) for name, values in results.items()}, sort_keys=True), flush=True)
if sys.argv[1]:
    import store
