"""Regular files, locks, /proc and /sys."""

import mmap
import resource

from support import *

IO_SETUP, IO_DESTROY, IO_GETEVENTS, IO_SUBMIT = 206, 207, 208, 209
PSEUDO_FILES = """
    /proc/self/io /proc/self/fdinfo/1 /proc/self/smaps_rollup /proc/self/status /proc/self/limits /proc/self/statm
    /proc/self/maps /proc/self/cmdline /proc/self/mountinfo /proc/thread-self/stat /proc/1/stat /proc/diskstats
    /proc/vmstat /proc/meminfo /proc/cpuinfo /proc/stat /proc/loadavg /proc/version /proc/sys/kernel/core_pattern
    /proc/sys/kernel/pid_max /proc/sys/net/core/somaxconn /proc/sys/net/ipv4/tcp_rmem /proc/sys/vm/overcommit_memory
    /proc/sys/net/ipv4/ip_local_port_range /proc/sys/fs/file-max /sys/devices/system/cpu/online
"""


def _stat_fields(pid="self"):
    """Returns the fields with the numbers that proc(5) gives them."""
    return [None] * 3 + contents(f"/proc/{pid}/stat").rpartition(") ")[2].split()


def offsets():
    fd = create(data=b"0123456789")
    copy, appender = os.dup(fd), os.open("file", os.O_WRONLY | os.O_APPEND)
    yield read(fd, 2), read(copy, 2), os.pread(fd, 2, 8), write(appender, b"end"), read(fd), read(fd), read(appender)
    yield C.lseek(fd, -99, os.SEEK_CUR), C.lseek(fd, 2, os.SEEK_END), write(fd, b"x"), contents("file")
    yield C.read(os.open("file", 0), BAD_POINTER, 1), read(os.open(".", 0)), C.fsync(fd), C.fdatasync(fd)
    yield os.copy_file_range(fd, create("copy"), 4, 1), contents("copy")


def directory_entries():
    fd = create(data=b"old")
    create("new", b"new")
    yield os.link("file", "link"), os.fstat(fd).st_nlink, os.rename("new", "file"), os.unlink("link")
    yield os.fstat(fd).st_nlink, read(fd), contents("file"), C.open(b"file", os.O_CREAT | os.O_EXCL, 0), os.listdir()
    yield C.mkdir(b"file", 0), C.rmdir(b"file"), os.symlink("loop", "loop"), C.open(b"loop", 0), C.open(b"file/x", 0)


def allocation():
    fd = create()
    os.ftruncate(fd, 1 << 26)
    yield os.fstat(fd).st_blocks < 100, os.pread(fd, 2, 1 << 25), os.ftruncate(fd, 0)
    yield os.posix_fallocate(fd, 0, 8192), os.fstat(fd).st_size, write(fd), C.fallocate(fd, 3, 0, 4), os.pread(fd, 8, 0)
    # Not every file system can zero a range.
    result = C.fallocate(fd, 16, 0, 4096)
    yield result == "ENOTSUP" or (result, os.pread(fd, 8, 0)) == (0, bytes(8))


def timestamps():
    fd = create()
    yield abs(os.fstat(fd).st_mtime - time.time()) < 60, os.utime("file", (5, 9)), os.stat("file")[7:9]
    before = os.fstat(fd).st_ctime_ns
    yield eventually(lambda: os.chmod("file", 0o600) or os.fstat(fd).st_ctime_ns > before), os.fstat(fd).st_mtime
    yield write(fd), os.fstat(fd).st_mtime > 9


def new_nodes_have_times():
    os.utime(".", (5, 9))
    yield os.mkfifo("fifo"), attempt(os.mkfifo, "fifo"), os.stat(".").st_mtime > 9
    yield -1 < time.time() - os.stat("fifo").st_mtime < 60


def mappings():
    fd = create(data=bytes(8192))
    os.utime("file", (5, 9))
    with mmap.mmap(fd, 8192) as pages:
        pages[5000:5002] = b"ab"
        yield os.pread(fd, 2, 5000), pages.flush(), os.pwrite(fd, b"c", 0), pages[:1]
        pages[1:2] = b"d"
    yield contents("file")[:2]


