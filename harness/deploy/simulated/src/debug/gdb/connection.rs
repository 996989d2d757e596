//! The framing of gdb's remote protocol: `$DATA#CHECKSUM`, acknowledged with `+`, and a bare Ctrl-C.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixListener, UnixStream};

use duress_program_sim_api::GDB_SOCKET;

/// The largest packet that gdb may send or request.
pub(super) const MAX_PACKET_BYTES: usize = 0x10000;
const CTRL_C: u8 = 3;

pub(super) struct Connection {
    stream: BufReader<UnixStream>,
    /// Whether gdb has sent a Ctrl-C that has not been answered.
    is_interrupted: bool,
}

impl Connection {
    /// Waits for one client. The socket exists only while this waits.
    pub(super) fn accept(directory: &File) -> io::Result<Connection> {
        // The directory has no path in the sandbox.
        let path = format!("/proc/self/fd/{}/{GDB_SOCKET}", directory.as_raw_fd());
        let (stream, _) = UnixListener::bind(&path)?.accept()?;
        fs::remove_file(path)?;
        Ok(Connection { stream: BufReader::new(stream), is_interrupted: false })
    }

    /// Waits for the next packet. The stream is reliable, so checksums are not verified.
    pub(super) fn receive(&mut self) -> io::Result<String> {
        self.is_interrupted |= self.read_until(b'$')?.contains(&CTRL_C);
        let packet = self.read_until(b'#')?;
        self.stream.read_exact(&mut [0; 2])?;
        self.stream.get_ref().write_all(b"+")?;
        Ok(String::from_utf8_lossy(&packet).into_owned())
    }

    fn read_until(&mut self, delimiter: u8) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.stream.by_ref().take(2 * MAX_PACKET_BYTES as u64).read_until(delimiter, &mut bytes)?;
        if bytes.pop() == Some(delimiter) { Ok(bytes) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }

    pub(super) fn send(&self, data: &[u8]) -> io::Result<()> {
        let mut packet = vec![b'$'];
        for &byte in data {
            match byte {
                b'#' | b'$' | b'}' | b'*' => packet.extend([b'}', byte ^ 0x20]),
                _ => packet.push(byte),
            }
        }
        let checksum = packet[1..].iter().fold(0u8, |sum, byte| sum.wrapping_add(*byte));
        write!(packet, "#{checksum:02x}")?;
        self.stream.get_ref().write_all(&packet)
    }

    pub(super) fn await_acknowledgement(&mut self) -> io::Result<()> {
        self.read_until(b'+').map(drop)
    }

    /// Whether gdb has sent a Ctrl-C since this last returned true. It sends nothing else while the programs run.
    pub(super) fn take_interrupt(&mut self) -> io::Result<bool> {
        self.stream.get_ref().set_nonblocking(true)?;
        let received = self.stream.fill_buf().map(|bytes| (bytes.len(), bytes.contains(&CTRL_C)));
        self.stream.get_ref().set_nonblocking(false)?;
        match received {
            Ok((0, _)) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok((length, is_interrupted)) => {
                self.stream.consume(length);
                self.is_interrupted |= is_interrupted;
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        Ok(std::mem::take(&mut self.is_interrupted))
    }
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

pub(super) fn unhex(text: &str) -> Option<Vec<u8>> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok()).collect()
}

/// Parses exactly `N` hexadecimal numbers, separated by commas.
pub(super) fn numbers<const N: usize>(text: &str) -> Option<[u64; N]> {
    let numbers: Option<Vec<u64>> = text.split(',').map(|number| u64::from_str_radix(number, 16).ok()).collect();
    numbers?.try_into().ok()
}
