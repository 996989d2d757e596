//! The files to which Antithesis SDKs write their assertions.
//!
//! Some SDKs truncate their file, so every process that Duress starts gets its own. The names end in `.log`, because
//! agents copy such files to the controller.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// The environment variable that names a process's file.
pub const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
/// The environment variable that seeds the SDK's random numbers. Only the runs of test templates set it.
pub const SEED_VARIABLE: &str = "DURESS_SDK_SEED";
/// The directory of the test templates in a container.
pub const TEMPLATES: &str = "/opt/antithesis/test/v1";
/// The file in a node's folder to which templates append their requests for a period without faults.
pub const QUIET_REQUESTS: &str = "antithesis@command.quiet.log";

/// No sidecar can have a name that starts like this.
const PREFIX: &str = "antithesis@";
const SUFFIX: &str = ".log";

/// The program that writes a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Writer {
    /// A node's main program, or the sidecar with this name.
    Node {
        /// The number of the node's start, from 1.
        incarnation: u64,
        /// The shell that starts a sidecar adds its name.
        sidecar: Option<String>,
    },
    /// A command that runs to its end: a setup step, a probe, an action or a final check.
    Command,
    /// A client program.
    Client,
    /// A generator program.
    Generator,
}

impl Writer {
    /// A file in `folder` that this process has not handed out before.
    pub fn new_file(&self, folder: &Path) -> PathBuf {
        let stem = match self {
            Writer::Node { incarnation, sidecar: None } => incarnation.to_string(),
            Writer::Node { incarnation, sidecar: Some(name) } => format!("{incarnation}.{name}"),
            Writer::Command => format!("command.{}", next_number()),
            Writer::Client => format!("client.{}", next_number()),
            Writer::Generator => format!("generator.{}", next_number()),
        };
        folder.join(format!("{PREFIX}{stem}{SUFFIX}"))
    }

    /// The writer of a file. `None` if the name is that of another kind of file.
    pub fn of_file(name: &str) -> Option<Writer> {
        let stem = name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?;
        let (first, rest) = stem.split_once('.').map_or((stem, None), |(first, rest)| (first, Some(rest)));
        Some(match first {
            "command" => Writer::Command,
            "client" => Writer::Client,
            "generator" => Writer::Generator,
            _ => Writer::Node { incarnation: first.parse().unwrap_or_default(), sidecar: rest.map(String::from) },
        })
    }
}

/// The variable for the next program that this process starts, if the controller gave this process a file.
pub fn child_variable() -> Option<(&'static str, PathBuf)> {
    let own = PathBuf::from(std::env::var_os(VARIABLE)?);
    Writer::of_file(own.file_name()?.to_str()?)?;
    Some((VARIABLE, own.with_extension(format!("{}{SUFFIX}", next_number()))))
}

fn next_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
