//! Histories of transactions as the engine takes them: numbers in flat arrays.
//!
//! Keys are numbered, and so are *versions*: a version is one value that one key was given, or that
//! somebody claims to have read of it. Who writes each value of a key at most once lets every read
//! name its writer; everything here rests on that, and [`Builder::finish`] refuses histories that
//! don't ([`Reused`]). [`decide`](crate::decide()) handles those by trying each possible writer.

use std::ops::Range;

use duress_checker_api::isolation::KeyOrder;

/// No transaction, no version: the largest number.
pub const NONE: u32 = u32::MAX;

/// What transactions do to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// They append elements to lists and read whole lists. What is read tells the order of the appends.
    ListAppend,
    /// They write and read registers. The order of the writes has to be inferred.
    Register,
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It was committed.
    Committed,
    /// It was aborted: nobody may see what it did.
    Aborted,
    /// Nobody knows. It was committed if somebody saw what it did.
    Unknown,
}

/// One micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The key.
    pub key: u32,
    /// What was done to it.
    pub what: What,
}

/// What a micro-operation did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// Wrote, or appended, this version.
    Write(u32),
    /// Read a register: this version, or [`NONE`] where it was still unset.
    Read(u32),
    /// Read a list: these of [`History::elements`].
    List {
        /// The first element's place.
        from: u32,
        /// How many there are.
        length: u32,
    },
    /// Read, and nobody knows what.
    Unseen,
}

/// A transaction's circumstances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Whose it is. A session's transactions follow each other in the order in which they are here.
    pub session: u32,
    /// How it ended.
    pub end: End,
    /// When it was asked for, as a position in the history.
    pub invoked: u32,
    /// When its end was known; [`NONE`] if it never was, or if it may take effect later.
    pub completed: u32,
}

/// A history of transactions.
#[derive(Clone, Debug)]
pub struct History {
    /// What they do.
    pub kind: Kind,
    /// The transactions, in the order of their invocations.
    pub transactions: Vec<Transaction>,
    /// Where each transaction's steps begin; one more than there are transactions.
    first: Vec<u32>,
    steps: Vec<Step>,
    /// The elements of all lists that were read, as versions.
    pub elements: Vec<u32>,
    /// How many keys there are.
    pub keys: u32,
    /// Who wrote each version; [`NONE`] if nobody did.
    pub writer: Vec<u32>,
    /// The key of each version.
    pub key_of: Vec<u32>,
    /// How many sessions there are.
    pub sessions: u32,
    /// Whether the positions tell which transaction was over before which began.
    pub timed: bool,
    /// When each transaction was committed by the database's own account, larger numbers later; [`i64::MIN`]
    /// where it doesn't say. Empty if it never does.
    pub commits: Vec<i64>,
    /// The assumption about the version order of registers.
    pub(crate) key_order: KeyOrder,
}

impl History {
    /// A transaction's steps, in their order.
    #[inline]
    pub fn steps(&self, transaction: u32) -> &[Step] {
        &self.steps[self.range(transaction)]
    }

    pub(crate) fn steps_mut(&mut self, transaction: u32) -> &mut [Step] {
        let range = self.range(transaction);
        &mut self.steps[range]
    }

    #[inline]
    fn range(&self, transaction: u32) -> Range<usize> {
        self.first[transaction as usize] as usize..self.first[transaction as usize + 1] as usize
    }

    /// How many transactions there are.
    pub fn len(&self) -> usize {
        self.transactions.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.transactions.is_empty()
    }

    /// How many micro-operations there are.
    pub fn micro_operations(&self) -> usize {
        self.steps.len()
    }

    /// Whether each version was overwritten by its own transaction.
    pub(crate) fn intermediate_versions(&self) -> Vec<bool> {
        let mut intermediate = vec![false; self.writer.len()];
        let mut last_writer = vec![NONE; self.keys as usize];
        for writer in 0..self.len() as u32 {
            for step in self.steps(writer).iter().rev() {
                if let What::Write(version) = step.what {
                    intermediate[version as usize] =
                        std::mem::replace(&mut last_writer[step.key as usize], writer) == writer;
                }
            }
        }
        intermediate
    }

