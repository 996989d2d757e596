//! Runs the preflight steps in a child in new namespaces, which reports each result over a socket.
#![expect(unsafe_code, reason = "the child is a raw clone and makes raw system calls")]

use std::io::{Read, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;

use duress_deploy_api::Network;
use nix::errno::Errno;

use crate::DeployError;
use crate::netlink::{NetlinkBatch, VethEnd, acknowledged_errno};
use crate::sandbox::{GO, namespaces};

/// A preflight step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum PreflightStep {
    Namespaces,
    Users,
    PrivateMounts,
    Proc,
    HostName,
    PacketSocket,
    WholeFrames,
    Veth,
    HostNamespace,
    ProcessHandles,
    Fuse,
    /// The child completed all steps.
    Finished,
}

/// The steps that the child reports, in order.
const REPORTED: [PreflightStep; 10] = [
    PreflightStep::PrivateMounts,
    PreflightStep::Proc,
    PreflightStep::HostName,
    PreflightStep::PacketSocket,
    PreflightStep::WholeFrames,
    PreflightStep::Veth,
    PreflightStep::HostNamespace,
    PreflightStep::ProcessHandles,
    PreflightStep::Fuse,
    PreflightStep::Finished,
];

/// Bytes of a report: the step and an error number, 0 for success.
const REPORT: usize = 5;

/// The result of a step.
pub(super) struct StepOutcome {
    pub(super) step: PreflightStep,
    pub(super) result: Result<(), Errno>,
}

/// Runs all steps.
pub(super) fn run() -> Vec<StepOutcome> {
    let mut outcomes = Vec::new();
    let mut note = |step, result: Result<(), Errno>| {
        outcomes.push(StepOutcome { step, result });
        result.is_ok()
    };
    let (mut ours, theirs) = match UnixStream::pair() {
        Ok(pair) => pair,
        Err(e) => {
            note(PreflightStep::Finished, Err(Errno::from_raw(e.raw_os_error().unwrap_or(libc::EIO))));
            return outcomes;
        }
    };
    let veth = veth_request();
    // SAFETY: `in_namespaces` makes only system calls, on memory prepared here.
    let cloned =
        unsafe { namespaces::clone(Network::Overlay, || in_namespaces(ours.as_raw_fd(), theirs.as_raw_fd(), &veth)) };
    drop(theirs);
    let (pid, user_namespace) = match cloned {
        Ok(child) => child,
        Err(errno) => {
            note(PreflightStep::Namespaces, Err(errno));
            return outcomes;
        }
    };
    note(PreflightStep::Namespaces, Ok(()));
    let mapped = if user_namespace { namespaces::map_users(pid).map_err(errno_of) } else { Ok(()) };
    // Without ID mappings, every later step would fail with a misleading error.
    if note(PreflightStep::Users, mapped) {
        let mut reports = Vec::new();
        // An I/O error shows up below as a missing report.
        let _ = ours.write_all(&[GO]).and_then(|()| ours.read_to_end(&mut reports));
        let mut finished = false;
        for report in reports.chunks_exact(REPORT) {
            let errno = i32::from_ne_bytes([report[1], report[2], report[3], report[4]]);
            match REPORTED.into_iter().find(|step| *step as u8 == report[0]) {
                Some(PreflightStep::Finished) => finished = true,
                Some(step) => drop(note(step, if errno == 0 { Ok(()) } else { Err(Errno::from_raw(errno)) })),
                None => {}
            }
        }
        if !finished {
            note(PreflightStep::Finished, Err(Errno::EIO));
        }
    }
    // If the child is still waiting for its ID mappings, EOF makes it exit.
    drop(ours);
    // SAFETY: waitpid writes nothing through a null pointer.
    while unsafe { libc::waitpid(pid as i32, std::ptr::null_mut(), 0) } < 0 && Errno::last() == Errno::EINTR {}
    outcomes
}

fn errno_of(e: DeployError) -> Errno {
    match e {
        DeployError::Kernel { source, .. } => Errno::from_raw(source.raw_os_error().unwrap_or(libc::EIO)),
        _ => Errno::EIO,
    }
}

fn veth_request() -> Vec<u8> {
    let end = |name, last| VethEnd { name, mac: [2, 0, 0, 0, 0, last], index: 0, namespace: None };
    let mut batch = NetlinkBatch::default();
    batch.add_veth(&end("try0", 1), &end("try1", 2));
    batch.bytes()
}

