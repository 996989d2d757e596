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

use super::{AgentConnection, ProcessOutputs};
use crate::protocol::AgentRequest;
use crate::protocol::stream::MessageKind;

impl AgentConnection {
    /// Starts a process. Returns its ID and the local end of its control channel.
    pub(crate) fn spawn(self: &Arc<Self>, spec: ProcessSpec) -> Result<(u64, Option<UnixStream>), Error> {
        if let Some(directory) = spec.log.parent() {
            std::fs::create_dir_all(directory).map_err(Error::failed)?;
        }
        self.upload_files(&spec)?;
        let log = OpenOptions::new().create(true).append(true).open(&spec.log).map_err(Error::failed)?;
        let number = self.next_id.fetch_add(1, Ordering::Relaxed);
        let folder = spec.log.parent().map(Path::to_owned).unwrap_or_default();
        let pair = spec.control.then(UnixStream::pair).transpose().map_err(Error::failed)?;
        let (ours, theirs) = pair.unzip();
        let listening = theirs.as_ref().map(UnixStream::try_clone).transpose().map_err(Error::failed)?;
        self.processes.lock().insert(number, ProcessOutputs { log, log_dir: folder, control: theirs });
        let started = self.call::<()>(&AgentRequest::Spawn { number, spec: self.translate_spec(spec) });
        if let Err(error) = started {
            self.processes.lock().remove(&number);
            return Err(error);
        }
        if let Some(mut control) = listening {
            let connection = self.clone();
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(read) = control.read(&mut buffer) {
                    if connection.writer.send(MessageKind::Control, number, &buffer[..read]).is_err() || read == 0 {
                        return;
                    }
                }
            });
        }
        Ok((number, ours))
    }

    /// Uploads the generated files and directories next to a process's log. Its data directory and logs are skipped,
    /// because they originate on the remote host.
    fn upload_files(&self, spec: &ProcessSpec) -> Result<(), Error> {
        let is_remote = |local_path: &Path| {
            spec.data_dir.as_deref() == Some(local_path) || local_path.extension().is_some_and(|end| end == "log")
        };
        let mut folders: Vec<PathBuf> = spec.log.parent().map(Path::to_owned).into_iter().collect();
        while let Some(folder) = folders.pop() {
            self.call::<()>(&AgentRequest::Put { path: self.remote_path(&folder), content: None })?;
            for entry in std::fs::read_dir(&folder).map_err(Error::failed)?.flatten() {
                let local_path = entry.path();
                let kind = entry.file_type().map_err(Error::failed)?;
                if kind.is_dir() && !is_remote(&local_path) {
                    folders.push(local_path);
                } else if kind.is_file() && !is_remote(&local_path) && local_path != spec.log {
                    let content = Some(std::fs::read(&local_path).map_err(Error::failed)?);
                    self.call::<()>(&AgentRequest::Put { path: self.remote_path(&local_path), content })?;
                }
            }
        }
        Ok(())
    }

    /// Releases a process whose last handle was dropped.
    pub(crate) fn forget(&self, number: u64) {
        self.notify(&AgentRequest::Forget { number });
        self.processes.lock().remove(&number);
    }

    /// Forgets all processes and closes their control channels.
    pub(super) fn end_processes(&self) {
        for outputs in std::mem::take(&mut *self.processes.lock()).into_values() {
            if let Some(control) = outputs.control {
                let _ = control.shutdown(Shutdown::Both);
            }
        }
    }

    /// Rewrites the run directory in `spec` to its remote path.
    fn translate_spec(&self, mut spec: ProcessSpec) -> ProcessSpec {
        spec.args = spec.args.into_iter().map(|arg| self.translate_paths(arg)).collect();
        spec.env = spec.env.into_iter().map(|(name, value)| (name, self.translate_paths(value))).collect();
        spec.log = self.remote_path(&spec.log);
        spec.data_dir = spec.data_dir.as_deref().map(|local_path| self.remote_path(local_path));
        spec.working_dir = spec.working_dir.as_deref().map(|local_path| self.remote_path(local_path));
        spec
    }

    /// Translates a path for the remote host. Only paths in the run directory change.
    pub(crate) fn remote_path(&self, local_path: &Path) -> PathBuf {
        self.translate_paths(local_path.into()).into()
    }

    fn translate_paths(&self, value: OsString) -> OsString {
        let Some(remote) = self.remote_dir.get() else { return value };
        let local = self.local_dir.as_os_str().as_bytes();
        let remote = remote.as_os_str().as_bytes();
        let mut rest = value.as_bytes();
        let mut result = Vec::new();
        while let Some(at) = rest.windows(local.len().max(1)).position(|part| part == local) {
            result.extend_from_slice(&rest[..at]);
            result.extend_from_slice(remote);
            rest = &rest[at + local.len()..];
        }
        result.extend_from_slice(rest);
        OsString::from_vec(result)
    }
}
