//! Generates seeded histories from a simulated database with a given isolation level, optionally with a planted
//! anomaly.

use duress_checker_api::isolation::Level;
use duress_core::seed::Seed;

use crate::history::{
    NONE, StepOp, Transaction, TransactionHistory, TransactionHistoryBuilder, TransactionKind, TransactionOutcome,
};
use crate::notation::{self, NotationInterner};
use crate::planted::{PLANTED, Planted};

/// Parameters of a generated history.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The data type that transactions access.
    pub kind: TransactionKind,
    /// The database's level: [`Level::StrictSerializable`], [`Level::SnapshotIsolation`] (with fresh snapshots) or
    /// [`Level::ReadCommitted`].
    pub level: Level,
    /// How many transactions.
    pub transactions: u32,
    /// How many clients, each with one transaction in progress.
    pub clients: u32,
    /// How many keys are in use at a time.
    pub keys: u32,
    /// After how many writes a key is replaced by a new one.
    pub writes_per_key: u32,
    /// How many micro-operations a transaction has at most.
    pub steps: u32,
    /// The share of micro-operations that read.
    pub reads: f64,
    /// How unevenly keys are chosen: the exponent of Zipf's law, 0 for evenly.
    pub skew: f64,
    /// The share of transactions that are aborted for no reason.
    pub aborted: f64,
    /// The share of indeterminate transactions. About half of them take effect.
    pub indeterminate: f64,
    /// Whether the database reports commit timestamps.
    pub commits: bool,
    /// The anomaly to plant, by its name in [`PLANTED`].
    pub anomaly: Option<String>,
}

impl Default for Options {
    /// 1,000 strictly serializable transactions on lists, of 10 clients on 10 keys at a time.
    fn default() -> Options {
        Options {
            kind: TransactionKind::ListAppend,
            level: Level::StrictSerializable,
            transactions: 1_000,
            clients: 10,
            keys: 10,
            writes_per_key: 32,
            steps: 4,
            reads: 0.5,
            skew: 0.0,
            aborted: 0.0,
            indeterminate: 0.0,
            commits: false,
            anomaly: None,
        }
    }
}

/// The levels that the simulated database supports.
pub const LEVELS: [Level; 3] = [Level::StrictSerializable, Level::SnapshotIsolation, Level::ReadCommitted];

/// Maximum writes per key. Space for them is preallocated.
const MAX_WRITES_PER_KEY: u32 = 10_000;

/// A transaction in progress.
#[derive(Clone, Copy)]
struct OpenTransaction {
    number: u32,
    /// The start of the transaction's range of steps.
    from: u32,
    to: u32,
    /// The commit counter when the transaction began.
    snapshot: u32,
}

/// A key's committed versions.
struct KeyVersions {
    /// The start of the key's range of elements.
    from: u32,
    length: u32,
    /// How many transactions have written it, or are about to.
    planned: u32,
}

struct SimulatedDatabase<'o> {
    options: &'o Options,
    seed: Seed,
    builder: TransactionHistoryBuilder,
    keys: Vec<KeyVersions>,
    /// The keys in use.
    active: Vec<u32>,
    /// Cumulative weights of the active keys.
    chances: Vec<f64>,
    /// Per element: when it was committed.
    committed: Vec<u32>,
    commits: u32,
    entries: u32,
    sessions: u32,
}

/// A generated history.
#[derive(Clone, Debug)]
pub struct Generated {
    pub history: TransactionHistory,
    /// The first transaction of the planted anomaly, and the weakest level that it violates.
    pub planted: Option<(u32, Level)>,
}

/// The generator does not support the options.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenerateError {
    /// The isolation level is not among these.
    #[error("the generator supports these isolation levels: {}", .0.join(", "))]
    Level(Vec<&'static str>),
    /// The anomaly is not among these.
    #[error("the anomalies are {}", .0.join(", "))]
    Anomaly(Vec<&'static str>),
    /// The history would be too long.
    #[error("cannot generate more than one billion micro-operations")]
    TooLong,
}

/// Generates a history deterministically.
pub fn generate(seed: Seed, options: &Options) -> Result<Generated, GenerateError> {
    if !LEVELS.contains(&options.level) {
        return Err(GenerateError::Level(LEVELS.iter().map(|level| level.name()).collect()));
    }
    let planted = match &options.anomaly {
        None => None,
        Some(name) => Some(find(name, options.kind)?),
    };
    if u64::from(options.transactions) * u64::from(options.steps) > u64::from(u32::MAX / 4) {
        return Err(GenerateError::TooLong);
    }
    let slots = options.keys.max(1);
    let mut sum = 0.0;
    let chance = |slot: u32| {
        sum += libm::pow(f64::from(slot) + 1.0, -options.skew);
        sum
    };
    let mut database = SimulatedDatabase {
        options,
        seed: seed.derive("transactions"),
        builder: TransactionHistoryBuilder::new(options.kind, true),
        keys: Vec::new(),
        active: Vec::new(),
        chances: (0..slots).map(chance).collect(),
        committed: Vec::new(),
        commits: 0,
        entries: 0,
        sessions: options.clients.max(1),
    };
    for _ in 0..slots {
        let key = database.key();
        database.active.push(key);
    }
    let planted = database.run(planted);
    let mut history = database.builder.finish().expect("the generator writes each value once");
    if options.kind == TransactionKind::Register {
        history.elements = Vec::new();
    }
    Ok(Generated { history, planted })
}

/// The anomalies that histories of a kind can show.
pub fn anomalies(kind: TransactionKind) -> impl Iterator<Item = &'static Planted> {
    PLANTED.iter().filter(move |planted| kind == TransactionKind::ListAppend || planted.violates.1.is_some())
}

