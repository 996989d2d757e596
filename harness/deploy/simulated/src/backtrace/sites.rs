//! Finds the instructions in the files of a process before which a preemption can matter.
//!
//! In the program's own code, those are the accesses to memory and the calls of other code. In the runtime of its language
//! they are the atomic instructions, with which all locks are built. An interpreter stands for the program that it runs,
//! so its accesses count too.

use std::ops::Range;
use std::path::Path;

use duress_blocks::Operation;
use duress_kernel::mix;
use duress_program_sim_api::SharedInstruction;
use duress_supervisor::{Context, Tid};

use super::binary::{Binary, has_name};
use super::callers::{Callers, runs_interpreter};
use super::names::{is_standard_library, source_name};
use crate::coverage::is_own_library;
use crate::project::has_own_code;

/// The limits on a sample of one file: the code that is decoded, and the sites. A breakpoint takes a few microseconds to set.
const MAX_DECODED_BYTES: u64 = 4 << 20;
const MAX_SITES: usize = 10_000;
/// The limit on the further functions that belong to a named one.
const MAX_CALLEES: usize = 32;
/// The limit of a scenario on the name of a function.
const MAX_NAME_BYTES: usize = 256;

/// An instruction that may affect other threads.
pub(crate) struct Site {
    /// The address in its process.
    pub(crate) address: u64,
    pub(crate) operation: Operation,
    pub(crate) description: SharedInstruction,
}

/// The part that a file has in a program.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// It has the program's own code, and perhaps a runtime too.
    Program,
    Interpreter,
    Library,
}

impl Part {
    fn of(path: &Path, interpreter: Option<&Path>) -> Part {
        let is_python = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"libpython"));
        match interpreter {
            Some(executable) if path == executable || is_python => Part::Interpreter,
            // The extensions that are installed with an interpreter are not the user's.
            Some(_) if !has_own_code(path) => Part::Library,
            _ if is_own_library(path) => Part::Program,
            _ => Part::Library,
        }
    }
}

struct Function {
    addresses: Range<u64>,
    /// The name in the source. Only the functions of a [`Part::Program`] have it.
    name: Option<String>,
    is_own: bool,
}

/// The functions of a binary, in ascending order.
struct Functions<'a> {
    binary: &'a Binary,
    part: Part,
    all: Vec<Function>,
}

impl Functions<'_> {
    fn new(binary: &Binary, part: Part) -> Functions<'_> {
        let symbols = binary.all_functions();
        let is_go = symbols.iter().any(|(_, symbol)| *symbol == Some(b"runtime.main"));
        let mut all = Vec::new();
        for (addresses, symbol) in symbols {
            let mut name = None;
            if let (Some(symbol), Part::Program) = (symbol, part) {
                let demangled = addr2line::demangle_auto(String::from_utf8_lossy(symbol), None);
                name = Some(source_name(&demangled).to_owned());
            }
            let is_own = part == Part::Program && name.as_ref().is_none_or(|name| !is_standard_library(name, is_go));
            all.push(Function { addresses, name, is_own });
        }
        Functions { binary, part, all }
    }

    /// The function of the program that a call with this target leads to, which has sites of its own. One without a name
    /// may be a stub that jumps into a library.
    fn own_callee(&self, target: Option<u64>) -> Option<&Function> {
        let index = self.all.binary_search_by_key(&target?, |one| one.addresses.start).ok()?;
        Some(&self.all[index]).filter(|callee| callee.is_own && callee.name.is_some())
    }

    /// The functions with this name, and then those of the program that they call, the nearest first.
    fn with_callees(&self, name: &str) -> Vec<&Function> {
        let is_named = |function: &&Function| function.name.as_ref().is_some_and(|own| has_name(own, name));
        let mut found: Vec<&Function> = self.all.iter().filter(is_named).collect();
        let limit = found.len() + MAX_CALLEES;
        let mut next = 0;
        while next < found.len() {
            for (_, operation) in self.binary.operations(&found[next].addresses) {
                if let Operation::Call(target) = operation
                    && let Some(callee) = self.own_callee(target)
                    && found.len() < limit
                    && found.iter().all(|known| known.addresses != callee.addresses)
                {
                    found.push(callee);
                }
            }
            next += 1;
        }
        found
    }

    fn sites(&self, function: &Function) -> Vec<(u64, Operation)> {
        let mut operations = self.binary.operations(&function.addresses);
        operations.retain(|(_, operation)| match operation {
            Operation::Call(target) => function.is_own && self.own_callee(*target).is_none(),
            _ => operation.is_atomic() || function.is_own || self.part == Part::Interpreter,
        });
        operations
    }

    /// Adds the sites of random functions. The program's own come first.
    fn add_sample(&self, seed: u64, bias: u64, sample: &mut Vec<Site>) {
        let mut order: Vec<&Function> = self.all.iter().collect();
        order.sort_by_cached_key(|function| (!function.is_own, mix(seed, [function.addresses.start])));
        let limit = sample.len() + MAX_SITES;
        let mut decoded = 0;
        for function in order {
            if decoded >= MAX_DECODED_BYTES || sample.len() >= limit {
                break;
            }
            decoded += function.addresses.end - function.addresses.start;
            for (address, operation) in self.sites(function) {
                let Some(place) = self.binary.place(address) else { continue };
                let description = SharedInstruction {
                    code: place.to_string(),
                    function: function.name.clone().filter(|name| fits_scenario(name)),
                    synchronizes: operation.is_atomic() || matches!(operation, Operation::Call(_)),
                    is_own: function.is_own,
                    repetitions: 1,
                };
                sample.push(Site { address: address.wrapping_add(bias), operation, description });
            }
        }
    }
}

impl Callers {
    /// The sites of a process. The seed chooses among those of a large file.
    pub(crate) fn sample_sites(&mut self, cx: &Context, tid: Tid) -> Vec<Site> {
        let interpreter = std::fs::read_link(format!("/proc/{tid}/exe")).ok().filter(|_| runs_interpreter(tid));
        let mut sample = Vec::new();
        self.unwinder(cx, tid).each_binary(tid, &|_| true, &mut |path, binary, bias| {
            Functions::new(binary, Part::of(path, interpreter.as_deref())).add_sample(cx.seed(), bias, &mut sample);
        });
        sample
    }

    /// The addresses of the sites in the program's functions with this name and in those that they call, by function. A
    /// rebuild may move an instruction into a function that was inlined before.
    pub(crate) fn sites_within(&mut self, cx: &Context, tid: Tid, name: &str) -> Vec<Vec<u64>> {
        let mut all = Vec::new();
        self.unwinder(cx, tid).each_binary(tid, &is_own_library, &mut |_, binary, bias| {
            let functions = Functions::new(binary, Part::Program);
            for function in functions.with_callees(name) {
                all.push(functions.sites(function).iter().map(|(address, _)| address.wrapping_add(bias)).collect());
            }
        });
        all
    }
}

fn fits_scenario(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control)
}
