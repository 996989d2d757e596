//! Independently verifies results from the raw steps. Deliberately simple: it shares no version order, graph or code
//! with the checker.

mod key_orders;
mod schedules;
mod views;

use std::collections::HashMap;
use std::time::Instant;

use duress_checker_api::isolation::{Order, Phenomenon};

use self::key_orders::WriterPairs;
use self::schedules::ScheduleSearch;
use crate::anomaly::{Anomaly, AnomalyEvidence, CycleEdge, EdgeEvidence};
use crate::history::{NONE, StepOp, TransactionHistory, TransactionKind, TransactionOutcome, TransactionStep};

/// The reason that the transactions do not support a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refuted(pub String);

type VerifyResult = Result<(), Refuted>;

fn require(shown: bool, message: impl FnOnce() -> String) -> VerifyResult {
    if shown { Ok(()) } else { Err(Refuted(message())) }
}

/// The versions that a step returned, if it is a read with a known result.
fn returned<'h>(history: &'h TransactionHistory, step: &'h TransactionStep) -> Option<&'h [u32]> {
    match &step.what {
        StepOp::Read(NONE) => Some(&[]),
        StepOp::Read(version) => Some(std::slice::from_ref(version)),
        StepOp::List { from, length } => Some(history.list(*from, *length)),
        StepOp::Write(_) | StepOp::Unseen => None,
    }
}

/// The writer of every version that some steps returned; [`NONE`] for a version without one.
fn writers<'h>(history: &'h TransactionHistory, steps: &'h [TransactionStep]) -> impl Iterator<Item = u32> {
    steps.iter().filter_map(|step| returned(history, step)).flatten().map(|version| history.writer[*version as usize])
}

/// Confirms an anomaly. Linear in the steps of the transactions involved, or O(n) per edge if any is indeterminate or a
/// key order is assumed.
pub fn verify(history: &TransactionHistory, anomaly: &Anomaly) -> VerifyResult {
    let confirmed = verify_within(history, anomaly, None)?;
    require(confirmed, || "the counterexample has too many transactions to confirm".into())
}

/// The most transactions whose version orders are enumerated.
const MAX_PERMUTED: usize = 8;

/// The most transactions whose schedules are searched. It bounds the depth of the recursion.
const MAX_SCHEDULED: usize = 500;

fn passed(until: Option<Instant>) -> bool {
    until.is_some_and(|until| Instant::now() >= until)
}

/// [`verify`] with a deadline. `Ok(false)` if the deadline passed or the counterexample is too large to confirm.
pub fn verify_within(history: &TransactionHistory, anomaly: &Anomaly, until: Option<Instant>) -> Result<bool, Refuted> {
    let verifier = EvidenceVerifier { history, until };
    match &anomaly.evidence {
        AnomalyEvidence::Cycle(links) => verifier.cycle(anomaly, links)?,
        AnomalyEvidence::Read { reader, version } => verifier.read(anomaly.phenomenon, *reader, *version)?,
        AnomalyEvidence::Pair { first, second, key } => verifier.pair(anomaly.phenomenon, *first, *second, *key)?,
        AnomalyEvidence::Together(transactions) if anomaly.phenomenon == Phenomenon::NoVersionOrder => {
            if transactions.len() > MAX_PERMUTED {
                return Ok(false);
            }
            let mut order = transactions.clone();
            let required = key_orders::required_pairs(history, transactions);
            require(!verifier.some_order(&mut order, 0, anomaly.order, &required), || "a valid order exists".into())?;
        }
        AnomalyEvidence::Together(transactions) if transactions.len() > MAX_SCHEDULED => return Ok(false),
        AnomalyEvidence::Together(transactions) => {
            let snapshots = anomaly.phenomenon == Phenomenon::NoSnapshots;
            let mut search = ScheduleSearch::new(history, transactions, snapshots, anomaly.order, until);
            require(!search.can_complete(0), || "a valid order exists".into())?;
            return Ok(search.budget > 0);
        }
    }
    Ok(!passed(until))
}

