//! Follows a history event by event, and keeps each object's updates and its last final read on each node.

use std::collections::{BTreeMap, HashMap, HashSet};

use duress_core::history::{Completion, EventKind, Function, Host, Invocation, Op, Outcome, Phase, Process, Value};
use duress_core::plugin::WorkloadScope;

use super::objects::{Context, Miss, Object, Sum, Update, Write, number};
use super::{DataType, Tracking};

/// Identifies an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    /// The index of the workload.
    pub(super) workload: usize,
    pub(super) key: Option<Value>,
    /// An account of a bank, or an element of a set that also shrinks.
    pub(super) part: Option<Value>,
}

/// A successful read of the final phase.
#[derive(Clone, Debug)]
pub(super) struct FinalRead {
    pub(super) operation: usize,
    op: Op,
    pub(super) result: Value,
}

/// A node's last final read of an object, which does not show all acknowledged updates.
pub(super) struct Finding<'a> {
    pub(super) name: &'a Name,
    pub(super) node: &'a Host,
    pub(super) read: &'a FinalRead,
    pub(super) miss: Miss,
    /// Whether the final read on another node shows all updates.
    pub(super) is_intact_elsewhere: bool,
}

struct Pending {
    operation: usize,
    workload: usize,
    node: Host,
    op: Op,
}

/// The acknowledged updates and the final reads of a run. Its memory is linear in the updates and the final reads.
pub struct Ledger {
    scopes: Vec<WorkloadScope>,
    /// Parallel to `scopes`.
    tracking: Vec<Option<Tracking>>,
    /// The number of invocations so far.
    invoked: usize,
    is_final: bool,
    has_overdraft: bool,
    pending: BTreeMap<Process, Pending>,
    objects: BTreeMap<Name, Object>,
    /// The keys that an operation of unknown meaning may have changed, each with its workload.
    opaque: HashSet<(usize, Option<Value>)>,
    final_reads: BTreeMap<Name, BTreeMap<Host, FinalRead>>,
}

impl Ledger {
    /// An empty ledger for all workloads of a run, of which it ignores those without a [`Tracking`].
    pub fn new(workloads: &[(WorkloadScope, Option<Tracking>)]) -> Ledger {
        let (scopes, tracking) = workloads.iter().cloned().unzip();
        Ledger {
            scopes,
            tracking,
            invoked: 0,
            is_final: false,
            has_overdraft: false,
            pending: BTreeMap::new(),
            objects: BTreeMap::new(),
            opaque: HashSet::new(),
            final_reads: BTreeMap::new(),
        }
    }

    /// Adds the next event of the history.
    pub fn record(&mut self, event: &EventKind) {
        match event {
            EventKind::Invoke(invocation) => self.invoke(invocation),
            EventKind::Complete(Completion { process, outcome, result, .. }) => {
                if let Some(pending) = self.pending.remove(process) {
                    self.complete(*process, &pending, *outcome, result);
                }
            }
            EventKind::Phase { phase: Phase::Final } => {
                for (process, pending) in std::mem::take(&mut self.pending) {
                    self.complete(process, &pending, Outcome::Info, &Value::Nil);
                }
                self.is_final = true;
            }
            _ => {}
        }
    }

    /// The final reads that do not show all acknowledged updates yet, each once and with its node.
    pub fn stale_reads(&self) -> Vec<(Host, Op)> {
        let reads: BTreeMap<usize, (Host, Op)> =
            self.findings().map(|one| (one.read.operation, (one.node.clone(), one.read.op.clone()))).collect();
        reads.into_values().collect()
    }

    /// The number of acknowledged updates that the final reads do not show yet, summed over the nodes.
    pub fn backlog(&self) -> u64 {
        self.findings().map(|one| one.miss.distance).fold(0, u64::saturating_add)
    }

    /// The number of objects with updates and a final read.
    pub(super) fn compared(&self) -> usize {
        self.read_objects().count()
    }

