//! The registry of this user's clusters. Each cluster has a JSON file and a control socket in a private directory.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use duress_checker_api::Decision;
use duress_core::migration::clusters::upgrade_registration;
use duress_engine::files::parse_upgraded;
use duress_engine::{Failure, RunDir, check, program};
use duress_local::{ProcessIdentity, ProcessLiveness};
use duress_report::text::shell_word;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::journal::Journal;
use crate::protocol::ClusterRequest;

/// A registered long-running cluster. The entry remains if its daemon is killed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RegisteredCluster {
    /// The cluster's name, unique for this user.
    pub name: String,
    pub scenario: String,
    /// The run directory. The path need not be UTF-8.
    #[serde(with = "path")]
    pub directory: PathBuf,
    /// The daemon process, as a formatted [`ProcessIdentity`].
    pub daemon: String,
}

/// Serializes paths as bytes.
mod path {
    use std::ffi::OsString;
    use std::os::unix::ffi::{OsStrExt, OsStringExt};
    use std::path::{Path, PathBuf};

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
        path.as_os_str().as_bytes().serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PathBuf, D::Error> {
        Vec::deserialize(deserializer).map(|bytes| OsString::from_vec(bytes).into())
    }
}

/// The file that holds the name of the default cluster.
const CONTEXT_FILE: &str = "chosen";

/// A cluster name is not usable as a path component.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a cluster name must be 1 to 40 letters, digits, - and _")]
pub struct InvalidName;

/// Validates a cluster name.
pub fn name(text: &str) -> Result<String, InvalidName> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if text.is_empty() || text.len() > 40 || !text.chars().all(plain) {
        return Err(InvalidName);
    }
    Ok(text.into())
}

fn folder() -> Result<PathBuf, Failure> {
    let folder = Journal::for_current_user().folder("clusters");
    folder.map_err(|e| Failure::infrastructure("cannot create the cluster registry", e))
}