/// Confirms that running the transactions serially in `order` reproduces all reads and satisfies the assumed key order.
pub fn replay(history: &TransactionHistory, order: &[u32]) -> VerifyResult {
    let mut lists: HashMap<u32, Vec<u32>> = HashMap::new();
    let mut done = vec![false; history.len()];
    for transaction in order.iter().copied() {
        require(!std::mem::replace(&mut done[transaction as usize], true), || format!("{transaction} runs twice"))?;
        for step in history.steps(transaction) {
            let state = lists.entry(step.key).or_default();
            let fits = match step.what {
                StepOp::Write(version) => {
                    state.push(version);
                    true
                }
                StepOp::Read(version) => state.last().copied().unwrap_or(NONE) == version,
                StepOp::List { from, length } => state[..] == *history.list(from, length),
                StepOp::Unseen => true,
            };
            require(fits, || {
                format!("transaction {transaction} would have read a different value of key {}", step.key)
            })?;
        }
    }
    let missing =
        (0..history.len()).find(|at| !done[*at] && history.transactions[*at].end == TransactionOutcome::Committed);
    require(missing.is_none(), || format!("{missing:?} was committed and is not in the order"))?;
    key_orders::verify_order(history, order)
}

/// Confirms that an order doesn't contradict real time. O(n).
pub fn in_time(history: &TransactionHistory, order: &[u32]) -> VerifyResult {
    // The earliest completion among later transactions.
    let mut earliest = NONE;
    for transaction in order.iter().rev() {
        let info = history.transactions[*transaction as usize];
        require(info.invoked < earliest || earliest == NONE, || {
            format!("the position of transaction {transaction} contradicts real time")
        })?;
        earliest = earliest.min(info.completed);
    }
    Ok(())
}

struct EvidenceVerifier<'h> {
    history: &'h TransactionHistory,
    until: Option<Instant>,
}

