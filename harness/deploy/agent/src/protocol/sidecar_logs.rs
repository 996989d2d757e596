//! Copies the logs of a remote node's sidecars to the run directory, where the `log-patterns` checker reads them.
//!
//! A node starts its sidecars itself, so the agent knows them only by the `NAME.log` files next to the node's own log.
//! The Antithesis assertions of nodes, clients and commands arrive in the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

/// The maximum number of log bytes in one message.
const MAX_CHUNK: u64 = 1 << 16;

/// The agent's record of what it has sent.
#[derive(Default)]
pub(crate) struct SidecarLogs {
    /// How many bytes of each log the controller has.
    sent: BTreeMap<PathBuf, u64>,
    /// The logs of processes that the agent has started. Those are streamed with their process.
    streamed: BTreeSet<PathBuf>,
}

impl SidecarLogs {
    /// Notes that a process is about to be started with this log. Returns the folder that is forwarded with its output,
    /// which a node's monitor leaves to the node.
    pub(crate) fn starting<'a>(&mut self, log: &'a Path) -> Option<&'a Path> {
        // Logs that are there already date from before a reboot, and the previous agent has sent them.
        if self.streamed.insert(log.to_owned()) && log.extension().is_none() {
            for (path, size) in log.parent().map(logs_in).unwrap_or_default() {
                self.sent.entry(path).or_insert(size);
            }
        }
        log.parent().filter(|folder| log.extension().is_none() || !self.streamed.contains(&folder.join("log")))
    }

    /// Passes everything new in the sidecar logs of `folder` to `send`, as messages for [`append`].
    pub(crate) fn forward(&mut self, folder: &Path, mut send: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        for (path, size) in logs_in(folder).into_iter().filter(|(path, _)| !self.streamed.contains(path)) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let sent = self.sent.entry(path.clone()).or_default();
            while *sent < size {
                let mut file = File::open(&path)?;
                let mut chunk = Vec::new();
                file.seek(SeekFrom::Start(*sent))?;
                if file.take(MAX_CHUNK).read_to_end(&mut chunk)? == 0 {
                    break;
                }
                send(&postcard::to_stdvec(&(&name, &chunk)).map_err(io::Error::other)?)?;
                *sent += chunk.len() as u64;
            }
        }
        Ok(())
    }
}

/// The regular `*.log` files of a folder, with their sizes.
fn logs_in(folder: &Path) -> Vec<(PathBuf, u64)> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let logs = entries.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "log"));
    logs.filter_map(|entry| Some((entry.path(), entry.metadata().ok().filter(|file| file.is_file())?.len()))).collect()
}

/// Appends the contents of a message to the controller's copy of the log in `folder`.
///
/// # Errors
/// If the message names anything but a log in that folder, or the file cannot be written.
pub(crate) fn append(folder: &Path, message: &[u8]) -> io::Result<()> {
    let (name, chunk): (&str, &[u8]) = postcard::from_bytes(message).map_err(io::Error::other)?;
    if name.contains('/') || !name.ends_with(".log") {
        return Err(io::Error::other(format!("{name:?} is not the name of a sidecar's log")));
    }
    File::options().create(true).append(true).open(folder.join(name))?.write_all(chunk)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_of_a_sidecar_log_arrives_once_and_nothing_else_does() {
        let remote = tempfile::tempdir().unwrap();
        let local = tempfile::tempdir().unwrap();
        let mut logs = SidecarLogs::default();
        let mut written = String::new();
        for more in ["started\n".repeat(20_000), "panic: oh\n".into(), String::new()] {
            for name in ["log", "attendant.log"] {
                logs.starting(&remote.path().join(name));
                std::fs::write(remote.path().join(name), "streamed").unwrap();
            }
            written += &more;
            std::fs::write(remote.path().join("sentinel.log"), &written).unwrap();
            logs.forward(remote.path(), |message| append(local.path(), message)).unwrap();
            assert_eq!(std::fs::read_to_string(local.path().join("sentinel.log")).unwrap(), written);
        }
        assert_eq!(std::fs::read_dir(local.path()).unwrap().count(), 1);
        assert!(append(local.path(), &postcard::to_stdvec(&("../outside.log", &b"x"[..])).unwrap()).is_err());
    }
}
