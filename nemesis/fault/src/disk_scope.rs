//! The files and the share of calls that a disk fault is limited to.

use std::fmt;

use crate::Share;
use crate::interning::intern;

/// The calls that a disk fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DiskScope {
    /// A glob, as in [damage](crate::DataFault::Damage). Without one, all files and directories are affected.
    pub files: Option<&'static str>,
    /// The share of the calls on those files.
    pub share: Share,
}

impl DiskScope {
    /// Every call on the disk.
    pub const ALL: DiskScope = DiskScope { files: None, share: Share::ALL };

    /// Creates a scope. Each distinct glob is stored until the process ends.
    pub fn new(files: Option<&str>, share: Share) -> DiskScope {
        DiskScope { files: files.map(intern), share }
    }
}

impl fmt::Display for DiskScope {
    /// The suffix of a fault's description, such as " for 5% of calls on *.wal".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.share < Share::ALL {
            write!(f, " for {} of calls", self.share)?;
        }
        self.files.map_or(Ok(()), |files| write!(f, " on {files}"))
    }
}
