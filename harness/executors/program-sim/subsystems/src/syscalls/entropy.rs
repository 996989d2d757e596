//! Randomness from the seed: `getrandom`, `/dev/random`, `/dev/urandom` and `AT_RANDOM`. Each host has its own stream.

use duress_supervisor::{Call, Context, Errno, Host, Outcome, Pid, Rule, Subsystem, Tid};

use crate::syscalls::identity;
use crate::syscalls::procfs;

/// Longer reads are cut short, as they were before Linux 5.18.
const MAX_READ: u64 = (32 << 20) - 1;
/// `GRND_INSECURE | GRND_NONBLOCK`. Higher values have unknown or contradictory flags.
const MAX_FLAGS: u32 = 5;

/// The subsystem for randomness.
#[derive(Debug)]
pub(crate) struct Entropy;

/// Whether argument `index` of a call is a descriptor of a random device.
fn is_device(cx: &Context, call: &Call, index: usize) -> bool {
    identity::of_argument(cx, call, index)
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
            libc::SYS_getrandom if third as u32 > MAX_FLAGS => return Err(Errno(libc::EINVAL)),
            libc::SYS_getrandom => fill(cx, call.tid, call.host, [first, second])?,
            libc::SYS_read | libc::SYS_pread64 if is_device(cx, call, 0) => {
                fill(cx, call.tid, call.host, [second, third])?
            }
            libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2 if is_device(cx, call, 0) => fill_vector(cx, call)?,
            // Some kernels refuse these too, so programs fall back to `read`.
            libc::SYS_splice if is_device(cx, call, 0) => return Err(Errno(libc::EINVAL)),
            libc::SYS_sendfile if is_device(cx, call, 1) => return Err(Errno(libc::EINVAL)),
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
}
