//! The sequential specification of registers that are accessed together atomically.

use std::collections::BTreeMap;

use duress_checker_api::values::NIL;

use crate::search::SequentialSpec;

/// The values of a group of registers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct MultiRegister {
    stored: BTreeMap<u32, u32>,
    /// Whether registers missing from the map are unknown rather than `nil`.
    unknown: bool,
}

/// One step of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Reads a register.
    Read(u32),
    /// Sets a register to a value.
    Write(u32, u32),
    /// Makes every register's value unknown.
    Forget,
}

/// The result of each read step, or `None` if unknown.
pub type ReadResults = Vec<Option<u32>>;

impl SequentialSpec for MultiRegister {
    type Op = Vec<Step>;
    type Ret = ReadResults;

    fn invoke(&mut self, op: &Vec<Step>) -> ReadResults {
        let mut seen = Vec::new();
        for step in op {
            match step {
                Step::Read(register) => seen.push(Some(self.stored.get(register).copied().unwrap_or(NIL))),
                Step::Write(register, NIL) if !self.unknown => drop(self.stored.remove(register)),
                Step::Write(register, value) => drop(self.stored.insert(*register, *value)),
                Step::Forget => (self.stored, self.unknown) = (BTreeMap::new(), true),
            }
        }
        seen
    }

    fn is_valid_step(&mut self, op: &Vec<Step>, ret: &ReadResults) -> bool {
        if self.unknown {
            // The first read of an unknown register determines its value.
            let mut observed = ret.iter();
            for step in op {
                match step {
                    Step::Read(register) => {
                        let Some(observed) = observed.next() else { return false };
                        let stored = observed.map(|observed| *self.stored.entry(*register).or_insert(observed));
                        if stored != *observed {
                            return false;
                        }
                    }
                    step => drop(self.invoke(&vec![*step])),
                }
            }
            return observed.next().is_none();
        }
        let seen = self.invoke(op);
        seen.len() == ret.len()
            && seen.iter().zip(ret).all(|(actual, observed)| observed.is_none() || actual == observed)
    }
}
