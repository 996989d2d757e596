//! Opening a named pipe, which blocks until its other end is open; see fifo(7).

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Tid, Wait};

use super::descriptor::is_ready;
use super::retry;

/// The calls that wait for the other end of a named pipe.
#[derive(Debug, Default)]
pub(super) struct Fifos {
    /// Whether any program has called `mknod`. Until then, paths are not inspected.
    enabled: bool,
    /// The read ends that stand in for waiting readers, so that writers find them.
    readers: BTreeMap<(Pid, Tid), OwnedFd>,
}

impl Fifos {
    pub(super) fn enable(&mut self) {
        self.enabled = true;
    }

    pub(super) fn cancel(&mut self, call: &Call) {
        self.readers.remove(&(call.pid, call.tid));
    }

    pub(super) fn cancel_all(&mut self, pid: Pid) {
        self.readers.retain(|(owner, _), _| *owner != pid);
    }

    /// `open` and `openat`.
    pub(super) fn open(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let (directory, name, flags) = match call.number {
            libc::SYS_open => (libc::AT_FDCWD, call.args[0], call.args[1] as i32),
            _ => (call.args[0] as i32, call.args[1], call.args[2] as i32),
        };
        let never_blocks = libc::O_NONBLOCK | libc::O_RDWR | libc::O_PATH | libc::O_DIRECTORY | libc::O_EXCL;
        if !self.enabled || flags & never_blocks != 0 {
            return Ok(Outcome::Next);
        }
        let mut reader = self.readers.remove(&(call.pid, call.tid));
        let Some(path) = find(call.tid, directory, &cx.read_string(call.tid, name)?) else { return Ok(Outcome::Next) };
        if flags & libc::O_WRONLY == 0 {
            let end = reader.map_or_else(|| open_end(&path, false), Ok)?;
            if !has_had_writer(&end)? {
                self.readers.insert((call.pid, call.tid), end);
                return Ok(retry::later(cx, call, Wait::default()));
            }
            reader = Some(end);
        }
        // With both ends open, the call cannot block.
        let writer = match open_end(&path, true) {
            Err(Errno(libc::ENXIO)) => return Ok(retry::later(cx, call, Wait::default())),
            writer => writer?,
        };
        let result = cx.execute_call(call);
        drop((reader, writer));
        self.readers.keys().for_each(|(_, tid)| cx.wake(*tid));
        Ok(Outcome::Return(result))
    }
}

/// The supervisor's path to a thread's file, if that is a named pipe.
fn find(tid: Tid, directory: i32, name: &[u8]) -> Option<PathBuf> {
    // These would resolve to the supervisor's own descriptors.
    if ["/proc/", "/dev/fd/", "/dev/std"].iter().any(|prefix| name.starts_with(prefix.as_bytes())) {
        return None;
    }
    let base = match directory {
        _ if name.starts_with(b"/") => format!("/proc/{tid}/root"),
        libc::AT_FDCWD => format!("/proc/{tid}/cwd/"),
        _ => format!("/proc/{tid}/fd/{directory}/"),
    };
    let path = PathBuf::from(OsStr::from_bytes(&[base.as_bytes(), name].concat()));
    fs::metadata(&path).ok()?.file_type().is_fifo().then_some(path)
}

fn open_end(path: &Path, write: bool) -> Result<OwnedFd, Errno> {
    Ok(OpenOptions::new().read(!write).write(write).custom_flags(libc::O_NONBLOCK).open(path)?.into())
}

/// Whether the pipe has a writer, or has had one since `reader` was opened.
#[expect(unsafe_code, reason = "nix has `tee` behind another feature")]
fn has_had_writer(reader: &OwnedFd) -> io::Result<bool> {
    let (_drain, sink) = io::pipe()?;
    // Like `read`, `tee` returns 0 only for an empty pipe without writers, but it consumes nothing.
    // SAFETY: the call takes no pointers.
    let copied = unsafe { libc::tee(reader.as_raw_fd(), sink.as_raw_fd(), 1, libc::SPLICE_F_NONBLOCK) };
    Ok(copied != 0 || is_ready(reader, libc::POLLIN))
}
