//! Locks: who may hold one, and how often.

use std::collections::BTreeMap;

use duress_core::history::{Function, Known, Operation, Value};
use stateright::semantics::SequentialSpec;

use super::cannot;
use super::core::CUTS;
use super::object::{Call, Entries, Object};
use super::proofs::{self, Proof};
use super::values::Values;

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

/// How often a reentrant lock may have been taken before an excerpt begins.
const DEEPEST: usize = 8;

/// Whether an operation takes a lock, or gives it back; `None` if it is about something else.
pub fn acquires(function: &Function) -> Option<bool> {
    match function {
        Function::Acquire => Some(true),
        Function::Release => Some(false),
        Function::Other(name) => match name.as_str() {
            "lock" | "try-lock" | "try-acquire" | "tryLock" | "tryAcquire" | "try_lock" | "try_acquire" => Some(true),
            "unlock" => Some(false),
            _ => None,
        },
        _ => None,
    }
}

/// The fencing token in what an acquire gave: a number, or that of a map's `:fence` or `:token`.
pub fn token(result: &Value) -> Option<i64> {
    ["fence", "token"].into_iter().find_map(|field| result.get(field)).unwrap_or(result).as_int()
}

/// Whether the answer to a successful operation can be that of a lock taken or given back: nothing, what was asked, a
/// name, a token. The error says that it can't.
pub(super) fn says_done(operation: &Operation) -> Result<(), String> {
    let (result, asked) = (operation.result.as_ref().unwrap_or(&Value::Nil), &operation.op.value);
    let done = match result {
        Value::Nil | Value::Bool(true) => true,
        _ if result == asked => true,
        Value::Text(word) | Value::Keyword(word) => matches!(word.as_str(), "ok" | "OK" | "done"),
        // Some say so that it was not done.
        Value::Int(0) => false,
        _ => token(result).is_some(),
    };
    match done {
        true => Ok(()),
        false => Err(format!("a successful {} gave {result}, which says nothing of a lock", operation.op.f)),
    }
}

/// Locks, one per key, free at first.
pub(crate) struct Locks(pub Discipline);

impl Object for Locks {
    type Spec = Lock;

