//! Follows the logs of nodes and sidecars, so that each line gets the virtual time at which it was written.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use duress_kernel::Inode;
use duress_logs::assertions::Writer;
use duress_logs::{Line, Splitter};

/// Logs that the harness writes. `messages.log` repeats the messages of a Maelstrom node.
const IGNORED: [&str; 2] = ["attendant", "messages"];

const MAX_RESERVED: u64 = 8 << 10;

struct Log {
    file: File,
    inode: Inode,
    splitter: Splitter,
    /// The bytes after the last line that was reported, and their position in the file.
    unreported: (Vec<u8>, u64),
}

/// The logs in the `nodes` directory of a run.
pub(crate) struct Logs {
    directory: PathBuf,
    /// By source: `n1` for a node's main program, `n1/sentinel` for a sidecar.
    open: BTreeMap<String, Log>,
}

impl Logs {
    pub(crate) fn new(run_directory: &Path) -> Logs {
        Logs { directory: run_directory.join("nodes"), open: BTreeMap::new() }
    }

    /// Opens the logs that have appeared since the last call.
    pub(crate) fn discover(&mut self) -> io::Result<()> {
        let list = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();
        for node in list(&self.directory) {
            for entry in list(&node.path()) {
                if let Some(source) = source(&node.file_name(), &entry.file_name())
                    && !self.open.contains_key(&source)
                    && entry.file_type()?.is_file()
                {
                    let file = File::open(entry.path())?;
                    let status = entry.metadata()?;
                    let inode = Inode { device: status.dev(), number: status.ino() };
                    self.open.insert(
                        source,
                        Log { file, inode, splitter: Splitter::default(), unreported: (Vec::new(), 0) },
                    );
                }
            }
        }
        Ok(())
    }

    /// The source and size of the largest log.
    pub(crate) fn largest(&self) -> Option<(&str, u64)> {
        let sizes = self.open.iter().filter_map(|(source, log)| Some((&**source, log.file.metadata().ok()?.len())));
        sizes.max_by_key(|(_, size)| *size)
    }

    /// Whether a file is one of the logs.
    pub(crate) fn contains(&self, inode: Inode) -> bool {
        self.open.values().any(|log| log.inode == inode)
    }

    /// Reads up to `length` new bytes of a file if it is a log, and reports the lines that they complete.
    pub(crate) fn read(&mut self, inode: Inode, length: u64, report: Report<'_>) -> io::Result<()> {
        let mut logs = self.open.iter_mut().filter(|(_, log)| log.inode == inode);
        logs.try_for_each(|(source, log)| log.read(source, length, false, report))
    }

    /// Reports all remaining lines, including those without a line break.
    pub(crate) fn finish(&mut self, report: Report<'_>) -> io::Result<()> {
        self.open.iter_mut().try_for_each(|(source, log)| log.read(source, u64::MAX, true, report))
    }
}

/// Receives the source, the text and the bytes of a line.
type Report<'a> = &'a mut dyn FnMut(&str, &Line, &[u8]);

impl Log {
    fn read(&mut self, source: &str, length: u64, is_last: bool, report: Report<'_>) -> io::Result<()> {
        let Log { file, splitter, unreported: (bytes, position), .. } = self;
        let known = bytes.len();
        // With enough room, one call reads a whole write.
        bytes.reserve(length.min(MAX_RESERVED) as usize);
        file.take(length).read_to_end(bytes)?;
        let mut lines = splitter.push(&bytes[known..]);
        lines.extend(is_last.then(|| splitter.finish()).flatten());
        let mut start = 0;
        for line in &lines {
            let end = (line.end - *position) as usize;
            report(source, line, bytes[start..end].trim_ascii_end());
            start = end;
        }
        bytes.drain(..start);
        *position += start as u64;
        Ok(())
    }
}

fn source(node: &OsStr, file: &OsStr) -> Option<String> {
    let node = node.to_str()?;
    let file = file.to_str()?;
    match file.strip_suffix(".log") {
        Some(sidecar) => {
            (!IGNORED.contains(&sidecar) && Writer::of_file(file).is_none()).then(|| format!("{node}/{sidecar}"))
        }
        None => (file == "log").then(|| node.to_owned()),
    }
}
