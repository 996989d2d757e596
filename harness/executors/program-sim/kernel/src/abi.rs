//! Constants of x86-64 Linux. The shim is compiled without dependencies, so they cannot come from `libc`.

use crate::Errno;

pub(crate) const READ: i64 = 0;
pub(crate) const WRITE: i64 = 1;
pub(crate) const CLOSE: i64 = 3;
pub(crate) const STAT: i64 = 4;
pub(crate) const LSTAT: i64 = 6;
pub(crate) const POLL: i64 = 7;
pub(crate) const LSEEK: i64 = 8;
pub(crate) const IOCTL: i64 = 16;
pub(crate) const PREAD64: i64 = 17;
pub(crate) const PWRITE64: i64 = 18;
pub(crate) const READV: i64 = 19;
pub(crate) const WRITEV: i64 = 20;
pub(crate) const SELECT: i64 = 23;
pub(crate) const SCHED_YIELD: i64 = 24;
pub(crate) const DUP: i64 = 32;
pub(crate) const NANOSLEEP: i64 = 35;
pub(crate) const ACCEPT: i64 = 43;
pub(crate) const SENDTO: i64 = 44;
pub(crate) const RECVFROM: i64 = 45;
pub(crate) const SENDMSG: i64 = 46;
pub(crate) const RECVMSG: i64 = 47;
pub(crate) const GETSOCKOPT: i64 = 55;
pub(crate) const WAIT4: i64 = 61;
pub(crate) const FCNTL: i64 = 72;
pub(crate) const FSYNC: i64 = 74;
pub(crate) const FDATASYNC: i64 = 75;
pub(crate) const READLINK: i64 = 89;
pub(crate) const GETTIMEOFDAY: i64 = 96;
pub(crate) const GETRUSAGE: i64 = 98;
pub(crate) const TIMES: i64 = 100;
pub(crate) const TIME: i64 = 201;
pub(crate) const FUTEX: i64 = 202;
pub(crate) const IO_GETEVENTS: i64 = 208;
pub(crate) const GETDENTS64: i64 = 217;
pub(crate) const CLOCK_GETTIME: i64 = 228;
pub(crate) const CLOCK_NANOSLEEP: i64 = 230;
pub(crate) const EPOLL_WAIT: i64 = 232;
pub(crate) const EPOLL_CTL: i64 = 233;
pub(crate) const TGKILL: i64 = 234;
pub(crate) const WAITID: i64 = 247;
pub(crate) const OPENAT: i64 = 257;
pub(crate) const NEWFSTATAT: i64 = 262;
pub(crate) const PSELECT6: i64 = 270;
pub(crate) const PPOLL: i64 = 271;
pub(crate) const EPOLL_PWAIT: i64 = 281;
pub(crate) const TIMERFD_SETTIME: i64 = 286;
pub(crate) const TIMERFD_GETTIME: i64 = 287;
pub(crate) const ACCEPT4: i64 = 288;
pub(crate) const PREADV: i64 = 295;
pub(crate) const PWRITEV: i64 = 296;
pub(crate) const RECVMMSG: i64 = 299;
pub(crate) const SENDMMSG: i64 = 307;
pub(crate) const STATX: i64 = 332;
pub(crate) const EPOLL_PWAIT2: i64 = 441;

pub(crate) const EPERM: Errno = Errno(1);
pub(crate) const ENOENT: Errno = Errno(2);
pub(crate) const EBADF: Errno = Errno(9);
pub(crate) const EAGAIN: Errno = Errno(11);
pub(crate) const ENOMEM: Errno = Errno(12);
pub(crate) const EEXIST: Errno = Errno(17);
pub(crate) const EINVAL: Errno = Errno(22);
pub(crate) const EDEADLK: Errno = Errno(35);
pub(crate) const ENOSYS: Errno = Errno(38);
pub(crate) const ELOOP: Errno = Errno(40);
pub(crate) const ETIMEDOUT: Errno = Errno(110);
/// The kernel's internal result for a call that always restarts after a signal.
pub(crate) const ERESTARTNOINTR: i64 = 513;

pub(crate) const POLLIN: u32 = 0x1;
pub(crate) const POLLPRI: u32 = 0x2;
pub(crate) const POLLOUT: u32 = 0x4;
pub(crate) const POLLERR: u32 = 0x8;
pub(crate) const POLLHUP: u32 = 0x10;
pub(crate) const POLLNVAL: u32 = 0x20;
pub(crate) const POLLWRBAND: u32 = 0x200;
/// `POLLIN` and `POLLRDNORM`.
pub(crate) const READABLE: u32 = 0x41;
/// `POLLOUT` and `POLLWRNORM`.
pub(crate) const WRITABLE: u32 = 0x104;

pub(crate) const F_GETFL: u64 = 3;
pub(crate) const F_SETFL: u32 = 4;
pub(crate) const O_WRONLY: u64 = 1;
pub(crate) const O_RDWR: u64 = 2;
pub(crate) const O_ACCMODE: u64 = 3;
pub(crate) const O_CREAT: u64 = 0x40;
pub(crate) const O_TRUNC: u64 = 0x200;
pub(crate) const O_APPEND: u64 = 0x400;
pub(crate) const O_NONBLOCK: u64 = 0x800;
pub(crate) const O_DSYNC: u64 = 0x1000;
pub(crate) const O_ASYNC: u64 = 0x2000;
pub(crate) const O_DIRECT: u64 = 0x4000;
pub(crate) const O_PATH: u64 = 0x20_0000;
/// Without the `O_DIRECTORY` that the C constant includes.
pub(crate) const O_TMPFILE: u64 = 0x40_0000;
pub(crate) const SEEK_SET: u64 = 0;
pub(crate) const SEEK_CUR: u64 = 1;
pub(crate) const FIONREAD: u32 = 0x541b;
pub(crate) const FIONBIO: u32 = 0x5421;

pub(crate) const MSG_DONTWAIT: u32 = 0x40;
pub(crate) const MSG_NOSIGNAL: u32 = 0x4000;
pub(crate) const MSG_MORE: u32 = 0x8000;
pub(crate) const MSG_CMSG_CLOEXEC: u32 = 0x4000_0000;

pub(crate) const CLOCK_REALTIME: i32 = 0;
pub(crate) const CLOCK_MONOTONIC: i32 = 1;
pub(crate) const CLOCK_BOOTTIME: i32 = 7;
pub(crate) const CLOCK_REALTIME_ALARM: i32 = 8;
pub(crate) const CLOCK_BOOTTIME_ALARM: i32 = 9;
pub(crate) const CLOCK_TAI: i32 = 11;

pub(crate) const PAGE: u64 = 4096;
pub(crate) const SECOND: u64 = 1_000_000_000;
