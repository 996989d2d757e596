//! An append-only file of changes. After a kill or a power loss, it holds a prefix that includes every synced change.

use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{Read, Write};
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The file `journal`, with a line `CHECKSUM JSON` for each change of type `C`. It is never compacted.
pub struct Journal<C> {
    file: File,
    unwritten: String,
    changes: PhantomData<C>,
}

impl<C: Serialize + DeserializeOwned> Journal<C> {
    /// Returns the journal and its changes, and discards everything from the first torn line.
    pub fn open() -> std::io::Result<(Self, Vec<C>)> {
        let mut file = File::options().read(true).append(true).create(true).open("journal")?;
        let (mut bytes, mut changes, mut length) = (Vec::new(), Vec::new(), 0);
        file.read_to_end(&mut bytes)?;
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            let Some(json) = verified(line) else { break };
            changes.push(serde_json::from_str(json)?);
            length += line.len() as u64;
        }
        // A killed process may have left changes that are not durable yet.
        file.set_len(length)?;
        file.sync_all()?;
        File::open(".")?.sync_all()?;
        Ok((Self { file, unwritten: String::new(), changes: PhantomData }, changes))
    }

    /// Adds a change, which becomes durable with the next [`sync`](Self::sync).
    pub fn append(&mut self, change: &C) {
        let json = serde_json::to_string(change).expect("changes are serializable");
        self.unwritten += &format!("{} {json}\n", checksum(&json));
    }

    /// Makes all changes durable, or exits.
    pub fn sync(&mut self) {
        if let Err(error) = self.file.write_all(self.unwritten.as_bytes()).and_then(|()| self.file.sync_data()) {
            crate::log(format!("cannot write the journal: {error}"));
            std::process::exit(1);
        }
        self.unwritten.clear();
    }
}

fn verified(line: &[u8]) -> Option<&str> {
    let (expected, json) = str::from_utf8(line).ok()?.strip_suffix('\n')?.split_once(' ')?;
    (expected == checksum(json)).then_some(json)
}

fn checksum(json: &str) -> String {
    let mut hasher = DefaultHasher::new();
    json.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}
