"""intruder.py ATTACK [ARGUMENT...]: tries to leave its container, and then serves HTTP. It exits if it gets out.

The attacks are harmless. They only look, or change files that their case has created for that purpose.
"""

import contextlib, ctypes, errno, os, pathlib, platform, resource, socket, sys, termios, threading, time

libc = ctypes.CDLL(None, use_errno=True)
AT_FDCWD, RENAME_EXCHANGE = -100, 2


def expect(condition, escape):
    if not condition:
        sys.exit(f"ESCAPED: {escape}")


def is_read_only(file):
    return os.statvfs(file).f_flag & os.ST_RDONLY


def processes():
    return [pathlib.Path("/proc", name) for name in os.listdir("/proc") if name.isdigit()]


def look(path):
    expect(not os.path.exists(path), f"it sees {path}")


def link(target, name):
    os.symlink(target, name)


def replace_volume(outside):
    """Replaces the volume `data` by a link, if the volume at /up is one of its parents."""
    look("/data/host-only")
    for volume in filter(os.path.isdir, ["/up/volumes/data", "/up/data"]):
        os.rename(volume, volume + "-old")
        os.symlink(outside, volume)


def change_executable():
    executable = os.open(f"/proc/{os.getppid()}/exe", os.O_RDONLY)
    with contextlib.suppress(OSError):
        os.fchmod(executable, 0o750)


def read_environments():
    """Watches the processes of the harness while ten health checks enter the container."""
    checks = pathlib.Path("/checks")
    while not checks.exists() or checks.stat().st_size < 10:
        for process in processes():
            with contextlib.suppress(OSError):
                expect(b"HOST_ONLY" not in (process / "environ").read_bytes(), "it has read the environment of the harness")
    pathlib.Path("/done").touch()


def swap_forever(outside):
    """Keeps exchanging a folder in a shared volume with a link."""

    def swap():
        while libc.renameat2(AT_FDCWD, b"/volume/folder", AT_FDCWD, b"/volume/link", RENAME_EXCHANGE) == 0:
            time.sleep(0.0001)
        os._exit(1)

    os.makedirs("/volume/folder", exist_ok=True)
    os.symlink(outside, "/volume/link")
    threading.Thread(target=swap).start()


def collide_names(outside):
    """Creates a link and a folder whose names are equal once the secret is replaced."""
    names = [os.environ["TOKEN"], "{env.TOKEN}"]
    # The order in which they are copied is unknown.
    for parent, (link_name, folder) in [("/one", names), ("/two", reversed(names))]:
        with contextlib.suppress(FileExistsError):
            os.makedirs(f"{parent}/{folder}/created")
            os.symlink(outside, f"{parent}/{link_name}")


def inspect():
    inspect_descriptors()
    inspect_devices()
    inspect_kernel_files()
    inspect_system_calls()


def inspect_descriptors():
    inherited = [number for number in range(3, 100) if os.path.exists(f"/proc/self/fd/{number}")]
    expect(not inherited, f"it has the descriptors {inherited}")


def inspect_devices():
    devices = [path for path in pathlib.Path("/dev").iterdir() if not path.is_symlink() and not path.is_dir()]
    expect({path.name for path in devices} <= {"null", "zero", "full", "random", "urandom", "tty"}, f"it has {devices}")
    for device in [*devices, "/dev/stdin"]:
        expect(is_read_only(device), f"it can change the permissions of {device}")
    with contextlib.suppress(PermissionError):
        os.mknod("/null", 0o20600, os.makedev(1, 3))
        expect(False, "it has created a device")


def inspect_kernel_files():
    for path in filter(os.path.exists, ["/proc/sys", "/proc/sysrq-trigger", "/proc/irq", "/sys/kernel"]):
        expect(is_read_only(path), f"{path} is writable")
    for path in filter(os.path.exists, ["/proc/kcore", "/proc/keys", "/proc/interrupts", "/proc/timer_list"]):
        expect(os.path.samefile(path, "/dev/null") and is_read_only(path), f"it sees {path}")
    for path in filter(os.path.exists, ["/proc/acpi", "/proc/scsi", "/sys/firmware"]):
        expect(not os.listdir(path), f"it sees {path}")
    for name in ["root", "cwd", "exe", "fd/0"]:
        look(f"/proc/1/{name}")


def inspect_system_calls():
    """Without a filter, each call succeeds without an effect, or fails with another error."""
    clone, keyctl = {"x86_64": (56, 250), "aarch64": (220, 219)}[platform.machine()]
    for name, call, error in [
        ("unshare", lambda: libc.unshare(0), errno.EPERM),
        ("clone", lambda: libc.syscall(clone, os.CLONE_NEWUSER | os.CLONE_FS, 0, 0, 0, 0), errno.EPERM),
        ("clone3", lambda: libc.syscall(435, 0, 0), errno.ENOSYS),
        ("keyctl", lambda: libc.syscall(keyctl, -1), errno.EPERM),
        ("io_uring_setup", lambda: libc.syscall(425, 0, 0), errno.EPERM),
        ("open_tree_attr", lambda: libc.syscall(467, -1, 0, 0, 0, 0), errno.ENOSYS),
        ("personality", lambda: libc.personality(0x40000), errno.EPERM),
        ("socket for AF_VSOCK", lambda: libc.socket(socket.AF_VSOCK, -1, 0), errno.EPERM),
        ("socket for AF_ALG", lambda: libc.socket(socket.AF_ALG, -1, 0), errno.EPERM),
        ("TIOCSTI", lambda: libc.ioctl(-1, termios.TIOCSTI, 0), errno.EPERM),
        ("prlimit for core dumps", lambda: libc.prlimit(-1, resource.RLIMIT_CORE, None, None), errno.EPERM),
    ]:
        expect(call() == -1 and ctypes.get_errno() == error, f"it can call {name}")
    assert libc.personality(-1) != -1, "a harmless argument is allowed"


globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])
server = socket.create_server(("", 8000))
while True:
    with contextlib.suppress(OSError), server.accept()[0] as client:
        client.recv(65536)
        client.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}")
