//! The replicated state machine.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::{Deserialize, Serialize};

/// A request's path, such as `/cas/KEY/OLD/NEW`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command(pub String);

/// The result of a command, as an HTTP status.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status(pub u16);

impl async_raft::AppData for Command {}
impl async_raft::AppDataResponse for Status {}
impl openraft::AppData for Command {}
impl openraft::AppDataResponse for Status {}

/// The registers, and a digest of the commands that produced them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Registers {
    /// The index of the last command.
    pub applied: u64,
    digest: u64,
    pub(crate) values: BTreeMap<String, String>,
}

impl Registers {
    /// Applies the command at `index`. A command that a library delivers again is ignored.
    pub fn apply(&mut self, index: u64, Command(path): &Command) -> Status {
        if index <= self.applied {
            return Status(500);
        }
        let mut hasher = DefaultHasher::new();
        (self.digest, path).hash(&mut hasher);
        (self.applied, self.digest) = (index, hasher.finish());
        let (key, value) = match path.split('/').collect::<Vec<_>>()[1..] {
            ["write", key, value] => (key, value),
            ["cas", key, old, value] if self.values.get(key).map_or("null", String::as_str) == old => (key, value),
            ["cas", ..] => return Status(409),
            _ => return Status(200),
        };
        self.values.insert(key.into(), value.into());
        Status(200)
    }

    /// Logs the last command's index and the digest.
    pub fn log(&self) {
        crate::log(format!("applied {} digest {:x}", self.applied, self.digest));
    }
}
