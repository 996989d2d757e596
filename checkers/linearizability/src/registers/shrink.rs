//! Shrinks a register's non-linearizable history to a minimal counterexample.
//!
//! Every step preserves linearizability, so a non-linearizable result proves that the original is non-linearizable too.
//! The steps are:
//!
//! - truncating the history after the return at which every order fails;
//! - removing operations together with all observers of their values, since an unobserved operation can be dropped from
//!   any linearization;
//! - weakening a CAS to a blind write of its new value.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{Deadline, RegisterOp};
use duress_core::ddmin;

use super::history::{KeyEntry, KeyHistory, Symbol, observed_value, written_value};
use crate::engine;
use crate::search::Outcome;

/// Operations that can't be ordered.
pub(super) struct Window {
    /// Entries of the key's history, in the order of their invocations.
    pub(super) members: Vec<Member>,
    /// The entry at whose return every order of the window fails.
    pub(super) stuck: usize,
    /// Whether no member can be removed together with its observers.
    pub(super) minimal: bool,
}

/// One operation of a window.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Member {
    /// The index into the key's entries.
    pub(super) entry: usize,
    /// A cas of which only the value it set matters.
    pub(super) blind: bool,
    /// Whether the operation returns after the failure and is treated as pending.
    pub(super) open: bool,
}

/// The smallest window that could be found before the deadline.
pub(super) fn minimize(history: &KeyHistory<'_>, stuck: usize, deadline: Deadline, memory_bytes: usize) -> Window {
    let all: Vec<Member> =
        (0..history.entries.len()).map(|entry| Member { entry, blind: false, open: false }).collect();
    let window = Window { members: all, stuck, minimal: false };
    let mut shrinker = Shrinker { history, deadline, memory_bytes, window };
    shrinker.truncate(stuck);
    // Each round may enable further reductions. The window shrinks strictly, so the loop terminates.
    loop {
        let before = shrinker.size();
        shrinker.remove_chunks();
        shrinker.blind();
        let passed = deadline.passed();
        if shrinker.size() == before || passed {
            shrinker.window.minimal = !passed;
            return shrinker.window;
        }
    }
}

impl KeyHistory<'_> {
    /// A member as an entry of the search.
    pub(super) fn entry(&self, member: &Member) -> KeyEntry {
        let mut entry = self.entries[member.entry].clone();
        if member.blind
            && let RegisterOp::Cas { to, .. } = entry.op
        {
            entry.op = RegisterOp::Write(to);
        }
        if member.open {
            entry.returned = None;
        }
        entry
    }
}

struct Shrinker<'k, 'r> {
    history: &'k KeyHistory<'r>,
    deadline: Deadline,
    memory_bytes: usize,
    window: Window,
}

impl Shrinker<'_, '_> {
    fn size(&self) -> (usize, usize) {
        let unweakened = self.window.members.iter().filter(|m| !m.blind).count();
        (self.window.members.len(), unweakened)
    }

    /// Replaces the window with `members` if they are not linearizable.
    fn adopt(&mut self, members: Vec<Member>) -> bool {
        if members.len() < 2 && members.iter().all(|m| self.history.entry(m).returned.is_none()) {
            return false;
        }
        let entries: Vec<KeyEntry> = members.iter().map(|member| self.history.entry(member)).collect();
        let initial = self.history.initial;
        match engine::search_until(initial, &entries, self.deadline, self.memory_bytes, false) {
            Outcome::NotLinearizable { stuck } => {
                self.window = Window { stuck: members[stuck].entry, members, minimal: false };
                true
            }
            _ => false,
        }
    }

    /// Drops operations invoked after the failing return, and treats later returns as pending.
    fn truncate(&mut self, stuck: usize) {
        let entries = &self.history.entries;
        let Some((end, _)) = entries[stuck].returned else { return };
        let members = self.window.members.iter().filter(|member| entries[member.entry].invoked < end);
        let members = members.map(|member| {
            let open = entries[member.entry].returned.as_ref().is_none_or(|(at, _)| *at > end);
            Member { open, ..*member }
        });
        // A pending read imposes no constraint.
        let members = members.filter(|m| !(m.open && entries[m.entry].op == RegisterOp::Read)).collect();
        // No new search is needed: the failed search covers this prefix, because a register's transitions do not depend
        // on whether results are known.
        self.window = Window { members, stuck, minimal: false };
    }

    /// Removes chunks of decreasing size, oldest first.
    fn remove_chunks(&mut self) {
        let deadline = self.deadline;
        let entries = self.window.members.iter().map(|member| member.entry).collect();
        ddmin::minimize(entries, |cuts| {
            cuts.take_while(|_| !deadline.passed()).position(|cut| {
                let chunk: BTreeSet<usize> = cut.removed().iter().copied().collect();
                let members = &self.window.members;
                let rest = self.without((0..members.len()).filter(|at| chunk.contains(&members[*at].entry)));
                // The chunk may have left already, with the writes that it observed.
                rest.len() == members.len() || (!rest.is_empty() && self.adopt(rest))
            })
        });
    }

    /// The members without those at some positions and, transitively, without the observers of removed writes.
    fn without(&self, positions: impl Iterator<Item = usize>) -> Vec<Member> {
        let entries: Vec<KeyEntry> = self.window.members.iter().map(|member| self.history.entry(member)).collect();
        let mut removed = vec![false; entries.len()];
        let mut observers: BTreeMap<Symbol, Vec<usize>> = BTreeMap::new();
        for (i, entry) in entries.iter().enumerate() {
            if let Some(value) = observed_value(entry) {
                observers.entry(value).or_default().push(i);
            }
        }
        let mut unset: Vec<Symbol> =
            positions.inspect(|i| removed[*i] = true).filter_map(|i| written_value(&entries[i])).collect();
        while let Some(value) = unset.pop() {
            for i in observers.remove(&value).unwrap_or_default() {
                removed[i] = true;
                unset.extend(written_value(&entries[i]));
            }
        }
        self.window.members.iter().zip(removed).filter(|(_, removed)| !removed).map(|(member, _)| *member).collect()
    }