@once
def mapped_write_updates_the_time():
    fd = create(data=bytes(4096))
    os.utime("file", (5, 9))
    with mmap.mmap(fd, 4096) as pages:
        pages[0] = 1
        pages.flush()
    yield os.fstat(fd).st_mtime > 9


def direct_io():
    fd = os.open("file", os.O_CREAT | os.O_RDWR | os.O_DIRECT)
    yield os.write(fd, mmap.mmap(-1, 4096)), os.preadv(fd, [mmap.mmap(-1, 8192)], 0)


def extended_attributes():
    create()
    yield os.setxattr("file", "user.a", b"1"), os.getxattr("file", "user.a"), attempt(os.getxattr, "file", "user.b")


def asynchronous_io():
    context, data, event, done = longs(0), buffer(b"text", 4), longs(0, 0, 0, 0), os.eventfd(0)
    request = buffer(struct.pack("Q8xHhIQQq8xII", 7, 1, 0, create(), ctypes.addressof(data), 4, 2, 1, done))
    yield C.syscall(IO_SETUP, 8, context), C.syscall(IO_SUBMIT, context[0], 1, longs(ctypes.addressof(request)))
    yield C.syscall(IO_GETEVENTS, context[0], 1, 1, event, None), event[0], event[2], contents("file"), wait_for(done)
    yield C.syscall(IO_DESTROY, context[0])


def locks():
    whole_file = struct.pack("h30x", fcntl.F_WRLCK)
    for lock in lambda fd: C.flock(fd, fcntl.LOCK_EX), lambda fd: C.fcntl(fd, fcntl.F_OFD_SETLKW, whole_file):
        holder, waiter = create(), create()
        yield lock(holder), blocks(lambda: lock(waiter), lambda: os.close(holder)), C.close(waiter)


def record_locks():
    fd = create()
    fcntl.lockf(fd, fcntl.LOCK_EX)
    yield reap(fork(lambda: attempt(fcntl.lockf, fd, fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"))
    child = fork(fcntl.lockf, fd, fcntl.LOCK_EX)
    yield settle(child), os.waitpid(child, os.WNOHANG), C.close(os.dup(fd)), reap(child)


def devices():
    null, zero, full = (os.open(f"/dev/{name}", os.O_RDWR) for name in ("null", "zero", "full"))
    yield read(null), write(null), read(zero, 2), write(full), len(read(os.open("/dev/urandom", 0))), len(os.urandom(9))


def pseudo_files():
    for path in PSEUDO_FILES.split():
        yield path, os.access(path, os.R_OK), attempt(lambda: bool(contents(path)))
    yield "cpu0" in os.listdir("/sys/devices/system/cpu")


@once
def listed_files_can_be_opened():
    for directory in "/proc/self", "/proc/sys/net/core", "/proc/sys/kernel":
        paths = [f"{directory}/{name}" for name in os.listdir(directory)]
        yield [path for path in paths if os.path.isfile(path) and C.open(path.encode(), os.O_RDONLY) == "ENOENT"]


def process_information():
    fields = _stat_fields()
    yield fields[3], int(fields[4]) == os.getppid(), os.readlink("/proc/self") == str(os.getpid())
    yield os.readlink("/proc/self/cwd") == os.getcwd(), str(os.getpid()) in os.listdir("/proc")
    limit = next(line for line in contents("/proc/self/limits").splitlines() if "open files" in line)
    yield tuple(map(int, limit.split()[3:5])) == resource.getrlimit(resource.RLIMIT_NOFILE)
    device = os.stat(".").st_dev
    yield f"{os.major(device)}:{os.minor(device)}" in contents("/proc/self/mountinfo").split()


def start_time():
    uptime = os.open("/proc/uptime", os.O_RDONLY)
    before = float(os.pread(uptime, 99, 0).split()[0])
    time.sleep(0.03)
    child = fork(signal.pause)
    started, after = int(_stat_fields(child)[22]), float(os.pread(uptime, 99, 0).split()[0])
    yield before < started / 100 <= after + 0.011, started > int(_stat_fields()[22]), kill(child)
