//! Explains why a client cannot reach a Unix socket that a node has created in its private `/tmp`.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use duress_core::history::Host;

use super::Cluster;

/// How many levels of directories are searched, and how many entries of each.
const MAX_DEPTH: usize = 3;
const MAX_ENTRIES: usize = 100;

fn find_socket(directory: &Path, depth: usize) -> Option<PathBuf> {
    fs::read_dir(directory).ok()?.take(MAX_ENTRIES).flatten().find_map(|entry| match entry.file_type().ok()? {
        kind if kind.is_socket() => Some(entry.path()),
        kind if kind.is_dir() && depth > 1 => find_socket(&entry.path(), depth - 1),
        _ => None,
    })
}

impl Cluster {
    /// A line for an error message about the clients, starting with a line break. Empty if no socket is hidden.
    pub(crate) fn hidden_socket_note(&self) -> String {
        let note = |name: &Host| {
            let tmp = self.data_path(name).with_file_name("tmp");
            let socket = Path::new("/tmp").join(find_socket(&tmp, MAX_DEPTH)?.strip_prefix(&tmp).ok()?);
            Some(format!(
                "\nClients cannot see the socket {} of {name}, because each node has a private /tmp. If the client \
                 uses that socket, connect to `{{address}}` instead.",
                socket.display()
            ))
        };
        self.node_names.iter().filter(|_| self.node_names.len() > 1).find_map(note).unwrap_or_default()
    }
}
