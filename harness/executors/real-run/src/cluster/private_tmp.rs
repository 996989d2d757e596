//! Explains why a client cannot reach a Unix socket that a node has created in its private `/tmp`.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use duress_core::history::Host;

use super::Cluster;

/// How many levels of directories are searched, and how many entries of each.
const MAX_DEPTH: usize = 3;
const MAX_ENTRIES: usize = 10_000;

/// Finds a socket in a node's `directory`, and returns the path by which the node knows it. `seen` is that of the directory.
fn find_socket(directory: &Path, seen: &Path, depth: usize) -> Option<PathBuf> {
    fs::read_dir(directory).ok()?.take(MAX_ENTRIES).flatten().find_map(|entry| {
        let seen = seen.join(entry.file_name());
        match entry.file_type().ok()? {
            kind if kind.is_socket() => Some(seen),
            // The node also sees the machine's directories, whose sockets are not its own.
            kind if kind.is_dir() && depth > 1 && !seen.exists() => find_socket(&entry.path(), &seen, depth - 1),
            _ => None,
        }
    })
}

/// A line for an error message about the clients, starting with a line break. Empty if no socket is hidden.
pub(crate) fn hidden_socket_note(cluster: &Cluster) -> String {
    let note = |name: &Host| {
        let socket = find_socket(&cluster.site.own_tmp(name)?, Path::new("/tmp"), MAX_DEPTH)?;
        Some(format!(
            "\nClients cannot see the socket {} of {name}, because each node has a private /tmp. If the client \
             uses that socket, connect to `{{address}}` instead.",
            socket.display()
        ))
    };
    cluster.node_names.iter().find_map(note).unwrap_or_default()
}
