//! The calls that change files, and the ones between which a fault causes a violation.

use std::fmt;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// A system call that changes a file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct FileCall {
    /// The name of the system call.
    pub name: SmolStr,
    /// Relative to the node's data directory, if the file is inside.
    pub path: String,
    pub change: FileChange,
}

/// The effect of a [`FileCall`] that succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileChange {
    /// The file is opened, and created if it is missing.
    Create,
    /// The file is opened and emptied.
    Overwrite,
    /// `data` is the escaped start of the `length` bytes.
    Write {
        length: u64,
        data: String,
    },
    Sync,
    /// The file gets this length.
    Truncate(u64),
    /// The file gets this path.
    Rename(String),
    Remove,
}

impl FileCall {
    /// Whether the call discards the contents of the file at `path`, or a part of them.
    pub fn discards(&self, path: &str) -> bool {
        match &self.change {
            FileChange::Overwrite | FileChange::Truncate(_) | FileChange::Remove => self.path == path,
            FileChange::Rename(target) => target == path,
            FileChange::Create | FileChange::Write { .. } | FileChange::Sync => false,
        }
    }
}

impl fmt::Display for FileCall {
    /// As in `rename(snapshot.new, snapshot)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({}", self.name, self.path)?;
        match &self.change {
            FileChange::Create => f.write_str(", O_CREAT")?,
            FileChange::Overwrite => f.write_str(", O_TRUNC")?,
            FileChange::Write { length: 1, .. } => f.write_str(", 1 byte")?,
            FileChange::Write { length, .. } => write!(f, ", {length} bytes")?,
            FileChange::Truncate(length) => write!(f, ", {length}")?,
            FileChange::Rename(target) => write!(f, ", {target}")?,
            FileChange::Sync | FileChange::Remove => {}
        }
        f.write_str(")")
    }
}

/// The result of moving a fault from one call on a file to the next, in repeated runs.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct FaultWindow {
    /// The kind of the fault, as in `kill`.
    pub fault: SmolStr,
    pub start: WindowEdge,
    pub end: WindowEdge,
}

/// One end of a [`FaultWindow`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum WindowEdge {
    /// A run with the fault on the other side of this call had no such violation.
    At(FileCall),
    /// Runs had the violation with the fault moved by up to this many calls. No further position has a result.
    Beyond(u32),
}

impl fmt::Display for FaultWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let calls = |count: u32| if count == 1 { "1 call on a file".into() } else { format!("{count} calls on files") };
        write!(f, "In repeated runs, the {} ", self.fault)?;
        match (&self.start, &self.end) {
            (WindowEdge::At(start), WindowEdge::At(end)) => {
                write!(f, "does this after {start} and before {end}, and not just outside.")
            }
            (WindowEdge::At(start), WindowEdge::Beyond(0)) => {
                write!(f, "does this after {start}, and not just before.")
            }
            (WindowEdge::Beyond(0), WindowEdge::At(end)) => write!(f, "does this before {end}, and not just after."),
            (WindowEdge::At(start), WindowEdge::Beyond(later)) => {
                write!(f, "does this after {start} and also {} later, but not just before.", calls(*later))
            }
            (WindowEdge::Beyond(earlier), WindowEdge::At(end)) => {
                write!(f, "does this before {end} and also {} earlier, but not just after.", calls(*earlier))
            }
            (WindowEdge::Beyond(earlier), WindowEdge::Beyond(later)) => {
                let places = 1 + u64::from(*earlier) + u64::from(*later);
                write!(f, "does this at {places} consecutive places between calls on files.")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{FaultWindow, WindowEdge};

    #[test]
    fn a_stored_window_may_have_any_size() {
        let edge = WindowEdge::Beyond(u32::MAX);
        let window = FaultWindow { fault: "kill".into(), start: edge.clone(), end: edge };
        assert!(window.to_string().contains("at 8589934591 consecutive places"), "{window}");
    }
}
