//! The identity of regular files and directories.

use crate::shared::shared;

shared! {
    /// The real numbers of a file. They differ between runs, so only their equality may affect one.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Inode {
        /// The `st_dev`.
        pub device: u64,
        /// The `st_ino`.
        pub number: u64,
    }
}

shared! {
    /// An open regular file or directory.
    #[derive(Clone, Copy, Debug)]
    pub struct Stored {
        /// The file.
        pub inode: Inode,
        /// Whether the file is a directory.
        pub is_directory: bool,
        /// `O_DSYNC`, which cannot change while the file is open.
        pub syncs_writes: bool,
        /// Whether the file's name has entered the journal.
        pub is_named: bool,
        /// Whether the file is the log of a program.
        pub is_log: bool,
    }
}
