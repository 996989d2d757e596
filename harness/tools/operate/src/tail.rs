//! Follows a history or a log while it is being written.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use duress_engine::Failure;

/// A file that grows.
pub struct Tail {
    file: File,
    /// The beginning of a line whose end is not written yet.
    rest: Vec<u8>,
}

impl Tail {
    /// Opens a file at its beginning.
    pub fn open(path: &Path) -> Result<Tail, Failure> {
        let failed = |e| Failure::infrastructure(&format!("cannot read {}", path.display()), e);
        Ok(Tail { file: File::open(path).map_err(failed)?, rest: Vec::new() })
    }

    /// Appends the complete lines written since the last call.
    pub fn read_new_lines(&mut self, to: &mut Vec<u8>) -> Result<(), Failure> {
        let mut new = std::mem::take(&mut self.rest);
        self.file.read_to_end(&mut new).map_err(|e| Failure::infrastructure("cannot read new lines", e))?;
        let end = new.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        self.rest = new.split_off(end);
        to.append(&mut new);
        Ok(())
    }
}
