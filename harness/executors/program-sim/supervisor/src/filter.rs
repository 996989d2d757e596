//! Compiles the subsystems' rules to a seccomp filter.

use std::collections::BTreeMap;

use libc::{SECCOMP_RET_ALLOW, SECCOMP_RET_ERRNO, SECCOMP_RET_KILL_PROCESS, SECCOMP_RET_TRACE, sock_filter};

use crate::Rule;

const AUDIT_ARCH_X86_64: u32 = 0xc000_003e;
// Offsets in `seccomp_data`.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const ARGUMENTS: u32 = 16;

/// The rules for each call number, each with the index of its subsystem, in the order of the subsystems.
#[derive(Default)]
pub(crate) struct Rules(BTreeMap<i64, Vec<(usize, Rule)>>);

impl Rules {
    pub(crate) fn add(&mut self, subsystem: usize, rules: Vec<Rule>) {
        for rule in rules {
            let (Rule::Stop(number) | Rule::StopIf(number, ..) | Rule::Fail(number, _) | Rule::Pass(number)) = rule;
            self.0.entry(number).or_default().push((subsystem, rule));
        }
    }

    /// The subsystems that stop a call, or `None` if the call has no rule.
    pub(crate) fn handlers(&self, number: i64) -> Option<impl Iterator<Item = usize>> {
        let stops = |(_, rule): &&(usize, Rule)| matches!(rule, Rule::Stop(_) | Rule::StopIf(..));
        let by_subsystem = self.0.get(&number)?.chunk_by(|a, b| a.0 == b.0);
        Some(by_subsystem.filter_map(move |rules| Some(rules.iter().find(stops)?.0)))
    }

    /// A linear search is fast enough: the kernel caches the calls that always pass, and a stop costs far more.
    pub(crate) fn compile(&self) -> Vec<sock_filter> {
        let mut program =
            vec![load(ARCHITECTURE), skip(AUDIT_ARCH_X86_64, 1, 0), verdict(SECCOMP_RET_KILL_PROCESS), load(NUMBER)];
        for (&number, rules) in &self.0 {
            let mut rules: Vec<Rule> = rules.iter().map(|&(_, rule)| rule).collect();
            rules.sort();
            let mut block = Vec::new();
            for rule in rules {
                match rule {
                    Rule::Stop(_) => block.push(verdict(SECCOMP_RET_TRACE)),
                    Rule::StopIf(_, index, value) => {
                        let argument = load(ARGUMENTS + 8 * u32::from(index));
                        block.extend([argument, skip(value, 0, 1), verdict(SECCOMP_RET_TRACE)]);
                    }
                    Rule::Fail(_, errno) => block.push(verdict(SECCOMP_RET_ERRNO | errno as u32)),
                    Rule::Pass(_) => {}
                }
            }
            block.push(verdict(SECCOMP_RET_ALLOW));
            let length = u8::try_from(block.len()).expect("a call has fewer than 85 conditions");
            program.push(skip(number as u32, 0, length));
            program.extend(block);
        }
        program.push(verdict(SECCOMP_RET_TRACE));
        program
    }
}

fn load(offset: u32) -> sock_filter {
    sock_filter { code: (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, jt: 0, jf: 0, k: offset }
}

fn skip(value: u32, if_equal: u8, otherwise: u8) -> sock_filter {
    sock_filter { code: (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16, jt: if_equal, jf: otherwise, k: value }
}

fn verdict(action: u32) -> sock_filter {
    sock_filter { code: (libc::BPF_RET | libc::BPF_K) as u16, jt: 0, jf: 0, k: action }
}