impl RegisteredCluster {
    /// All registered clusters, sorted by name.
    pub fn all() -> Result<Vec<RegisteredCluster>, Failure> {
        let folder = folder()?;
        let files = std::fs::read_dir(&folder).map_err(|e| Failure::infrastructure("cannot list clusters", e))?;
        let files = files.flatten().map(|entry| entry.path());
        let files = files.filter(|path| path.extension().is_some_and(|extension| extension == "json"));
        let mut all: Vec<RegisteredCluster> =
            files.filter_map(|path| parse_upgraded(&std::fs::read(path).ok()?, upgrade_registration).ok()).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// The cluster with this name, whether or not it is running.
    pub fn named(name: &str) -> Result<Option<RegisteredCluster>, Failure> {
        Ok(RegisteredCluster::all()?.into_iter().find(|cluster| cluster.name == name))
    }

    /// Selects a cluster by `name`, else by the current context, else as the only one. Fails unless it is running.
    pub fn resolve(name: Option<&str>) -> Result<RegisteredCluster, Failure> {
        let mut all = RegisteredCluster::all()?;
        let requested = name.map(str::to_owned).or_else(current_context);
        let found = match &requested {
            Some(name) => all.into_iter().find(|cluster| cluster.name == *name),
            None => {
                // Keep a sole stopped cluster, so that the error can say why it stopped.
                if all.len() > 1 {
                    all.retain(RegisteredCluster::is_up);
                }
                if all.len() > 1 {
                    let names: Vec<String> = all.into_iter().map(|cluster| cluster.name).collect();
                    let names = names.join(", ");
                    let program = program::name();
                    return Err(Failure::Usage(format!(
                        "several clusters are running ({names}); pass --cluster, or run `{program} context use NAME`"
                    )));
                }
                all.pop()
            }
        };
        match (found, requested) {
            (Some(cluster), _) if cluster.is_up() => Ok(cluster),
            (Some(cluster), _) => {
                Err(Failure::Usage(format!("{} is no longer running: {}", cluster.name, cluster.exit_reason())))
            }
            (None, Some(name)) => Err(Failure::Usage(format!(
                "no cluster is named {name}; start it with `{} up --name {}`",
                program::name(),
                shell_word(&name)
            ))),
            (None, None) => {
                Err(Failure::Usage(format!("no cluster is running; start one with `{} up -d`", program::name())))
            }
        }
    }

    /// The cluster's run directory.
    pub fn run(&self) -> Result<RunDir, Failure> {
        let failed = |e| Failure::infrastructure(&format!("cannot open {}", self.directory.display()), e);
        RunDir::open(&self.directory).map_err(failed)
    }

    fn path(&self, extension: &str) -> Result<PathBuf, Failure> {
        Ok(folder()?.join(&self.name).with_extension(extension))
    }

    /// The path of the control socket.
    pub(crate) fn socket(&self) -> Result<PathBuf, Failure> {
        self.path("sock")
    }

    /// The path of the background daemon's log.
    pub(crate) fn log(&self) -> Result<PathBuf, Failure> {
        self.path("log")
    }

    /// Whether the daemon is alive.
    pub fn is_up(&self) -> bool {
        self.daemon
            .parse::<ProcessIdentity>()
            .is_ok_and(|daemon| daemon.liveness().is_ok_and(|liveness| liveness == ProcessLiveness::Alive))
    }

    /// Whether the run completed. Only a completed run writes its summary file.
    pub fn has_completed(&self) -> bool {
        self.run().is_ok_and(|run| run.run_summary().is_file())
    }

    /// The stored results, if any. An aborted run is checked too.
    pub(crate) fn results(&self) -> Option<Decision> {
        check::stored_decision(&self.run().ok()?)
    }

    /// Explains why a cluster is no longer running.
    pub fn exit_reason(&self) -> String {
        let reason = match (self.has_completed(), self.results().is_some()) {
            (true, _) => "the cluster has stopped; its run directory is",
            (false, true) => "the run failed; see duress.log in",
            (false, false) => "the daemon was killed, which stopped all nodes; the partial history is in",
        };
        format!("{reason} {}", self.directory.display())
    }

    /// Registers the cluster atomically.
    pub(crate) fn register(&self) -> Result<(), Failure> {
        let partial = self.path("half")?;
        let path = self.path("json")?;
        let text =
            serde_json::to_string(self).map_err(|e| Failure::infrastructure("cannot encode the registry entry", e))?;
        let written = std::fs::write(&partial, text).and_then(|()| std::fs::rename(&partial, &path));
        written.map_err(|e| Failure::infrastructure("cannot register the cluster", e))
    }

    /// Unregisters the cluster. Succeeds if it is not registered.
    pub(crate) fn unregister(&self) -> Result<(), Failure> {
        for extension in ["json", "sock", "log"] {
            match std::fs::remove_file(self.path(extension)?) {
                Err(e) if e.kind() != ErrorKind::NotFound => {
                    return Err(Failure::infrastructure("cannot unregister the cluster", e));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Sends a request and waits for the reply.
    pub fn request<T: DeserializeOwned>(&self, message: &ClusterRequest) -> Result<T, Failure> {
        let lost = |e: &dyn std::fmt::Display| match self.is_up() {
            true => Failure::Infrastructure(format!("{} is not responding: {e}", self.name)),
            false => Failure::Infrastructure(format!("{} is no longer running: {}", self.name, self.exit_reason())),
        };
        let mut stream = UnixStream::connect(self.socket()?).map_err(|e| lost(&e))?;
        let line = serde_json::to_string(message).unwrap_or_default() + "\n";
        stream.write_all(line.as_bytes()).map_err(|e| lost(&e))?;
        let mut reply = String::new();
        BufReader::new(stream).read_line(&mut reply).map_err(|e| lost(&e))?;
        let reply: Result<T, String> = serde_json::from_str(&reply).map_err(|e| lost(&e))?;
        reply.map_err(Failure::Usage)
    }

    /// Extends a timeout if the cluster's hosts are slow. Daemons of earlier releases do not know the request.
    pub(crate) fn scaled(&self, timeout: Duration) -> Duration {
        timeout * self.request(&ClusterRequest::TimeoutScale).unwrap_or(1)
    }

    /// Waits for the daemon to exit. Returns false on timeout.
    pub(crate) fn wait_for_exit(&self, timeout: Duration) -> bool {
        let began = Instant::now();
        while self.is_up() {
            if began.elapsed() > timeout {
                return false;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        true
    }
}

/// The default cluster's name: `DURESS_CONTEXT`, or else the stored context.
pub fn current_context() -> Option<String> {
    let given = std::env::var("DURESS_CONTEXT").ok().filter(|name| !name.is_empty());
    given.or_else(|| std::fs::read_to_string(folder().ok()?.join(CONTEXT_FILE)).ok()).filter(|name| !name.is_empty())
}

/// Clears the stored context if it names this cluster.
pub(crate) fn clear_context(name: &str) -> Result<(), Failure> {
    match std::fs::read_to_string(folder()?.join(CONTEXT_FILE)) {
        Ok(stored) if stored == name => set_context(""),
        _ => Ok(()),
    }
}

/// Stores the context. An empty name clears it.
pub fn set_context(name: &str) -> Result<(), Failure> {
    std::fs::write(folder()?.join(CONTEXT_FILE), name)
        .map_err(|e| Failure::infrastructure("cannot save the context", e))
}
