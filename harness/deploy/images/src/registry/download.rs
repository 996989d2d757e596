//! Reads the body of a registry's response, and resumes it after a broken connection.

use std::io::{self, Read};

use reqwest::{Response, StatusCode};

use super::{MAX_ATTEMPTS, Registry};

/// A connection that has brought this many new bytes does not count as a failed attempt.
const MIN_PROGRESS_BYTES: u64 = 1 << 20;

pub(super) struct Download<'a> {
    registry: &'a Registry,
    path: String,
    /// The length of the whole body, if the registry has stated it.
    pub(super) length: Option<u64>,
    response: Response,
    chunk: io::Cursor<Vec<u8>>,
    /// The bytes of the body so far, and their number when the current response began.
    received: u64,
    resumed_at: u64,
    /// The bytes that the current response repeats, because the registry does not support ranges.
    repeated: u64,
    /// The attempts in a row that have made too little progress.
    failures: u32,
}

impl<'a> Download<'a> {
    pub(super) fn start(registry: &'a Registry, path: String) -> io::Result<Download<'a>> {
        let response = registry.get(&path, 0)?;
        let length = response.content_length();
        let chunk = io::Cursor::default();
        Ok(Download { registry, path, length, response, chunk, received: 0, resumed_at: 0, repeated: 0, failures: 0 })
    }

    /// The next new bytes, or `None` at the end of the body.
    fn next_chunk(&mut self) -> io::Result<Option<Vec<u8>>> {
        while self.failures < MAX_ATTEMPTS {
            match self.registry.runtime.block_on(self.response.chunk()) {
                Ok(None) => return Ok(None),
                Ok(Some(bytes)) => {
                    let known = self.repeated.min(bytes.len() as u64);
                    self.repeated -= known;
                    self.received += bytes.len() as u64 - known;
                    return Ok(Some(bytes[known as usize..].into()));
                }
                Err(_) => self.resume().inspect_err(|_| self.failures = MAX_ATTEMPTS)?,
            }
        }
        Err(io::Error::other(format!("the download broke off after {} bytes, and cannot be resumed", self.received)))
    }

    fn resume(&mut self) -> io::Result<()> {
        self.failures = if self.received - self.resumed_at < MIN_PROGRESS_BYTES { self.failures + 1 } else { 0 };
        if self.failures < MAX_ATTEMPTS {
            self.response = self.registry.get(&self.path, self.received)?;
            self.resumed_at = self.received;
            self.repeated = if self.response.status() == StatusCode::PARTIAL_CONTENT { 0 } else { self.received };
        }
        Ok(())
    }
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.position() == self.chunk.get_ref().len() as u64 {
            let Some(bytes) = self.next_chunk()? else { return Ok(0) };
            self.chunk = io::Cursor::new(bytes);
        }
        self.chunk.read(buffer)
    }
}