    fn name(&self) -> &'static str {
        match self.0 {
            Discipline::Anyone => "mutex",
            Discipline::Holder => "owned-mutex",
            Discipline::Reentrant => "reentrant-mutex",
            Discipline::Fenced => "lock",
        }
    }

    fn about(&self) -> &'static str {
        match self.0 {
            Discipline::Anyone => "mutexes: acquire, release; held by one at a time, released by anyone",
            Discipline::Holder => "mutexes: acquire, release; held by one at a time, released by its holder only",
            Discipline::Reentrant => "mutexes that their holder may acquire again and must release as often",
            Discipline::Fenced => {
                "locks with fencing tokens: acquire -> token, higher than all before; release by the holder only"
            }
        }
    }

    fn initial(&self) -> Lock {
        Lock::new(self.0)
    }

    /// The lock's name may stand in the value: `:acquire "l"`, or `{:lock "l"}`.
    fn key<'o>(&self, operation: &'o Operation) -> Option<&'o Value> {
        operation.op.key.as_ref().or(match &operation.op.value {
            // How it is held, not which.
            Value::Keyword(mode) if matches!(mode.as_str(), "read" | "write" | "shared" | "exclusive") => None,
            name @ (Value::Text(_) | Value::Keyword(_) | Value::Symbol(_)) => Some(name),
            map => ["lock", "name", "key"].into_iter().find_map(|field| map.get(field)),
        })
    }

    /// Who holds it, by the process' number.
    fn begin(&self, state: &Value, _: &mut Values) -> Result<Vec<LockOp>, String> {
        match state {
            Value::Bool(false) => Ok(Vec::new()),
            Value::Bool(true) if self.0 == Discipline::Anyone => Ok(vec![LockOp::Acquire(u64::MAX)]),
            holder => match holder.as_u64() {
                Some(holder) => Ok(vec![LockOp::Acquire(holder)]),
                None => Err(format!("{holder} is no process that holds it")),
            },
        }
    }

    /// It was free, or held by one of those who release it. If it was held by another, and for good,
    /// nobody can have done anything with it.
    fn pasts(&self, entries: &Entries<Lock>) -> Option<Vec<Vec<LockOp>>> {
        if self.0 == Discipline::Anyone {
            return Some(vec![Vec::new(), vec![LockOp::Acquire(u64::MAX)]]);
        }
        let mut releases: BTreeMap<u64, usize> = BTreeMap::new();
        for entry in entries {
            if let LockOp::Release(process) = entry.op {
                *releases.entry(process).or_default() += 1;
            }
        }
        let deepest = |releases: usize| if self.0 == Discipline::Reentrant { releases.min(DEEPEST) } else { 1 };
        let held = releases
            .into_iter()
            .flat_map(|(process, n)| (1..=deepest(n)).map(move |depth| vec![LockOp::Acquire(process); depth]));
        Some(std::iter::once(Vec::new()).chain(held).collect())
    }

    /// Whoever is not in an excerpt can't hold what others hold, nor release it.
    fn is_open(&self) -> bool {
        self.0 == Discipline::Anyone
    }

    fn calls(
        &self,
        operation: &Operation,
        known: Known<'_>,
        _: &mut Values,
        calls: &mut Vec<Call<Lock>>,
    ) -> Result<(), String> {
        let process = operation.process.0;
        let Some(acquires) = acquires(&operation.op.f) else { return cannot(operation, "acquire and release") };
        let grants_token = acquires && self.0 == Discipline::Fenced;
        if matches!(known, Known::Happened(_)) && !grants_token {
            says_done(operation)?;
        }
        let (op, ret) = match (acquires, known) {
            (true, Known::Happened(result)) if grants_token => {
                let Some(token) = token(result).filter(|token| *token > i64::MIN) else {
                    return Err(format!("an acquire gave {result}, which is no token"));
                };
                (LockOp::Acquire(process), Some(LockRet::Token(token)))
            }
            (true, Known::Happened(_)) => (LockOp::Acquire(process), Some(LockRet::Done)),
            (true, _) => (LockOp::Acquire(process), None),
            (false, Known::Happened(_)) => (LockOp::Release(process), Some(LockRet::Done)),
            (false, _) => (LockOp::Release(process), None),
        };
        calls.push(Call::new(op, ret));
        Ok(())
    }

    fn proof(&self, entries: &Entries<Lock>) -> Option<Proof> {
        if self.0 == Discipline::Anyone { proofs::lock(entries) } else { None }
    }

    /// Where nothing is in progress and as much was released as acquired, the lock is free as at
    /// first.
    fn cuts(&self, entries: &Entries<Lock>, calls: &[usize]) -> Vec<Vec<usize>> {
        let mut cuts = Vec::new();
        let (mut held, mut latest) = (0, 0);
        for (place, at) in calls.iter().enumerate() {
            let entry = &entries[*at];
            if held == 0 && latest < entry.invoked && place > 0 {
                cuts.push(&calls[place..]);
            }
            held += if matches!(entry.op, LockOp::Acquire(_)) { 1 } else { -1 };
            latest = latest.max(entry.returned.as_ref().map_or(u64::MAX, |(end, _)| *end));
        }
        let cuts = cuts.into_iter().rev().take(CUTS).map(<[usize]>::to_vec);
        // Tokens must go on from where they were.
        if self.0 == Discipline::Fenced { Vec::new() } else { cuts.collect() }
    }

    /// Where a lock has owners, a hold goes as a whole, from the acquire to the last release: nobody
    /// else can have acted on the lock meanwhile.
    fn classes(&self, entries: &Entries<Lock>) -> Vec<Option<u64>> {
        if self.0 == Discipline::Anyone {
            return vec![None; entries.len()];
        }
        // For each process: its present hold's class, its depth, and whether that is known.
        let mut holds: BTreeMap<u64, (u64, i64, bool)> = BTreeMap::new();
        let mut classes = Vec::with_capacity(entries.len());
        for (at, entry) in entries.iter().enumerate() {
            let (process, change) = match entry.op {
                LockOp::Acquire(process) => (process, 1),
                LockOp::Release(process) => (process, -1),
            };
            let hold = holds.entry(process).or_insert((at as u64, 0, true));
            if hold.1 == 0 && hold.2 {
                hold.0 = at as u64;
            }
            hold.1 += change;
            hold.2 &= entry.returned.is_some();
            classes.push(Some(hold.0));
        }
        classes
    }
}
