//! The hashes that identify a run, and the optional trace that locates the first difference between two runs.

use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, Write};

use duress_kernel::{CLOCK_TRAP, Cause, mix};
use xxhash_rust::xxh3::xxh3_64;

use super::thread::arguments;
use crate::sys::Registers;
use crate::{Call, Context, Errno, Host, Nanos, Tid, syscall_name};

#[derive(Default)]
pub(crate) struct Trace {
    pub message_hash: u64,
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
    /// Adds a message between two hosts, which arrived at `time`, to the message hash.
    pub fn message(&mut self, time: Nanos, from: Host, to: Host, bytes: &[u8]) {
        let digest = xxh3_64(bytes);
        self.trace.messages += 1;
        self.trace.message_hash = mix(self.trace.message_hash, [time, from.into(), to.into(), digest]);
        self.note(format_args!("message from host {from} to host {to}: {} bytes, hash {digest:016x}", bytes.len()));
    }

    /// Writes a line to the trace, if there is one.
    pub fn note(&mut self, line: fmt::Arguments<'_>) {
        let now = self.now();
        if let Some(file) = &mut self.trace.file
            && let Err(error) = writeln!(file, "{}.{:09} {line}", now / 1_000_000_000, now % 1_000_000_000)
        {
            self.abort(format!("cannot write the trace: {error}"));
        }
    }

    /// Records a stop that is no system call.
    pub(crate) fn record_stop(&mut self, tid: Tid, cause: Cause, registers: &Registers) -> Result<(), Errno> {
        let id = self.thread(tid)?.id;
        self.kernel.record_stop(id, cause, registers.rsp);
        self.note_stop(tid, cause, registers);
        Ok(())
    }

    /// Records the call at whose entry a thread has stopped.
    pub(crate) fn begin_stopped_call(&mut self, tid: Tid) -> Result<(), Errno> {
        let id = self.thread(tid)?.id;
        let registers = self.registers(tid);
        let number = (registers.orig_rax as i32).into();
        self.kernel.begin_call(id, number, arguments(&registers), registers.rsp);
        self.note_stop(tid, Cause::Call(number), &registers);
        Ok(())
    }

    /// Registers are only a comment. Addresses depend on the host, and unused arguments hold leftovers.
    fn note_stop(&mut self, tid: Tid, cause: Cause, registers: &Registers) {
        if self.trace.file.is_some() {
            let name = match cause {
                Cause::Call(CLOCK_TRAP) => "rdtsc".to_owned(),
                Cause::Call(number) => syscall_name(number),
                Cause::Signal(signal) => format!("signal_{signal}"),
                Cause::Spin => "spin".to_owned(),
                Cause::Preemption => "preemption".to_owned(),
            };
            let host = self.host(tid);
            let args = arguments(registers);
            let Registers { rip, rsp, .. } = registers;
            self.note(format_args!("host {host} thread {tid} {name} # ip={rip:#x} sp={rsp:#x} {args:x?}"));
        }
    }

    /// Records the simulated result of a call, unless the call has ended its thread.
    pub(crate) fn record_result(&mut self, call: &Call, result: i64) {
        if self.id(call.tid) == Some(call.thread) {
            self.kernel.complete_call(call.thread, result);
        }
        self.note(format_args!("host {} thread {} = {result}", call.host, call.tid));
    }
}
