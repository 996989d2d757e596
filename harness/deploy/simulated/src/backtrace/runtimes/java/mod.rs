//! The frames of a thread of HotSpot, interpreted or compiled. The layouts are those of JDK 17, 21 and 25.

mod code;
mod method;
mod structs;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use duress_core::history::fault_details::StackFrame;
use duress_supervisor::{Context, Tid};
use gimli::X86_64;

use self::method::Position;
use self::structs::{Jvm, Structs, is_jvm};
use super::Memory;
use crate::backtrace::unwind::{Registers, Unwinder};

/// The limit on the frames that are read. Many may be the JDK's.
const MAX_FRAMES: usize = 100;
/// The starts of the names of the JDK's classes.
const JDK_PACKAGES: [&str; 5] = ["java.", "javax.", "jdk.", "sun.", "com.sun."];

/// The tables of the JVMs of one host, by the address of the first table. It changes with the build of the JVM.
#[derive(Default)]
pub(in crate::backtrace) struct Jvms(BTreeMap<u64, Structs>);

impl Jvms {
    /// The frames of the program's own classes, innermost first. `None` if the thread is not in a JVM.
    pub(in crate::backtrace) fn own_frames(
        &mut self,
        unwinder: &mut Unwinder,
        cx: &Context,
        tid: Tid,
    ) -> Option<Vec<StackFrame>> {
        let memory = Memory { cx, tid };
        let [table] = unwinder.symbols(tid, &is_jvm, ["gHotSpotVMStructs"])?;
        let structs = match self.0.entry(table.start) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Structs::read(unwinder, memory)?),
        };
        let jvm = Jvm { memory, structs };

        let is_return_address = jvm.blob_at(cx.registers(tid).rip).is_none();
        let registers = if is_return_address { unwinder.skip_binaries(cx, tid) } else { Unwinder::registers(cx, tid) };
        let mut frames = Vec::new();
        for position in jvm.positions(registers, is_return_address) {
            let Some(frame) = jvm.describe(position) else { break };
            let is_generated = frame.function.contains("$$Lambda");
            if !is_generated && !JDK_PACKAGES.iter().any(|package| frame.function.starts_with(package)) {
                frames.push(frame);
            }
        }
        Some(frames)
    }
}

impl Jvm<'_> {
    /// Walks the frames of generated code, up to the first that it cannot read.
    fn positions(self, mut registers: Registers, is_return_address: bool) -> Vec<Position> {
        let mut positions = Vec::new();
        for depth in 0..MAX_FRAMES {
            match self.add_frame(&registers, is_return_address || depth > 0, &mut positions) {
                Some(caller) => registers = caller,
                None => break,
            }
        }
        positions
    }

    /// Adds the positions of one frame, and returns the registers of its caller.
    fn add_frame(
        self,
        registers: &Registers,
        is_return_address: bool,
        positions: &mut Vec<Position>,
    ) -> Option<Registers> {
        let ip = *registers.get(&X86_64::RA)?;
        if self.pointer(0, "StubRoutines::_call_stub_return_address") == Some(ip) {
            return self.skip_jvm(registers);
        }
        let blob = self.blob_at(ip)?;
        match self.memory.string(self.address(blob, "CodeBlob::_name")?, 0)?.as_str() {
            "Interpreter" => return self.add_interpreted_frame(registers, is_return_address, positions),
            "nmethod" | "native nmethod" => match self.compiled_positions(blob, ip, is_return_address) {
                Some(inlined) => positions.extend(inlined),
                None => {
                    positions.push(Position {
                        method: self.compiled_method(blob)?,
                        bytecode: None,
                        is_approximate: true,
                    });
                }
            },
            // A stub through which compiled code calls the JVM.
            _ => {}
        }
        let words = self.int(blob, "CodeBlob::_frame_size").filter(|words| *words >= 2)?;
        let sp = registers.get(&X86_64::RSP)?.checked_add(8 * words)?;
        let [bp, ip] = self.memory.get::<[u64; 2]>(sp - 16, 0)?;
        Some([(X86_64::RA, ip), (X86_64::RSP, sp), (X86_64::RBP, bp)].into())
    }

    /// Continues past the frame through which the JVM has called Java code, as it does to load or initialize a class.
    fn skip_jvm(self, registers: &Registers) -> Option<Registers> {
        let wrapper = self.memory.pointer(registers.get(&X86_64::RBP)?.checked_sub(48)?, 0)?;
        let anchor = self.address(wrapper, "JavaCallWrapper::_anchor")?;
        let sp = self.pointer(anchor, "JavaFrameAnchor::_last_Java_sp")?;
        let bp = self.get(anchor, "JavaFrameAnchor::_last_Java_fp")?;
        let ip = self
            .pointer(anchor, "JavaFrameAnchor::_last_Java_pc")
            .or_else(|| self.memory.get(sp.checked_sub(8)?, 0))?;
        Some([(X86_64::RA, ip), (X86_64::RSP, sp), (X86_64::RBP, bp)].into())
    }

    /// See `cpu/x86/frame_x86.hpp`. The address of the bytecode is in R13, and in the frame during a call.
    fn add_interpreted_frame(
        self,
        registers: &Registers,
        is_return_address: bool,
        positions: &mut Vec<Position>,
    ) -> Option<Registers> {
        const MONITOR_ENTER: u8 = 0xc2;
        let frame = registers.get(&X86_64::RBP)?.checked_sub(64)?;
        let [saved_bytecode, _, _, _, _, method, _, sp, bp, ip] = self.memory.get::<[u64; 10]>(frame, 0)?;
        let bytecodes = self.bytecodes(method)?;
        let mut candidates = registers.get(&X86_64::R13).into_iter().chain([&saved_bytecode]);
        let mut bytecode =
            candidates.find(|address| bytecodes.contains(address)).map(|address| address - bytecodes.start);
        // The interpreter moves to the next bytecode before it waits for a monitor.
        if let Some(previous) = bytecode.and_then(|bytecode| bytecode.checked_sub(1))
            && is_return_address
            && positions.is_empty()
            && self.memory.get(bytecodes.start, previous) == Some(MONITOR_ENTER)
        {
            bytecode = Some(previous);
        }
        positions.push(Position { method, bytecode, is_approximate: false });
        Some([(X86_64::RA, ip), (X86_64::RSP, sp), (X86_64::RBP, bp)].into())
    }
}
