//! Compiles the subsystems' rules to a seccomp filter.

use std::collections::BTreeMap;
use std::mem::offset_of;

use duress_kernel::{SHIM_CALLS, shim};
use duress_linux::seccomp::{self, ALLOW, Instruction, TRACE, action, and, load_low, skip_if_equal};

use crate::Rule;

/// The rules for each call number, each with the index of its subsystem, in the order of the subsystems.
#[derive(Default)]
pub(crate) struct Rules(BTreeMap<i64, Vec<(usize, Rule)>>);

impl Rules {
    pub(crate) fn add(&mut self, subsystem: usize, rules: Vec<Rule>) {
        for rule in rules {
            self.0.entry(rule.number()).or_default().push((subsystem, rule));
        }
    }

    /// The subsystems that stop a call, or `None` if the call has no rule.
    pub(crate) fn handlers(&self, number: i64) -> Option<impl Iterator<Item = usize>> {
        let stops = |(_, rule): &&(usize, Rule)| matches!(rule, Rule::Stop(_) | Rule::StopIf(..));
        let by_subsystem = self.0.get(&number)?.chunk_by(|a, b| a.0 == b.0);
        Some(by_subsystem.filter_map(move |rules| Some(rules.iter().find(stops)?.0)))
    }

    /// The error with which a call fails if no subsystem handles it.
    pub(crate) fn refusal(&self, number: i64) -> Option<i32> {
        match self.0.get(&number)?.iter().map(|(_, rule)| *rule).min()? {
            Rule::Fail(_, errno) => Some(errno),
            _ => None,
        }
    }

    pub(crate) fn compile(&self) -> Vec<Instruction> {
        let mut calls: Vec<_> = self.0.iter().map(|(&number, rules)| (number, compile_call(number, rules))).collect();
        // The filter is a linear search.
        calls.sort_by_key(|(number, _)| SHIM_CALLS.iter().position(|call| call == number).unwrap_or(usize::MAX));
        seccomp::filter(action(libc::SECCOMP_RET_KILL_PROCESS), calls, TRACE)
    }
}

fn compile_call(number: i64, rules: &[(usize, Rule)]) -> Vec<Instruction> {
    let mut rules: Vec<Rule> = rules.iter().map(|&(_, rule)| rule).collect();
    rules.sort();
    rules.dedup();
    let mut block = if SHIM_CALLS.contains(&number) { allow_shim().to_vec() } else { Vec::new() };
    for rule in rules {
        match rule {
            Rule::Stop(_) | Rule::Fail(..) => block.push(TRACE),
            Rule::StopIf(_, index, value) => block.extend([load_low(index.into()), skip_if_equal(value, 0, 1), TRACE]),
            Rule::Absent(_) => block.push(action(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32)),
            Rule::Pass(_) => {}
        }
    }
    block.push(ALLOW);
    block
}

/// Lets a call pass if the shim's code makes it.
fn allow_shim() -> [Instruction; 6] {
    let load =
        |offset| Instruction { k: offset_of!(libc::seccomp_data, instruction_pointer) as u32 + offset, ..load_low(0) };
    let high = (shim::BASE >> 32) as u32;
    let low = shim::BASE as u32;
    [load(4), skip_if_equal(high, 0, 4), load(0), and(!(shim::CODE_BYTES as u32 - 1)), skip_if_equal(low, 0, 1), ALLOW]
}
