//! The hashes that identify a run, and the optional trace that locates the first difference between two runs.

use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, Write};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::thread::arguments;
use crate::plain::bytes_of;
use crate::sys::Registers;
use crate::{Call, Context, Host, Tid, syscall_name};

/// Folds `words` into a running hash.
pub(crate) fn mix<const N: usize>(hash: u64, words: [u64; N]) -> u64 {
    xxh3_64_with_seed(bytes_of(&words), hash)
}

/// The cause of a recorded stop.
#[derive(Clone, Copy)]
pub(crate) enum Cause {
    Call(i64),
    Signal(i32),
    Spin,
}

#[derive(Default)]
pub(crate) struct Trace {
    pub stop_hash: u64,
    pub message_hash: u64,
    pub stops: u64,
    pub messages: u64,
    file: Option<BufWriter<File>>,
}

impl Trace {
    pub(crate) fn new(file: Option<File>) -> Self {
        Self { file: file.map(BufWriter::new), ..Self::default() }
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.file.as_mut().map_or(Ok(()), Write::flush)
    }
}

impl Context {
    /// Adds a message between two hosts to the message hash.
    pub fn message(&mut self, from: Host, to: Host, bytes: &[u8]) {
        let digest = xxh3_64(bytes);
        self.trace.messages += 1;
        self.trace.message_hash = mix(self.trace.message_hash, [self.now, from.into(), to.into(), digest]);
        self.note(format_args!("message from host {from} to host {to}: {} bytes, hash {digest:016x}", bytes.len()));
    }

    /// Writes a line to the trace, if there is one.
    pub fn note(&mut self, line: fmt::Arguments<'_>) {
        if let Some(file) = &mut self.trace.file
            && let Err(error) = writeln!(file, "{}.{:09} {line}", self.now / 1_000_000_000, self.now % 1_000_000_000)
        {
            self.abort(format!("cannot write the trace: {error}"));
        }
    }

    /// Records a stop. Argument registers are only a comment, since the unused ones hold leftovers such as the
    /// core's number from `cpuid`.
    pub(crate) fn record_stop(&mut self, tid: Tid, cause: Cause, registers: &Registers) {
        let Registers { rip, rsp, .. } = *registers;
        let code = match cause {
            Cause::Call(number) => number,
            Cause::Signal(signal) => (-signal).into(),
            Cause::Spin => i64::MIN,
        };
        self.trace.stops += 1;
        self.trace.stop_hash = mix(self.trace.stop_hash, [self.now, tid as u64, code as u64, rip, rsp]);
        if self.trace.file.is_some() {
            let name = match cause {
                Cause::Call(number) => syscall_name(number),
                Cause::Signal(signal) => format!("signal_{signal}"),
                Cause::Spin => "spin".to_owned(),
            };
            let (host, args) = (self.host(tid), arguments(registers));
            self.note(format_args!("host {host} thread {tid} {name} ip={rip:#x} sp={rsp:#x} # {args:x?}"));
        }
    }

    pub(crate) fn record_result(&mut self, call: &Call, result: i64) {
        self.trace.stop_hash = mix(self.trace.stop_hash, [self.now, call.tid as u64, result as u64]);
        self.note(format_args!("host {} thread {} = {result}", call.host, call.tid));
    }
}