    fn blind(&mut self) {
        for at in 0..self.window.members.len() {
            let member = self.window.members[at];
            let is_cas = matches!(self.history.entries[member.entry].op, RegisterOp::Cas { .. });
            if self.deadline.passed() {
                return;
            }
            if !is_cas || member.blind {
                continue;
            }
            let mut members = self.window.members.clone();
            members[at].blind = true;
            self.adopt(members);
        }
    }
}

#[cfg(test)]
mod tests {
    use duress_core::history::Value;
    use duress_core::seed::Seed;

    use crate::search::{Entry, SequentialSpec};

    use super::*;
    use crate::models::register::{Register, RegisterRet};
    use crate::registers::certify;
    use crate::registers::history::Key;
    use crate::search::certify::flaw;

    /// Generates a linearizable history by widening each operation of a sequential one around its linearization point.
    fn valid_history(seed: Seed, key: &Value) -> KeyHistory<'_> {
        let mut register = Register(0);
        let mut entries: Vec<KeyEntry> = Vec::new();
        for n in 0..12 {
            let draw = |field, below| seed.decide(&[n, field]).below(below);
            let value = |field| draw(field, 4) as Symbol;
            let op = match draw(0, 5) {
                0 | 1 => RegisterOp::Read,
                2 | 3 => RegisterOp::Write(value(1)),
                _ => RegisterOp::Cas { from: register.0, to: value(2) },
            };
            let ret = register.invoke(&op);
            // Times are unique: effects are 1000 apart, and `n` breaks ties between endpoints.
            let effect = (n + 5) * 1000;
            let invoked = effect - draw(3, 40) * 100 - n;
            let end = effect + draw(4, 40) * 100 + 50 + n;
            let indeterminate = op != RegisterOp::Read && draw(5, 4) == 0;
            let passive = op == RegisterOp::Read;
            entries.push(Entry { op, invoked, returned: (!indeterminate).then_some((end, ret)), passive });
        }
        let values = Vec::new();
        let key = Key(Some(key));
        KeyHistory { key, operations: Vec::new(), all: &[], entries, values, initial: 0 }
    }

    /// Otherwise a counterexample could blame a correct target.
    #[test]
    fn reductions_preserve_linearizability() {
        let key = Value::from("");
        let deadline = Deadline::after(std::time::Duration::from_secs(3600));
        for seed in 0..300 {
            let history = valid_history(Seed(seed), &key);
            let members = (0..12).map(|entry| Member { entry, blind: false, open: false }).collect();
            let mut shrinker = Shrinker {
                history: &history,
                deadline,
                memory_bytes: 1 << 20,
                window: Window { members, stuck: 0, minimal: false },
            };
            assert!(!shrinker.adopt(shrinker.window.members.clone()), "seed {seed}: the history must be linearizable");
            for blind in [false, true] {
                for member in &mut shrinker.window.members {
                    member.blind = blind && Seed(seed).decide(&[99, member.entry as u64]).chance(0.7);
                }
                for from in 0..12 {
                    for to in from + 1..=12 {
                        let rest = shrinker.without(from..to);
                        let window = Window { members: shrinker.window.members.clone(), stuck: 0, minimal: false };
                        assert!(rest.len() < 12, "seed {seed}: {from}..{to} left nothing out");
                        assert!(
                            !shrinker.adopt(rest),
                            "seed {seed}: without {from}..{to} the history is not linearizable"
                        );
                        shrinker.window = window;
                    }
                }
            }
        }
    }

    /// The naive search confirms that each counterexample is non-linearizable and minimal.
    #[test]
    fn cores_are_minimal_and_confirmed() {
        let key = Value::from("");
        let deadline = Deadline::after(std::time::Duration::from_secs(3600));
        let mut cores = 0;
        for seed in 0..400 {
            let mut history = valid_history(Seed(seed), &key);
            let victim = Seed(seed).decide(&[77]).below(12) as usize;
            if let Some((_, RegisterRet::Value(value))) = &mut history.entries[victim].returned {
                *value = (*value + 1) % 4;
            }
            let order = crate::engine::search_until(0, &history.entries, deadline, 1 << 20, true);
            let stuck = match order {
                Outcome::Linearizable { order } => {
                    assert_eq!(flaw(Register(0), &history.entries, &order), None, "seed {seed}");
                    continue;
                }
                Outcome::NotLinearizable { stuck } => stuck,
                Outcome::Unknown { .. } => panic!("seed {seed}: a small history must be decided"),
            };
            let window = minimize(&history, stuck, deadline, 1 << 20);
            assert!(window.minimal, "seed {seed}");
            let entries = |members: &[Member]| members.iter().map(|m| history.entry(m)).collect::<Vec<_>>();
            let has_order = |members: &[Member]| certify::has_order(0, &entries(members), deadline, 1 << 20);
            assert_eq!(has_order(&window.members), Some(false), "seed {seed}");
            let count = window.members.len();
            let shrinker = Shrinker { history: &history, deadline, memory_bytes: 1 << 20, window };
            for at in 0..count {
                let rest = shrinker.without(at..at + 1);
                assert_eq!(has_order(&rest), Some(true), "seed {seed}: {at} can be left out");
            }
            cores += 1;
        }
        assert!(cores > 50, "{cores}");
    }
}
