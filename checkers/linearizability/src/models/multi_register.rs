//! The sequential specification of registers that are accessed together atomically.

use std::collections::BTreeMap;

use duress_checker_api::values::NIL;

use crate::search::SequentialSpec;

/// The values of a group of registers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct MultiRegister {
    held: BTreeMap<u32, u32>,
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
pub type Seen = Vec<Option<u32>>;

impl SequentialSpec for MultiRegister {
    type Op = Vec<Step>;
    type Ret = Seen;

    fn invoke(&mut self, op: &Vec<Step>) -> Seen {
        let mut seen = Vec::new();
        for step in op {
            match step {
                Step::Read(register) => seen.push(Some(self.held.get(register).copied().unwrap_or(NIL))),
                Step::Write(register, NIL) if !self.unknown => drop(self.held.remove(register)),
                Step::Write(register, value) => drop(self.held.insert(*register, *value)),
                Step::Forget => (self.held, self.unknown) = (BTreeMap::new(), true),
            }
        }
        seen
    }

    fn is_valid_step(&mut self, op: &Vec<Step>, ret: &Seen) -> bool {
        if self.unknown {
            // The first read of an unknown register determines its value.
            let mut said = ret.iter();
            for step in op {
                match step {
                    Step::Read(register) => {
                        let Some(said) = said.next() else { return false };
                        let held = said.map(|said| *self.held.entry(*register).or_insert(said));
                        if held != *said {
                            return false;
                        }
                    }
                    step => drop(self.invoke(&vec![*step])),
                }
            }
            return said.next().is_none();
        }
        let seen = self.invoke(op);
        seen.len() == ret.len() && seen.iter().zip(ret).all(|(is, said)| said.is_none() || is == said)
    }
}