impl EvidenceVerifier<'_> {
    /// Whether some write order lets every transaction see all writes of its dependencies.
    fn some_order(&self, order: &mut Vec<u32>, from: usize, sessions: Order, required: &WriterPairs) -> bool {
        if from == order.len() {
            let position = |transaction: &u32| order.iter().position(|other| other == transaction);
            return !passed(self.until)
                && required.iter().all(|(earlier, later)| position(earlier) < position(later))
                && self.nothing_missed(order, sessions);
        }
        (from..order.len()).any(|at| {
            order.swap(from, at);
            let found = self.some_order(order, from + 1, sessions, required);
            order.swap(from, at);
            found
        })
    }

    fn nothing_missed(&self, order: &[u32], sessions: Order) -> bool {
        let keys = |transaction: u32| {
            let steps = self.history.steps(transaction).iter();
            steps.filter(|step| matches!(step.what, StepOp::Write(_))).map(|step| step.key).collect::<Vec<u32>>()
        };
        // A transaction's external reads, as (key, writer).
        let reads = |transaction: u32| {
            let mut written = Vec::new();
            let mut reads: Vec<(u32, u32)> = Vec::new();
            for step in self.history.steps(transaction) {
                let version = match step.what {
                    StepOp::Write(_) => {
                        written.push(step.key);
                        continue;
                    }
                    StepOp::Unseen => continue,
                    StepOp::Read(version) => version,
                    StepOp::List { from, length } => self.history.list(from, length).last().copied().unwrap_or(NONE),
                };
                let writer = self.history.writer.get(version as usize).copied().unwrap_or(NONE);
                if !written.contains(&step.key) && (writer == NONE || order.contains(&writer)) {
                    reads.push((step.key, writer));
                }
            }
            reads
        };
        let count = order.len();
        let mut depends = vec![vec![false; count]; count];
        for (a, earlier) in order.iter().enumerate() {
            for (b, later) in order.iter().enumerate().filter(|(b, _)| *b != a) {
                let read = reads(*later).iter().any(|(_, writer)| writer == earlier);
                let written = a < b && keys(*earlier).iter().any(|key| keys(*later).contains(key));
                depends[a][b] = read || written || (sessions == Order::Session && self.follows(*earlier, *later));
            }
        }
        for middle in 0..count {
            for a in 0..count {
                for b in 0..count {
                    depends[a][b] |= depends[a][middle] && depends[middle][b];
                }
            }
        }
        // List reads fix the order of appends.
        let lists = order.iter().flat_map(|reader| self.history.steps(*reader)).all(|step| {
            let StepOp::List { from, length } = step.what else { return true };
            let writer = |version: &u32| self.history.writer[*version as usize];
            let list = self.history.list(from, length);
            if list.last().is_some_and(|last| !order.contains(&writer(last))) {
                return true;
            }
            let mut seen: Vec<u32> = list.iter().map(writer).filter(|writer| order.contains(writer)).collect();
            seen.dedup();
            let all: Vec<u32> = order.iter().copied().filter(|writer| keys(*writer).contains(&step.key)).collect();
            all.starts_with(&seen)
        });
        let position = |writer: u32| order.iter().position(|other| *other == writer);
        lists
            && (0..count).all(|at| {
                !depends[at][at]
                    && reads(order[at]).iter().all(|(key, writer)| {
                        (0..count).all(|other| {
                            !depends[other][at] || !keys(order[other]).contains(key) || Some(other) <= position(*writer)
                        })
                    })
            })
    }

    fn wrote(&self, transaction: u32, version: u32) -> bool {
        self.history.steps(transaction).iter().any(|step| step.what == StepOp::Write(version))
    }

    /// The results of a transaction's reads of a key.
    fn lists(&self, transaction: u32, key: u32) -> impl Iterator<Item = Vec<u32>> + '_ {
        let steps = self.history.steps(transaction).iter().filter(move |step| step.key == key);
        steps.filter_map(|step| match step.what {
            StepOp::Read(NONE) => Some(Vec::new()),
            StepOp::Read(version) => Some(vec![version]),
            StepOp::List { from, length } => Some(self.history.list(from, length).to_vec()),
            StepOp::Write(_) | StepOp::Unseen => None,
        })
    }

    fn found(&self, transaction: u32, version: u32) -> bool {
        let key = self.history.key_of[version as usize];
        self.lists(transaction, key).any(|list| list.last() == Some(&version))
    }

    fn shows(&self, reader: u32, version: u32) -> bool {
        let key = self.history.key_of[version as usize];
        self.is_committed(reader) && self.lists(reader, key).any(|list| list.contains(&version))
    }

    fn is_committed(&self, transaction: u32) -> bool {
        self.history.transactions[transaction as usize].end == TransactionOutcome::Committed
    }

    /// Whether a transaction is known to have committed.
    fn took_effect(&self, transaction: u32) -> bool {
        let written = self.history.steps(transaction).iter().filter_map(|step| match step.what {
            StepOp::Write(version) => Some(version),
            _ => None,
        });
        match self.history.transactions[transaction as usize].end {
            TransactionOutcome::Committed => true,
            TransactionOutcome::Aborted => false,
            TransactionOutcome::Unknown => {
                let written: Vec<u32> = written.collect();
                (0..self.history.len() as u32).any(|reader| written.iter().any(|version| self.shows(reader, *version)))
            }
        }
    }

    fn cycle(&self, anomaly: &Anomaly, links: &[CycleEdge]) -> VerifyResult {
        require(!links.is_empty(), || "the cycle is empty".into())?;
        for (at, link) in links.iter().enumerate() {
            if passed(self.until) {
                return Ok(());
            }
            let next = links[(at + 1) % links.len()];
            require(link.to == next.from, || format!("{link:?} does not lead to {next:?}"))?;
            require(self.took_effect(link.from), || format!("{} was not committed", link.from))?;
            self.link(anomaly, link)?;
        }
        let count = |which: fn(&EdgeEvidence) -> bool| links.iter().filter(|link| which(&link.because)).count();
        let missed = count(|because| matches!(because, EdgeEvidence::Missed { .. }));
        let reads = count(|because| matches!(because, EdgeEvidence::Read { .. }));
        let is_missed = |at: usize| matches!(links[at % links.len()].because, EdgeEvidence::Missed { .. });
        let in_a_row = (0..links.len()).any(|at| is_missed(at) && is_missed(at + 1));
        let fits = match anomaly.phenomenon {
            Phenomenon::G0 => missed + reads == 0,
            Phenomenon::G1c => missed == 0,
            Phenomenon::GSingle => missed == 1,
            Phenomenon::GNonadjacent => !in_a_row,
            Phenomenon::NonMonotonicView | Phenomenon::FracturedRead | Phenomenon::CausalityViolation => {
                links.iter().all(|link| match link.because {
                    EdgeEvidence::Missed { seen, missed } => {
                        self.read_despite(anomaly, link.from, link.to, self.history.key_of[missed as usize], seen)
                    }
                    _ => true,
                })
            }
            _ => true,
        };
        require(fits, || format!("the cycle is not a {}", anomaly.name()))?;
        let timed = count(|because| *because == EdgeEvidence::RealTime) > 0;
        let session = count(|because| *because == EdgeEvidence::Session) > 0;
        let fits = match anomaly.order {
            Order::Free => !timed && !session,
            Order::Session => !timed,
            Order::RealTime => true,
        };
        require(fits, || format!("the cycle needs more than {:?}", anomaly.order))
    }

    fn link(&self, anomaly: &Anomaly, link: &CycleEdge) -> VerifyResult {
        let CycleEdge { from, to, because } = *link;
        let key = |version: u32| self.history.key_of[version as usize];
        let shown = match because {
            EdgeEvidence::Read { version } => self.wrote(from, version) && self.shows(to, version),
            EdgeEvidence::Missed { seen, missed } => {
                let fits = |list: &Vec<u32>| list.last().copied().unwrap_or(NONE) == seen && !list.contains(&missed);
                // A register read does not reveal which versions are later.
                let later = self.history.kind == TransactionKind::ListAppend
                    || self
                        .history
                        .writer
                        .get(seen as usize)
                        .is_none_or(|seen| self.history.committed_before(*seen, to))
                    || key_orders::orders_versions(self.history, seen, missed);
                later && self.wrote(to, missed) && self.lists(from, key(missed)).any(|list| fits(&list))
            }
            EdgeEvidence::Overwrote { earlier, later, seen_by } => {
                let position = |list: &Vec<u32>, version: u32| list.iter().position(|other| *other == version);
                let fits = |list: &Vec<u32>| {
                    position(list, earlier)
                        .is_some_and(|first| position(list, later).is_none_or(|second| first < second))
                };
                self.wrote(from, earlier)
                    && self.wrote(to, later)
                    && key(earlier) == key(later)
                    && (key_orders::orders_versions(self.history, earlier, later)
                        || match seen_by {
                            NONE => self.history.committed_before(from, to),
                            reader if self.history.kind == TransactionKind::Register => {
                                let mut rest =
                                    self.history.steps(to).iter().skip_while(|step| step.what != StepOp::Read(earlier));
                                reader == to && rest.any(|step| step.what == StepOp::Write(later))
                            }
                            reader => {
                                self.is_committed(reader) && self.lists(reader, key(earlier)).any(|list| fits(&list))
                            }
                        })
            }
            EdgeEvidence::Session => self.follows(from, to),
            EdgeEvidence::RealTime => self.history.precedes(from, to),
            EdgeEvidence::Forced { by, version } => {
                let writes_key = self
                    .history
                    .steps(from)
                    .iter()
                    .any(|step| step.key == key(version) && matches!(step.what, StepOp::Write(_)));
                writes_key && self.wrote(to, version) && self.read_despite(anomaly, by, from, key(version), version)
            }
        };
        require(shown, || format!("the history does not support {link:?}"))
    }

    fn follows(&self, earlier: u32, later: u32) -> bool {
        let session = |transaction: u32| self.history.transactions[transaction as usize].session;
        earlier < later && session(earlier) == session(later) && self.is_committed(earlier)
    }

    /// Whether `reader` found `version` at `key` in a read to which the anomaly's level makes `writer` visible.
    fn read_despite(&self, anomaly: &Anomaly, reader: u32, writer: u32, key: u32, version: u32) -> bool {
        let steps = self.history.steps(reader);
        let is_the_read = |step: &TransactionStep| {
            step.key == key && returned(self.history, step).is_some_and(|all| *all.last().unwrap_or(&NONE) == version)
        };
        let Some(at) = steps.iter().rposition(is_the_read) else { return false };
        let observes = |steps: &[TransactionStep]| writers(self.history, steps).any(|other| other == writer);
        match anomaly.phenomenon {
            Phenomenon::NonMonotonicView => observes(&steps[..=at]),
            Phenomenon::FracturedRead => {
                observes(steps) || (anomaly.order == Order::Session && self.follows(writer, reader))
            }
            _ => self.causally_precedes(writer, reader),
        }
    }

    /// Whether a chain of observations and session steps leads from `earlier` to `later`.
    fn causally_precedes(&self, earlier: u32, later: u32) -> bool {
        let mut previous = vec![NONE; self.history.len()];
        let mut last = vec![NONE; self.history.sessions as usize];
        for (at, transaction) in self.history.transactions.iter().enumerate() {
            previous[at] = last[transaction.session as usize];
            if transaction.end == TransactionOutcome::Committed {
                last[transaction.session as usize] = at as u32;
            }
        }
        let mut reached = vec![false; self.history.len()];
        let mut next = vec![later];
        while let Some(at) = next.pop() {
            let sources = writers(self.history, self.history.steps(at)).chain([previous[at as usize]]);
            next.extend(
                sources.filter(|source| *source != NONE && !std::mem::replace(&mut reached[*source as usize], true)),
            );
        }
        reached[earlier as usize]
    }

    fn read(&self, phenomenon: Phenomenon, reader: u32, version: u32) -> VerifyResult {
        let writer = self.history.writer[version as usize];
        let key = self.history.key_of[version as usize];
        let shown = match phenomenon {
            Phenomenon::GarbageRead => writer == NONE,
            Phenomenon::G1a => self.history.transactions[writer as usize].end == TransactionOutcome::Aborted,
            Phenomenon::G1b => {
                let steps = self.history.steps(writer).iter();
                let mut later = steps.skip_while(|step| step.what != StepOp::Write(version)).skip(1);
                writer != reader
                    && self.found(reader, version)
                    && later.any(|step| step.key == key && matches!(step.what, StepOp::Write(_)))
            }
            Phenomenon::DuplicateElements => {
                self.lists(reader, key).any(|list| list.iter().filter(|other| **other == version).count() > 1)
            }
            _ => false,
        };
        require(shown && self.shows(reader, version), || {
            format!("transaction {reader}'s read of {version} is not a {}", phenomenon.name())
        })
    }

    fn pair(&self, phenomenon: Phenomenon, first: u32, second: u32, key: u32) -> VerifyResult {
        let own = |transaction: u32| {
            let steps = self.history.steps(transaction).iter().filter(move |step| step.key == key);
            steps.copied().collect::<Vec<_>>()
        };
        let writes = |transaction: u32| own(transaction).iter().any(|step| matches!(step.what, StepOp::Write(_)));
        let shown = match phenomenon {
            Phenomenon::IncompatibleOrder if self.history.kind == TransactionKind::Register => {
                key_orders::precedes(self.history, first, second)
                    && (writes(first) || self.lists(first, key).any(|read| !read.is_empty()))
                    && self.lists(second, key).any(|read| read.is_empty())
            }
            Phenomenon::IncompatibleOrder => self.lists(first, key).any(|one| {
                let appended: Vec<u32> = own(second)
                    .iter()
                    .filter_map(|step| match step.what {
                        StepOp::Write(version) => Some(version),
                        _ => None,
                    })
                    .collect();
                let seen: Vec<u32> = one.iter().copied().filter(|version| appended.contains(version)).collect();
                !appended.starts_with(&seen)
                    || self.lists(second, key).any(|other| one.iter().zip(&other).any(|(one, other)| one != other))
            }),
            Phenomenon::Internal | Phenomenon::NonRepeatableRead => {
                first == second && self.is_committed(first) && own(first).len() > 1
            }
            Phenomenon::DirtyUpdate => {
                self.history.transactions[first as usize].end != TransactionOutcome::Committed
                    && writes(first)
                    && writes(second)
            }
            Phenomenon::LostUpdate => {
                let reads = self.lists(second, key).next().is_some();
                first != second && reads && writes(first) && writes(second)
            }
            _ => false,
        };
        require(shown, || format!("{first} and {second} show no {} of key {key}", phenomenon.name()))
    }
}