/// The child's work; returns its exit code. Async-signal-safe calls only.
fn in_namespaces(outside: RawFd, own: RawFd, veth: &[u8]) -> i32 {
    let report = |step: PreflightStep, errno: i32| {
        let [a, b, c, d] = errno.to_ne_bytes();
        let bytes = [step as u8, a, b, c, d];
        // SAFETY: a system call on an array that lives until it returns.
        unsafe { libc::write(own, bytes.as_ptr().cast(), bytes.len()) };
    };
    let attempt = |step: PreflightStep, result: i64| report(step, if result < 0 { Errno::last_raw() } else { 0 });
    // SAFETY: system calls (or their thin wrappers) on constants, on borrowed memory that outlives
    // them and on descriptors this process owns; null pointers where the kernel takes them.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        libc::close(outside);
        let mut byte = 0_u8;
        while libc::read(own, (&raw mut byte).cast(), 1) < 0 && Errno::last_raw() == libc::EINTR {}
        if byte != GO {
            return 1;
        }
        let null = std::ptr::null::<libc::c_char>();
        let private = libc::MS_REC | libc::MS_PRIVATE;
        attempt(PreflightStep::PrivateMounts, libc::mount(null, c"/".as_ptr(), null, private, null.cast()).into());
        let flags = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;
        let proc = c"proc".as_ptr();
        attempt(PreflightStep::Proc, libc::mount(proc, c"/proc".as_ptr(), proc, flags, null.cast()).into());
        attempt(PreflightStep::HostName, libc::sethostname(c"try".as_ptr(), 3).into());
        let packets = libc::socket(libc::AF_PACKET, libc::SOCK_RAW, 0);
        attempt(PreflightStep::PacketSocket, packets.into());
        if packets >= 0 {
            let on: libc::c_int = 1;
            let set = |option| {
                libc::setsockopt(packets, libc::SOL_PACKET, option, (&raw const on).cast(), size_of_val(&on) as u32)
            };
            let both = set(libc::PACKET_VNET_HDR).min(set(libc::PACKET_IGNORE_OUTGOING));
            attempt(PreflightStep::WholeFrames, both.into());
        }
        report(PreflightStep::Veth, rtnetlink_request(veth));
        attempt(PreflightStep::HostNamespace, libc::unshare(libc::CLONE_NEWNET).into());
        let handle = libc::syscall(libc::SYS_pidfd_open, libc::getpid(), 0);
        let range = || libc::syscall(libc::SYS_close_range, u32::MAX, u32::MAX, libc::CLOSE_RANGE_CLOEXEC);
        attempt(PreflightStep::ProcessHandles, if handle < 0 { handle } else { range() });
        attempt(PreflightStep::Fuse, mount_fuse());
    }
    report(PreflightStep::Finished, 0);
    0
}

/// Mounts a FUSE file system without a server over /proc, which is no longer needed. The mount ends with this process.
/// Async-signal-safe.
fn mount_fuse() -> i64 {
    /// A fixed descriptor number, so that the mount options can be a constant string.
    const DEVICE: i32 = 100;
    let options = c"fd=100,rootmode=40000,user_id=0,group_id=0";
    // SAFETY: system calls on constants, and on descriptors that this process alone has.
    unsafe {
        let device = libc::open(c"/dev/fuse".as_ptr(), libc::O_RDWR | libc::O_CLOEXEC);
        if device < 0 || libc::dup2(device, DEVICE) < 0 {
            return -1;
        }
        let flags = libc::MS_NOSUID | libc::MS_NODEV;
        let name = c"duress".as_ptr();
        let kind = c"fuse".as_ptr();
        libc::mount(name, c"/proc".as_ptr(), kind, flags, options.as_ptr().cast()).into()
    }
}

/// Sends one request and returns the errno of its acknowledgement. Async-signal-safe.
fn rtnetlink_request(request: &[u8]) -> i32 {
    let mut reply = [0_u8; 1024];
    // SAFETY: system calls on memory that is borrowed or local and outlives them.
    let length = unsafe {
        let socket = libc::socket(libc::AF_NETLINK, libc::SOCK_RAW, libc::NETLINK_ROUTE);
        if socket < 0 || libc::send(socket, request.as_ptr().cast(), request.len(), 0) < 0 {
            return Errno::last_raw();
        }
        libc::recv(socket, reply.as_mut_ptr().cast(), reply.len(), libc::MSG_DONTWAIT)
    };
    if length < 0 {
        return Errno::last_raw();
    }
    acknowledged_errno(&reply[..length as usize])
}
