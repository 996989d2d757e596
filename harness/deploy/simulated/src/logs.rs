//! Follows the logs of nodes and sidecars, so that each line gets the virtual time at which it was written.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use duress_logs::assertions::Writer;
use duress_logs::{Line, Splitter};

/// Logs that the harness writes. `messages.log` repeats the messages of a Maelstrom node.
const IGNORED: [&str; 2] = ["attendant", "messages"];

struct Log {
    file: File,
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
                    self.open.insert(
                        source,
                        Log {
                            file: File::open(entry.path())?,
                            splitter: Splitter::default(),
                            unreported: (Vec::new(), 0),
                        },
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

    /// Reports the source, the text and the bytes of each new line. With `flush`, that includes lines without a line break.
    pub(crate) fn read(&mut self, flush: bool, mut report: impl FnMut(&str, &Line, &[u8])) -> io::Result<()> {
        for (source, Log { file, splitter, unreported: (bytes, position) }) in &mut self.open {
            let known = bytes.len();
            // Without `take`, each call would also ask for the file's size and position.
            file.take(u64::MAX).read_to_end(bytes)?;
            let mut lines = splitter.push(&bytes[known..]);
            lines.extend(flush.then(|| splitter.finish()).flatten());
            let mut start = 0;
            for line in &lines {
                let end = (line.end - *position) as usize;
                report(source, line, bytes[start..end].trim_ascii_end());
                start = end;
            }
            bytes.drain(..start);
            *position += start as u64;
        }
        Ok(())
    }
}

fn source(node: &OsStr, file: &OsStr) -> Option<String> {
    let (node, file) = (node.to_str()?, file.to_str()?);
    match file.strip_suffix(".log") {
        Some(sidecar) => {
            (!IGNORED.contains(&sidecar) && Writer::of_file(file).is_none()).then(|| format!("{node}/{sidecar}"))
        }
        None => (file == "log").then(|| node.to_owned()),
    }
}
