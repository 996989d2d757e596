//! Histories that are a directory with one file per client: Cobra's logs, and etcd's robustness reports.

use std::fs::{self, File};
use std::io::{self, Cursor, Read};
use std::path::{Path, PathBuf};

use super::compressed;
use crate::transcode::binary::{self, Binary};

/// Whether a directory holds Cobra's `T*.log` files, or etcd's `client-*/operations.json`.
pub fn is_history_directory(directory: &Path) -> bool {
    client_files(directory).is_ok_and(|files| !files.is_empty())
}

/// The files of such a directory as one text of at most `limit` bytes, which [`crate::read_from`] reads. Line numbers
/// count through the files in the order of their clients' numbers.
pub fn open_directory(directory: &Path, limit: u64) -> io::Result<Box<dyn Read>> {
    let mut text = Vec::new();
    for (session, (_, path)) in client_files(directory)?.into_iter().enumerate() {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        let bytes = compressed::decompress(Box::new(File::open(&path).map_err(named)?));
        if path.ends_with("operations.json") {
            bytes.take(limit.saturating_add(1)).read_to_end(&mut text).map_err(named)?;
        } else {
            text.extend(binary::text(bytes, Binary::Cobra { session }, limit).map_err(named)?);
        }
        if text.len() as u64 > limit {
            return Err(io::Error::other(format!("{}: the history is longer than {limit} bytes", directory.display())));
        }
    }
    Ok(Box::new(Cursor::new(text)))
}

/// Each client's number and file, in ascending order.
fn client_files(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let name = [".gz", ".zst", ".xz"].iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name);
        let number = |prefix: &str, suffix: &str| name.strip_prefix(prefix)?.strip_suffix(suffix)?.parse::<u64>().ok();
        let etcd = number("client-", "").map(|client| (client, path.join("operations.json")));
        let cobra = number("T", ".log").map(|client| (client, path.clone()));
        files.extend(etcd.or(cobra).filter(|(_, file)| file.is_file()));
    }
    files.sort();
    Ok(files)
}
