//! Compiles the subsystems' rules to a seccomp filter.

use std::collections::BTreeMap;

use duress_linux::seccomp::{self, ALLOW, Instruction, TRACE, action, load_low, skip_if_equal};

use crate::Rule;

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

    pub(crate) fn compile(&self) -> Vec<Instruction> {
        let rules = self.0.iter().map(|(&number, rules)| (number, compile_call(rules)));
        seccomp::filter(action(libc::SECCOMP_RET_KILL_PROCESS), rules, TRACE)
    }
}

fn compile_call(rules: &[(usize, Rule)]) -> Vec<Instruction> {
    let mut rules: Vec<Rule> = rules.iter().map(|&(_, rule)| rule).collect();
    rules.sort();
    let mut block = Vec::new();
    for rule in rules {
        match rule {
            Rule::Stop(_) => block.push(TRACE),
            Rule::StopIf(_, index, value) => block.extend([load_low(index.into()), skip_if_equal(value, 0, 1), TRACE]),
            Rule::Fail(_, errno) => block.push(action(libc::SECCOMP_RET_ERRNO | errno as u32)),
            Rule::Pass(_) => {}
        }
    }
    block.push(ALLOW);
    block
}
