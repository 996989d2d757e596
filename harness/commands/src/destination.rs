//! The file that a command writes its result to, which may be standard output.

use std::io::{BufWriter, Write};
use std::path::Path;

use duress_engine::{Failure, output};

use crate::console;

/// Opens a file to be written, or standard output.
pub(crate) fn open(path: &Path) -> Result<Box<dyn Write>, Failure> {
    if path == Path::new("-") {
        return Ok(Box::new(BufWriter::with_capacity(1 << 16, ConsoleWriter)));
    }
    let file =
        output::create(path).map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))?;
    Ok(Box::new(BufWriter::with_capacity(1 << 20, file)))
}

/// Writes to standard output through `console`, which tolerates a closed pipe.
struct ConsoleWriter;

impl Write for ConsoleWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        console::write(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
