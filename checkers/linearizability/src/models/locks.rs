//! The sequential specification of locks.

use crate::search::SequentialSpec;

/// What a lock asks of those who take and release it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Discipline {
    /// It is free or taken; anyone may release it.
    Anyone,
    /// Only its holder may release it.
    Holder,
    /// Its holder may take it again, and must release it as often.
    Reentrant,
    /// Only its holder may release it, and each grant has a token above all earlier ones.
    Fenced,
}

/// A lock and who holds it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lock {
    discipline: Discipline,
    holder: Option<u64>,
    depth: u32,
    last_token: i64,
}

impl Lock {
    /// A free lock that has granted nothing yet.
    pub fn new(discipline: Discipline) -> Lock {
        Lock { discipline, holder: None, depth: 0, last_token: i64::MIN }
    }

    /// A lock that a process holds, with a last token.
    pub fn after(discipline: Discipline, holder: u64, last_token: i64) -> Lock {
        Lock { discipline, holder: Some(holder), depth: 1, last_token }
    }

    /// Who holds it.
    pub fn holder(&self) -> Option<u64> {
        self.holder
    }

    /// The last token granted; `None` before the first.
    pub fn last_token(&self) -> Option<i64> {
        (self.last_token != i64::MIN).then_some(self.last_token)
    }
}

/// What can be asked of a lock. Processes are numbered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockOp {
    /// To hold it.
    Acquire(u64),
    /// To hold it no longer.
    Release(u64),
}

/// What a lock answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockRet {
    /// It was done.
    Done,
    /// It is held, with this token.
    Token(i64),
    /// It can't be done now.
    Blocked,
}

impl SequentialSpec for Lock {
    type Op = LockOp;
    type Ret = LockRet;

    /// A grant of unknown token gets the lowest possible one, which leaves the most to others.
    fn invoke(&mut self, op: &LockOp) -> LockRet {
        let owned = self.discipline != Discipline::Anyone;
        match *op {
            LockOp::Acquire(process) => {
                let again = self.discipline == Discipline::Reentrant && self.holder == Some(process);
                if self.holder.is_some() && !again {
                    return LockRet::Blocked;
                }
                if self.discipline == Discipline::Fenced {
                    let Some(token) = self.last_token.checked_add(1) else { return LockRet::Blocked };
                    self.last_token = token;
                }
                (self.holder, self.depth) = (Some(process), self.depth + 1);
                if self.discipline == Discipline::Fenced { LockRet::Token(self.last_token) } else { LockRet::Done }
            }
            LockOp::Release(process) => match self.holder {
                Some(holder) if holder == process || !owned => {
                    self.depth -= 1;
                    if self.depth == 0 {
                        self.holder = None;
                    }
                    LockRet::Done
                }
                _ => LockRet::Blocked,
            },
        }
    }

    fn is_valid_step(&mut self, op: &LockOp, ret: &LockRet) -> bool {
        match ret {
            LockRet::Token(token) => {
                let fits = *token > self.last_token && matches!(self.invoke(op), LockRet::Token(_));
                self.last_token = self.last_token.max(*token);
                fits
            }
            ret => self.invoke(op) == *ret,
        }
    }
}