    pub(super) fn findings(&self) -> impl Iterator<Item = Finding<'_>> {
        self.read_objects().flat_map(|(name, object, reads)| {
            let write_order = self.tracking[name.workload].map(|one| one.write_order).unwrap_or_default();
            let context = Context { write_order, has_overdraft: self.has_overdraft };
            let misses: Vec<_> = reads
                .iter()
                .filter_map(|(node, read)| Some((node, read, object.miss(&read.result, context)?)))
                .collect();
            let is_intact_elsewhere = misses.len() < reads.len();
            misses.into_iter().map(move |(node, read, miss)| Finding { name, node, read, miss, is_intact_elsewhere })
        })
    }

    fn read_objects(&self) -> impl Iterator<Item = (&Name, &Object, &BTreeMap<Host, FinalRead>)> {
        let known = self.objects.iter().filter(|(name, _)| !self.opaque.contains(&(name.workload, name.key.clone())));
        known.filter_map(|(name, object)| Some((name, object, self.final_reads.get(name)?)))
    }

    fn invoke(&mut self, Invocation { process, client, op }: &Invocation) {
        let operation = self.invoked;
        self.invoked += 1;
        let scope = WorkloadScope::find(&self.scopes, op).filter(|_| !op.is_probe());
        let Some(workload) = self.scopes.iter().position(|one| Some(one) == scope) else { return };
        let Some(tracking) = self.tracking[workload] else { return };
        if tracking.data == DataType::Accounts {
            for (account, amount) in transfer(op).into_iter().flatten() {
                self.sum(Name { workload, key: op.key.clone(), part: Some(account.clone()) }, Object::Account, |sum| {
                    sum.attempt(amount);
                });
            }
        }
        let node = client.as_ref().map(|client| client.node.clone()).unwrap_or_default();
        self.pending.insert(*process, Pending { operation, workload, node, op: op.clone() });
    }

    fn complete(&mut self, process: Process, pending: &Pending, outcome: Outcome, result: &Value) {
        let Pending { operation, workload, node, op } = pending;
        let Some(Tracking { data, .. }) = self.tracking[*workload].filter(|_| outcome != Outcome::Fail) else { return };
        let is_ok = outcome == Outcome::Ok;
        // A client may report a declined update as false. An update of the final phase may follow the final reads.
        let is_due = is_ok && !self.is_final && *result != Value::Bool(false);
        let acknowledged = is_due.then_some(self.invoked);
        let update = Update { operation: *operation, acknowledged, session: (process, node.clone()) };
        let name = |part: Option<&Value>| Name { workload: *workload, key: op.key.clone(), part: part.cloned() };
        let amount = op.value.as_int().map(i128::from);
        match (data, op.name(), op.value.as_sequence()) {
            (DataType::Registers | DataType::Collections, "txn", Some(steps)) => {
                self.transaction(pending, &update, steps, result.as_sequence().filter(|_| is_ok));
            }
            (_, "read" | "get" | "contains", _) if !is_ok => {}
            (DataType::Accounts, "read", _) => self.balances(pending, result),
            (_, "read" | "get", _) => self.read(name(None), pending, result),

            (DataType::Registers, "write" | "put", _) => self.write(name(None), update, op.value.clone(), None),
            (DataType::Registers, "cas", Some([from, to])) => {
                self.write(name(None), update, to.clone(), Some(from.clone()));
            }
            (DataType::Collections, "add" | "append", _) => self.add(name(None), &update, &op.value),
            (DataType::Counters, "add" | "increment", _) if amount.is_some() => {
                self.sum(name(None), Object::Counter, |sum| sum.add(amount.unwrap_or_default(), is_due));
            }
            (DataType::Accounts, "transfer", _) if transfer(op).is_some() => {
                for (account, amount) in transfer(op).into_iter().flatten() {
                    self.sum(name(Some(account)), Object::Account, |sum| sum.add(amount, is_due));
                }
            }
            // Each element is a register that is true or nil.
            (DataType::Memberships, "add", _) => self.write(name(Some(&op.value)), update, true.into(), None),
            (DataType::Memberships, "remove", _) => self.write(name(Some(&op.value)), update, Value::Nil, None),
            (DataType::Memberships, "contains", _) => {
                let member = if *result == Value::Bool(false) { &Value::Nil } else { result };
                self.read(name(Some(&op.value)), pending, member);
            }
            (DataType::Queues, "enqueue" | "dequeue", _) => self.queue(name(None), pending, &update, is_ok, result),
            _ => drop(self.opaque.insert((*workload, op.key.clone()))),
        }
    }

    /// `results` are the steps of a committed transaction, with the values that it read.
    fn transaction(&mut self, pending: &Pending, update: &Update, steps: &[Value], results: Option<&[Value]>) {
        let name = |key: &Value| Name { workload: pending.workload, key: Some(key.clone()), part: None };
        let mut first_reads: HashMap<&Value, &Value> = HashMap::new();
        // Only a transaction's last write to a register becomes a version.
        let mut last_writes: BTreeMap<&Value, &Value> = BTreeMap::new();
        for (at, step) in steps.iter().enumerate() {
            let Some([Value::Keyword(function) | Value::Text(function), key, value]) = step.as_sequence() else {
                continue;
            };
            match function.as_str() {
                "r" | "read" => {
                    let step = results.and_then(|results| results.get(at)?.as_sequence());
                    let Some([_, _, result]) = step.filter(|step| step.get(1) == Some(key)) else { continue };
                    if !last_writes.contains_key(key) {
                        first_reads.entry(key).or_insert(result);
                        self.read(name(key), pending, result);
                    }
                }
                "w" | "write" => drop(last_writes.insert(key, value)),
                "append" | "add" => self.add(name(key), update, value),
                _ => drop(self.opaque.insert((pending.workload, Some(key.clone())))),
            }
        }
        for (key, value) in last_writes {
            self.write(name(key), update.clone(), value.clone(), first_reads.get(key).copied().cloned());
        }
    }

    fn read(&mut self, name: Name, pending: &Pending, result: &Value) {
        if self.is_final {
            let read = FinalRead { operation: pending.operation, op: pending.op.clone(), result: result.clone() };
            self.final_reads.entry(name).or_default().insert(pending.node.clone(), read);
        }
    }

    fn balances(&mut self, pending: &Pending, result: &Value) {
        for account in pending.op.value.as_sequence().unwrap_or_default() {
            let balance = match result {
                Value::Map(balances) => balances.iter().find(|(name, _)| name == account).map(|(_, balance)| balance),
                Value::Vector(balances) => account.as_u64().and_then(|at| balances.get(usize::try_from(at).ok()?)),
                other => Some(other),
            };
            let balance = balance.unwrap_or(&Value::Nil);
            let name = Name { workload: pending.workload, key: pending.op.key.clone(), part: Some(account.clone()) };
            self.has_overdraft |= number(balance).is_some_and(|balance| balance < 0);
            match number(balance) {
                Some(balance) if !self.is_final => self.sum(name, Object::Account, |sum| sum.observe(balance)),
                _ => self.read(name, pending, balance),
            }
        }
    }

    fn write(&mut self, name: Name, update: Update, value: Value, replaces: Option<Value>) {
        if let Object::Register(writes) = self.objects.entry(name).or_insert(Object::Register(Vec::new())) {
            writes.push(Write { update, value, replaces });
        }
    }

    fn add(&mut self, name: Name, update: &Update, element: &Value) {
        if let Object::Collection(added) = self.objects.entry(name).or_insert(Object::Collection(Vec::new())) {
            added.extend(update.acknowledged.map(|_| (element.clone(), update.operation)));
        }
    }

    fn sum(&mut self, name: Name, create: fn(Sum) -> Object, change: impl FnOnce(&mut Sum)) {
        if let Object::Counter(sum) | Object::Account(sum) =
            self.objects.entry(name).or_insert_with(|| create(Sum::default()))
        {
            change(sum);
        }
    }

    fn queue(&mut self, name: Name, pending: &Pending, update: &Update, is_ok: bool, result: &Value) {
        let is_enqueue = pending.op.f == Function::Enqueue;
        if is_ok && !is_enqueue {
            // A dequeue on one node changes the queue for all, so only the last one counts.
            self.final_reads.remove(&name);
            self.read(name.clone(), pending, result);
        }
        let empty = || Object::Queue { enqueued: BTreeMap::new(), dequeued: HashSet::new(), indeterminate_dequeues: 0 };
        if let Object::Queue { enqueued, dequeued, indeterminate_dequeues } =
            self.objects.entry(name).or_insert_with(empty)
        {
            match (is_enqueue, is_ok) {
                (true, _) => enqueued.extend(update.acknowledged.map(|_| (pending.op.value.clone(), update.operation))),
                (false, true) => drop(dequeued.insert(result.clone())),
                (false, false) => *indeterminate_dequeues += 1,
            }
        }
    }
}

/// The accounts of a transfer, each with the change of its balance.
fn transfer(op: &Op) -> Option<[(&Value, i128); 2]> {
    let amount = i128::from(op.value.get("amount")?.as_int()?);
    Some([(op.value.get("from")?, -amount), (op.value.get("to")?, amount)])
}
