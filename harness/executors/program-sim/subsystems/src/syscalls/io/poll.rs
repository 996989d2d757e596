//! `epoll_wait`, `poll` and `select`, and their variants with signal masks.
//!
//! The supervisor answers `poll` and `select` itself: it has polled the descriptors anyway, and the kernel would
//! compute the remaining time from the real clock.

use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

use duress_supervisor::{Call, Context, Errno, Interrupt, Outcome, Wait};
use libc::{POLLERR, POLLHUP, POLLIN, POLLNVAL, POLLOUT, POLLPRI, pollfd};

use super::descriptor::{is_ready, poll_now, timeval_nanos};
use super::retry;

/// The kernel's default `fs.nr_open`.
const MAX_DESCRIPTORS: usize = 1 << 20;
const NANOS_PER_SECOND: u64 = 1_000_000_000;
/// For each set of `select`: the event to poll for, and the events that make a descriptor ready.
const SETS: [(i16, i16); 3] = [(POLLIN, POLLIN | POLLHUP | POLLERR), (POLLOUT, POLLOUT | POLLERR), (POLLPRI, POLLPRI)];

/// Borrowed descriptors with the events to wait for.
type Watched = Vec<(Rc<OwnedFd>, i16)>;

pub(super) fn epoll(cx: &Context, call: &Call) -> Result<Outcome, Errno> {
    let (epoll, max_events) = (call.args[0] as i32, call.args[2] as i32);
    let timeout = timeout(cx, call)?;
    if timeout == Some(0) || max_events <= 0 {
        return Ok(Outcome::Native);
    }
    let fd = cx.borrow(call.tid, epoll)?;
    if is_ready(&fd, POLLIN) {
        return Ok(Outcome::Native);
    }
    Ok(wait(cx, call, timeout, vec![(Rc::new(fd), POLLIN)])?.map_or(Outcome::Return(0), Outcome::Park))
}

pub(super) fn poll(cx: &Context, call: &Call) -> Result<Outcome, Errno> {
    let (timeout, count) = (timeout(cx, call)?, call.args[1] as u32 as usize);
    if timeout == Some(0) {
        return Ok(Outcome::Native);
    }
    if count > MAX_DESCRIPTORS {
        return Err(Errno(libc::EINVAL));
    }
    let mut bytes = cx.read_vec(call.tid, call.args[0], count * size_of::<pollfd>())?;
    let (raw, _) = bytes.as_chunks_mut::<8>();
    let parse = |word: u64| pollfd { fd: word as i32, events: (word >> 32) as i16, revents: 0 };
    let mut entries: Vec<pollfd> = raw.iter().map(|raw| parse(u64::from_le_bytes(*raw))).collect();
    let watched = poll_borrowed(cx, call, &mut entries)?;
    let mut changed = false;
    for ([_, _, _, _, _, _, revents @ ..], entry) in raw.iter_mut().zip(&entries) {
        changed |= *revents != entry.revents.to_le_bytes();
        *revents = entry.revents.to_le_bytes();
    }
    // An interrupted call clears `revents` too.
    if changed {
        cx.write(call.tid, call.args[0], &bytes)?;
    }
    let ready = entries.iter().filter(|entry| entry.revents != 0).count();
    if ready == 0
        && let Some(wait) = wait(cx, call, timeout, watched)?
    {
        return Ok(Outcome::Park(wait));
    }
    store_remaining_time(cx, call);
    Ok(Outcome::Return(ready as i64))
}

pub(super) fn select(cx: &Context, call: &Call) -> Result<Outcome, Errno> {
    let timeout = timeout(cx, call)?;
    if timeout == Some(0) {
        return Ok(Outcome::Native);
    }
    let count = usize::try_from(call.args[0] as i32).map_err(|_| Errno(libc::EINVAL))?;
    let count = if count > libc::FD_SETSIZE { count.min(table_size(call)) } else { count };
    let mut sets = Vec::new();
    for (&address, events) in call.args[1..].iter().zip(SETS).filter(|(address, _)| **address != 0) {
        sets.push((address, events, cx.read_vec(call.tid, address, count.div_ceil(64) * 8)?));
    }
    let entry = |fd: usize| {
        let containing = sets.iter().filter(|(_, _, bits)| bits[fd / 8] & (1 << (fd % 8)) != 0);
        pollfd { fd: fd as i32, events: containing.fold(0, |all, (_, (event, _), _)| all | event), revents: 0 }
    };
    let mut entries: Vec<pollfd> = (0..count).map(entry).filter(|entry| entry.events != 0).collect();
    let watched = poll_borrowed(cx, call, &mut entries)?;
    if entries.iter().any(|entry| entry.revents & POLLNVAL != 0) {
        return Err(Errno(libc::EBADF));
    }
    let mut ready = 0;
    for (_, (event, ready_events), bits) in &mut sets {
        bits.fill(0);
        for entry in entries.iter().filter(|entry| entry.events & *event != 0 && entry.revents & *ready_events != 0) {
            bits[entry.fd as usize / 8] |= 1 << (entry.fd % 8);
            ready += 1;
        }
    }
    if ready == 0
        && let Some(wait) = wait(cx, call, timeout, watched)?
    {
        // A hang-up that is in none of the requested sets would end the wait at once.
        if entries.iter().any(|entry| entry.revents != 0) {
            return Ok(retry::later(cx, call, Wait { descriptors: Vec::new(), ..wait }));
        }
        return Ok(Outcome::Park(wait));
    }
    sets.iter().try_for_each(|(address, _, bits)| cx.write(call.tid, *address, bits))?;
    store_remaining_time(cx, call);
    Ok(Outcome::Return(ready))
}