/// The anomaly of a name, if histories of a kind can show it.
fn find(name: &str, kind: TransactionKind) -> Result<&'static Planted, GenerateError> {
    anomalies(kind)
        .find(|planted| planted.name == name)
        .ok_or_else(|| GenerateError::Anomaly(anomalies(kind).map(|planted| planted.name).collect()))
}

impl SimulatedDatabase<'_> {
    fn decide(&self, purpose: u64, index: u32, step: u32) -> duress_core::seed::Decision {
        self.seed.decide(&[purpose, index.into(), step.into()])
    }

    fn key(&mut self) -> u32 {
        let from = self.builder.elements().len();
        let capacity = self.options.writes_per_key.clamp(1, MAX_WRITES_PER_KEY) as usize;
        self.builder.elements().resize(from + capacity, NONE);
        self.committed.resize(from + capacity, NONE);
        self.keys.push(KeyVersions { from: from as u32, length: 0, planned: 0 });
        self.builder.key()
    }

    fn run(&mut self, planted: Option<&Planted>) -> Option<(u32, Level)> {
        let clients = self.options.clients.max(1);
        let mut sessions: Vec<u32> = (0..clients).collect();
        let mut open: Vec<Option<OpenTransaction>> = vec![None; clients as usize];
        // Planted transactions count towards the total.
        let own = planted.and_then(|planted| notation::parse(planted.transactions).ok()).map_or(0, |own| own.len());
        let mut left = self.options.transactions.saturating_sub(own as u32);
        let mut busy = 0;
        // Plant in the middle third, surrounded by other transactions.
        let planted_at = left / 3 + self.decide(0, 0, 0).below(u64::from(left / 3 + 1)) as u32;
        let mut planted = planted;
        let mut position = None;
        let mut turn = 0;
        while left > 0 || busy > 0 {
            if left <= planted_at
                && let Some(planted) = planted.take()
            {
                let registers = planted.violates.1.filter(|_| self.options.kind == TransactionKind::Register);
                position = Some((self.builder.len() as u32, registers.unwrap_or(planted.violates.0)));
                self.plant(planted);
            }
            let client = self.decide(1, turn, 0).below(clients.into()) as usize;
            turn += 1;
            match open[client].take() {
                Some(transaction) => {
                    busy -= 1;
                    if self.finish(transaction) {
                        sessions[client] = self.sessions;
                        self.sessions += 1;
                    }
                }
                None if left > 0 => {
                    left -= 1;
                    busy += 1;
                    open[client] = Some(self.begin(sessions[client]));
                }
                None => {}
            }
        }
        position
    }

    fn begin(&mut self, session: u32) -> OpenTransaction {
        let number = self.builder.len() as u32;
        let from = self.builder.steps().len() as u32;
        let steps = 1 + self.decide(2, number, 0).below(self.options.steps.max(1).into()) as u32;
        for step in 0..steps {
            let point = self.decide(3, number, step).unit() * self.chances.last().copied().unwrap_or(1.0);
            let slot = self.chances.partition_point(|sum| *sum <= point).min(self.active.len() - 1);
            let key = self.active[slot];
            if self.decide(4, number, step).chance(self.options.reads) {
                self.builder.step(key, StepOp::Unseen);
                continue;
            }
            let version = self.builder.version(key);
            self.builder.step(key, StepOp::Write(version));
            let planned = &mut self.keys[key as usize].planned;
            *planned += 1;
            if *planned >= self.options.writes_per_key.clamp(1, MAX_WRITES_PER_KEY) {
                self.active[slot] = self.key();
            }
        }
        self.builder.end(Transaction {
            session,
            end: TransactionOutcome::Unknown,
            invoked: self.entries,
            completed: NONE,
        });
        self.entries += 1;
        let open = OpenTransaction { number, from, to: from + steps, snapshot: self.commits };
        if self.options.level == Level::ReadCommitted {
            // Reads before the first write execute now, the others at commit.
            for at in open.from..open.to {
                match self.builder.steps()[at as usize].what {
                    StepOp::Unseen => self.read(open, at, self.commits),
                    _ => break,
                }
            }
        }
        open
    }

    /// How many versions of a key were committed at a moment.
    fn length(&self, key: u32, moment: u32) -> u32 {
        let key = &self.keys[key as usize];
        let times = &self.committed[key.from as usize..(key.from + key.length) as usize];
        times.iter().rev().skip_while(|time| **time > moment).count() as u32
    }

    fn read(&mut self, open: OpenTransaction, at: u32, moment: u32) {
        let key = self.builder.steps()[at as usize].key;
        let mut own = self.builder.steps()[open.from as usize..at as usize]
            .iter()
            .filter(|step| step.key == key && matches!(step.what, StepOp::Write(_)));
        let (own, last) = (own.clone().count() as u32, own.next_back().map(|step| step.what));
        let from = self.keys[key as usize].from;
        let length = self.length(key, moment) + own;
        let op = match (self.options.kind, last) {
            (TransactionKind::ListAppend, _) => StepOp::List { from, length },
            (TransactionKind::Register, Some(StepOp::Write(version))) => StepOp::Read(version),
            (TransactionKind::Register, _) if length == 0 => StepOp::Read(NONE),
            (TransactionKind::Register, _) => StepOp::Read(self.builder.elements()[(from + length) as usize - 1]),
        };
        self.builder.steps()[at as usize].what = op;
    }

    /// Completes a transaction. Returns whether its outcome is indeterminate.
    fn finish(&mut self, open: OpenTransaction) -> bool {
        let now = self.entries;
        self.entries += 1;
        let unknown = self.decide(5, open.number, 0).chance(self.options.indeterminate);
        let writes: Vec<(u32, u32)> = self.builder.steps()[open.from as usize..open.to as usize]
            .iter()
            .filter_map(|step| match step.what {
                StepOp::Write(version) => Some((step.key, version)),
                _ => None,
            })
            .collect();
        let overtaken = self.options.level == Level::SnapshotIsolation
            && writes.iter().any(|(key, _)| self.length(*key, open.snapshot) < self.keys[*key as usize].length);
        let aborted = overtaken
            || self.decide(6, open.number, 0).chance(self.options.aborted)
            || (unknown && self.decide(7, open.number, 0).chance(0.5));
        let end = match (unknown, aborted) {
            (true, _) => TransactionOutcome::Unknown,
            (false, true) => TransactionOutcome::Aborted,
            (false, false) => TransactionOutcome::Committed,
        };
        let moment = if self.options.level == Level::SnapshotIsolation { open.snapshot } else { self.commits };
        for at in open.from..open.to {
            let step = self.builder.steps()[at as usize];
            match (end, step.what) {
                (TransactionOutcome::Committed, StepOp::Unseen) => self.read(open, at, moment),
                (TransactionOutcome::Committed, _) | (_, StepOp::Write(_)) => {}
                _ => self.builder.steps()[at as usize].what = StepOp::Unseen,
            }
        }
        if !aborted {
            self.commits += 1;
            if self.options.commits {
                self.builder.committed(open.number, self.commits.into());
            }
            for (key, version) in writes {
                let key = &mut self.keys[key as usize];
                let position = (key.from + key.length) as usize;
                key.length += 1;
                self.builder.elements()[position] = version;
                self.committed[position] = self.commits;
            }
        }
        let transaction = self.builder.transaction(open.number);
        transaction.end = end;
        transaction.completed = if end == TransactionOutcome::Unknown { NONE } else { now };
        unknown
    }

    /// Plants an anomaly using fresh sessions and keys.
    fn plant(&mut self, planted: &Planted) {
        let parsed = notation::parse(planted.transactions).unwrap_or_default();
        let mut names = NotationInterner::default();
        let mut sessions: Vec<&str> = Vec::new();
        let keys = self.builder.keys();
        for parsed in &parsed {
            names.steps(&mut self.builder, self.options.kind, parsed);
            let session = sessions.iter().position(|other| *other == parsed.session).unwrap_or_else(|| {
                sessions.push(&parsed.session);
                sessions.len() - 1
            });
            let completed =
                if parsed.outcome == TransactionOutcome::Unknown { NONE } else { self.entries + parsed.end };
            let session = self.sessions + session as u32;
            let invoked = self.entries + parsed.begin;
            self.builder.end(Transaction { session, end: parsed.outcome, invoked, completed });
        }
        self.sessions += sessions.len() as u32;
        self.entries += parsed.iter().map(|parsed| parsed.end + 1).max().unwrap_or(0);
        // Placeholders keep the key indices aligned.
        for _ in keys..self.builder.keys() {
            self.keys.push(KeyVersions { from: 0, length: 0, planned: 0 });
        }
        self.committed.resize(self.builder.elements().len(), NONE);
    }
}
