//! Starts processes through an agent: uploads their files, translates paths and forwards control channels.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Read;
use std::net::Shutdown;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;

use duress_deploy_api::{Error, ProcessSpec};

use super::{Ends, Line};
use crate::protocol::Ask;
use crate::protocol::stream::Kind;
use crate::sync::lock;

impl Line {
    /// Starts a process. Returns its ID and the local end of its control channel.
    pub(crate) fn spawn(self: &Arc<Self>, spec: ProcessSpec) -> Result<(u64, Option<UnixStream>), Error> {
        if let Some(directory) = spec.log.parent() {
            std::fs::create_dir_all(directory).map_err(Error::failed)?;
        }
        self.bring(&spec)?;
        let log = OpenOptions::new().create(true).append(true).open(&spec.log).map_err(Error::failed)?;
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        let folder = spec.log.parent().map(Path::to_owned).unwrap_or_default();
        let pair = spec.control.then(UnixStream::pair).transpose().map_err(Error::failed)?;
        let (ours, theirs) = pair.unzip();
        let listening = theirs.as_ref().map(UnixStream::try_clone).transpose().map_err(Error::failed)?;
        lock(&self.processes).insert(number, Ends { log, folder, control: theirs });
        let started = self.ask::<()>(&Ask::Spawn { number, spec: self.translated(spec) });
        if let Err(error) = started {
            lock(&self.processes).remove(&number);
            return Err(error);
        }
        if let Some(mut control) = listening {
            let line = self.clone();
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(read) = control.read(&mut buffer) {
                    if line.writer.send(Kind::Control, number, &buffer[..read]).is_err() || read == 0 {
                        return;
                    }
                }
            });
        }
        Ok((number, ours))
    }

    /// Uploads the generated files and directories next to a process's log. Its data directory and logs are skipped,
    /// because they originate on the remote host.
    fn bring(&self, spec: &ProcessSpec) -> Result<(), Error> {
        let own =
            |path: &Path| spec.data_dir.as_deref() == Some(path) || path.extension().is_some_and(|end| end == "log");
        let mut folders: Vec<PathBuf> = spec.log.parent().map(Path::to_owned).into_iter().collect();
        while let Some(folder) = folders.pop() {
            self.ask::<()>(&Ask::Put { path: self.path(&folder), content: None })?;
            for entry in std::fs::read_dir(&folder).map_err(Error::failed)?.flatten() {
                let (path, kind) = (entry.path(), entry.file_type().map_err(Error::failed)?);
                if kind.is_dir() && !own(&path) {
                    folders.push(path);
                } else if kind.is_file() && !own(&path) && path != spec.log {
                    let content = Some(std::fs::read(&path).map_err(Error::failed)?);
                    self.ask::<()>(&Ask::Put { path: self.path(&path), content })?;
                }
            }
        }
        Ok(())
    }

    /// Releases a process whose last handle was dropped.
    pub(crate) fn forget(&self, number: u64) {
        self.tell(&Ask::Forget { number });
        lock(&self.processes).remove(&number);
    }

    /// Forgets all processes and closes their control channels.
    pub(super) fn end_processes(&self) {
        for ends in std::mem::take(&mut *lock(&self.processes)).into_values() {
            if let Some(control) = ends.control {
                let _ = control.shutdown(Shutdown::Both);
            }
        }
    }

    /// Rewrites the run directory in `spec` to its remote path.
    fn translated(&self, mut spec: ProcessSpec) -> ProcessSpec {
        spec.args = spec.args.into_iter().map(|arg| self.text(arg)).collect();
        spec.env = spec.env.into_iter().map(|(name, value)| (name, self.text(value))).collect();
        spec.log = self.path(&spec.log);
        spec.data_dir = spec.data_dir.as_deref().map(|path| self.path(path));
        spec.working_dir = spec.working_dir.as_deref().map(|path| self.path(path));
        spec
    }

    /// Translates a path for the remote host. Only paths in the run directory change.
    pub(crate) fn path(&self, local_path: &Path) -> PathBuf {
        self.text(local_path.into()).into()
    }

    fn text(&self, value: OsString) -> OsString {
        let Some(there) = self.there.get() else { return value };
        let (here, there) = (self.here.as_os_str().as_bytes(), there.as_os_str().as_bytes());
        let (mut rest, mut said) = (value.as_bytes(), Vec::new());
        while let Some(at) = rest.windows(here.len().max(1)).position(|part| part == here) {
            said.extend_from_slice(&rest[..at]);
            said.extend_from_slice(there);
            rest = &rest[at + here.len()..];
        }
        said.extend_from_slice(rest);
        OsString::from_vec(said)
    }
}