/// The size of the caller's descriptor table. `select` ignores the rest of its sets, which need not exist.
fn table_size(call: &Call) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", call.tid)).unwrap_or_default();
    status.lines().find_map(|line| line.strip_prefix("FDSize:")?.trim().parse().ok()).unwrap_or(libc::FD_SETSIZE)
}

/// Fills in the `revents` of the caller's descriptors.
fn poll_borrowed(cx: &Context, call: &Call, entries: &mut [pollfd]) -> Result<Watched, Errno> {
    let (mut watched, mut borrowed) = (Watched::new(), entries.to_vec());
    for (entry, borrowed) in entries.iter_mut().zip(&mut borrowed).filter(|(entry, _)| entry.fd >= 0) {
        match cx.borrow(call.tid, entry.fd) {
            Ok(fd) => {
                borrowed.fd = fd.as_raw_fd();
                watched.push((Rc::new(fd), entry.events));
            }
            Err(Errno(libc::EBADF)) => (borrowed.fd, entry.revents) = (-1, POLLNVAL),
            Err(errno) => return Err(errno),
        }
    }
    poll_now(&mut borrowed);
    entries.iter_mut().zip(borrowed).for_each(|(entry, borrowed)| entry.revents |= borrowed.revents);
    Ok(watched)
}

/// The wait of a call that found nothing ready, or `None` if its timeout has expired.
fn wait(cx: &Context, call: &Call, timeout: Option<u64>, descriptors: Watched) -> Result<Option<Wait>, Errno> {
    let deadline = timeout.map(|timeout| cx.deadline_after(call, timeout));
    if deadline.is_some_and(|deadline| deadline <= cx.now()) {
        return Ok(None);
    }
    let [mask, mask_size] = match call.number {
        libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 => [call.args[4], call.args[5]],
        libc::SYS_ppoll => [call.args[3], call.args[4]],
        libc::SYS_pselect6 if call.args[5] != 0 => cx.get::<[u64; 2]>(call.tid, call.args[5])?,
        _ => [0, 0],
    };
    if mask != 0 && mask_size != 8 {
        return Err(Errno(libc::EINVAL));
    }
    Ok(Some(Wait { descriptors, deadline, interrupt: Interrupt::Fail, mask, ..Wait::default() }))
}

/// A call's timeout in nanoseconds, or `None` if it waits forever.
fn timeout(cx: &Context, call: &Call) -> Result<Option<u64>, Errno> {
    let millis = |value: u64| Ok(u64::try_from(value as i32).ok().map(|millis| millis * 1_000_000));
    let timespec = |address: u64| (address != 0).then(|| cx.read_timespec(call.tid, address)).transpose();
    match call.number {
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait => millis(call.args[3]),
        libc::SYS_poll => millis(call.args[2]),
        libc::SYS_epoll_pwait2 => timespec(call.args[3]),
        libc::SYS_ppoll => timespec(call.args[2]),
        libc::SYS_pselect6 => timespec(call.args[4]),
        libc::SYS_select if call.args[4] != 0 => match cx.get::<[i64; 2]>(call.tid, call.args[4])? {
            [seconds @ (0..), micros @ (0..)] => Ok(Some(timeval_nanos(seconds as u64, micros as u64))),
            _ => Err(Errno(libc::EINVAL)),
        },
        _ => Ok(None),
    }
}

/// Updates the timeout argument of the calls that report their remaining time.
pub(super) fn store_remaining_time(cx: &Context, call: &Call) {
    let (address, unit) = match call.number {
        libc::SYS_ppoll => (call.args[2], 1),
        libc::SYS_pselect6 => (call.args[4], 1),
        libc::SYS_select => (call.args[4], 1000),
        _ => return,
    };
    if let Ok(Some(timeout)) = timeout(cx, call) {
        let left = cx.deadline_after(call, timeout).saturating_sub(cx.now()).min(timeout);
        // The kernel also accepts a timeout in read-only memory.
        let _ = cx.put(call.tid, address, &[left / NANOS_PER_SECOND, left % NANOS_PER_SECOND / unit]);
    }
}
