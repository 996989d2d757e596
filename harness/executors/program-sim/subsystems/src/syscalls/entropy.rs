//! Randomness from the seed: `getrandom`, `/dev/random`, `/dev/urandom` and `AT_RANDOM`. Each host has its own stream.

use std::collections::BTreeMap;

use duress_supervisor::{Call, Context, Errno, Host, Outcome, Pid, Rule, Subsystem, Tid};

use crate::syscalls::identity;
use crate::syscalls::procfs;

/// Longer reads are cut short, as they were before Linux 5.18.
const MAX_READ: u64 = (32 << 20) - 1;
/// After this many other reads, a process is checked for whether it still has a random device open.
const RECHECK_READS: u32 = 256;

/// The subsystem for randomness.
#[derive(Debug, Default)]
pub(crate) struct Entropy {
    /// The processes that may have a random device open, with the number of their other reads since the last check.
    /// `dup` and `close` do not stop, so every read of these processes is examined.
    readers: BTreeMap<Pid, u32>,
}

impl Entropy {
    fn reads_device(&mut self, cx: &Context, call: &Call, fd: u64) -> bool {
        let Some(other_reads) = self.readers.get_mut(&call.pid) else { return false };
        if is_device(cx, call.tid, fd as i32) {
            return true;
        }
        *other_reads = (*other_reads + 1) % RECHECK_READS;
        if *other_reads == 0 && !procfs::descriptors(call.tid).any(|fd| is_device(cx, call.tid, fd)) {
            self.readers.remove(&call.pid);
        }
        false
    }
}

fn is_device(cx: &Context, tid: Tid, fd: i32) -> bool {
    identity::of_descriptor(cx, tid, fd)
        .is_ok_and(|file| file.kind == libc::S_IFCHR && matches!(file.special, (1, 8 | 9)))
}

/// Fills a buffer of a thread and returns the number of bytes.
fn fill(cx: &mut Context, tid: Tid, host: Host, [address, length]: [u64; 2]) -> Result<u64, Errno> {
    let mut bytes = vec![0; length.min(MAX_READ) as usize];
    cx.fill_random("entropy", host.into(), &mut bytes);
    cx.write(tid, address, &bytes)?;
    Ok(bytes.len() as u64)
}

fn fill_vector(cx: &mut Context, call: &Call) -> Result<u64, Errno> {
    let [_, vector, count, ..] = call.args;
    if count > libc::UIO_MAXIOV as u64 {
        return Err(Errno(libc::EINVAL));
    }
    (0..count).try_fold(0, |total, index| {
        let [address, length]: [u64; 2] = cx.get(call.tid, vector.wrapping_add(index * 16))?;
        Ok(total + fill(cx, call.tid, call.host, [address, length.min(MAX_READ - total)])?)
    })
}

impl Subsystem for Entropy {
    fn name(&self) -> &'static str {
        "entropy"
    }

    fn rules(&self) -> Vec<Rule> {
        [
            libc::SYS_getrandom,
            libc::SYS_open,
            libc::SYS_openat,
            libc::SYS_pread64,
            libc::SYS_preadv,
            libc::SYS_preadv2,
            libc::SYS_read,
            libc::SYS_readv,
            libc::SYS_sendfile,
            libc::SYS_splice,
        ]
        .map(Rule::Stop)
        .into()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [first, second, third, ..] = call.args;
        let length = match call.number {
            libc::SYS_getrandom => fill(cx, call.tid, call.host, [first, second])?,
            libc::SYS_read | libc::SYS_pread64 if self.reads_device(cx, call, first) => {
                fill(cx, call.tid, call.host, [second, third])?
            }
            libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2 if self.reads_device(cx, call, first) => {
                fill_vector(cx, call)?
            }
            // Some kernels refuse these too, so programs fall back to `read`.
            libc::SYS_splice if self.reads_device(cx, call, first) => return Err(Errno(libc::EINVAL)),
            libc::SYS_sendfile if self.reads_device(cx, call, second) => return Err(Errno(libc::EINVAL)),
            libc::SYS_open | libc::SYS_openat => {
                let path = if call.number == libc::SYS_open { first } else { second };
                if cx.read_string(call.tid, path).is_ok_and(|path| path.ends_with(b"random")) {
                    self.readers.insert(call.pid, 0);
                }
                return Ok(Outcome::Next);
            }
            _ => return Ok(Outcome::Next),
        };
        Ok(Outcome::Return(length as i64))
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        let host = cx.host(pid);
        if let Err(error) = procfs::auxiliary_value(pid, libc::AT_RANDOM).and_then(|at| fill(cx, pid, host, [at, 16])) {
            cx.abort(format!("cannot replace AT_RANDOM in process {pid}: {error}"));
        }
    }

    fn fork(&mut self, _cx: &mut Context, parent: Pid, child: Pid) {
        if self.readers.contains_key(&parent) {
            self.readers.insert(child, 0);
        }
    }

    fn exit(&mut self, _cx: &mut Context, pid: Pid, _status: i32) {
        self.readers.remove(&pid);
    }
}