    /// Whether anything was read.
    pub fn shows_something(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.what, What::Read(_) | What::List { .. }))
    }

    /// The elements of a list that was read.
    #[inline]
    pub fn list(&self, from: u32, length: u32) -> &[u32] {
        &self.elements[from as usize..from as usize + length as usize]
    }

    /// Whether the database says that `earlier` was committed before `later`.
    #[inline]
    pub fn committed_before(&self, earlier: u32, later: u32) -> bool {
        let at = |transaction: u32| self.commits.get(transaction as usize).copied().unwrap_or(i64::MIN);
        i64::MIN < at(earlier) && at(earlier) < at(later)
    }

    /// Whether `earlier` was over before `later` began.
    #[inline]
    pub fn precedes(&self, earlier: u32, later: u32) -> bool {
        self.timed && self.transactions[earlier as usize].completed < self.transactions[later as usize].invoked
    }
}

/// A value that a key was given twice, so that nobody can tell who saw which.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reused {
    /// The version.
    pub version: u32,
    /// Who wrote it first.
    pub first: u32,
    /// Who did again; perhaps the same.
    pub again: u32,
}

/// Puts a history together, transaction by transaction.
#[derive(Clone, Debug)]
pub struct Builder {
    history: History,
    reused: Option<Reused>,
}

impl Builder {
    /// An empty history. `timed`: see [`History::timed`].
    pub fn new(kind: Kind, timed: bool) -> Builder {
        let history = History {
            kind,
            transactions: Vec::new(),
            first: vec![0],
            steps: Vec::new(),
            elements: Vec::new(),
            keys: 0,
            writer: Vec::new(),
            key_of: Vec::new(),
            sessions: 0,
            timed,
            commits: Vec::new(),
            key_order: KeyOrder::Unknown,
        };
        Builder { history, reused: None }
    }

    /// Adds a key.
    pub fn key(&mut self) -> u32 {
        self.history.keys += 1;
        self.history.keys - 1
    }

    /// Adds a version of a key.
    pub fn version(&mut self, key: u32) -> u32 {
        self.history.key_of.push(key);
        self.history.writer.push(NONE);
        self.history.key_of.len() as u32 - 1
    }

    /// Adds a step to the transaction that [`Builder::end`] will end.
    pub fn step(&mut self, key: u32, what: What) {
        if let What::Write(version) = what {
            let again = self.history.transactions.len() as u32;
            let writer = &mut self.history.writer[version as usize];
            match *writer {
                NONE => *writer = again,
                first => {
                    self.reused.get_or_insert(Reused { version, first, again });
                }
            }
        }
        self.history.steps.push(Step { key, what });
    }

    /// Adds the read of a list.
    pub fn list(&mut self, key: u32, versions: &[u32]) {
        let from = self.history.elements.len() as u32;
        self.history.elements.extend_from_slice(versions);
        self.step(key, What::List { from, length: versions.len() as u32 });
    }

    /// Where the next elements will stand.
    pub fn elements(&mut self) -> &mut Vec<u32> {
        &mut self.history.elements
    }

    /// The steps so far.
    pub(crate) fn steps(&mut self) -> &mut [Step] {
        &mut self.history.steps
    }

    /// A transaction that was ended.
    pub(crate) fn transaction(&mut self, number: u32) -> &mut Transaction {
        &mut self.history.transactions[number as usize]
    }

    /// How many keys there are so far.
    pub(crate) fn keys(&self) -> u32 {
        self.history.keys
    }

    /// Ends a transaction.
    pub fn end(&mut self, transaction: Transaction) {
        self.history.sessions = self.history.sessions.max(transaction.session + 1);
        self.history.transactions.push(transaction);
        self.history.first.push(self.history.steps.len() as u32);
    }

    /// Notes when the transaction of a number was committed by the database's own account.
    pub fn committed(&mut self, number: u32, at: i64) {
        let commits = &mut self.history.commits;
        commits.resize(commits.len().max(number as usize + 1), i64::MIN);
        commits[number as usize] = at;
    }

    /// How many transactions were ended.
    pub fn len(&self) -> usize {
        self.history.transactions.len()
    }

    /// Whether none was.
    pub fn is_empty(&self) -> bool {
        self.history.transactions.is_empty()
    }

    /// The history, in which a version may have several writes, and the first such version.
    pub(crate) fn finish_with_repeats(self) -> (History, Option<Reused>) {
        (self.history, self.reused)
    }

    /// The history; or the first value that was given to a key twice.
    pub fn finish(self) -> Result<History, Reused> {
        match self.reused {
            Some(reused) => Err(reused),
            None => Ok(self.history),
        }
    }
}
