//! The features of a history that tell models apart, and the candidate models for them.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use duress_core::history::{Function, Imported, Outcome, Process, Value};

/// Alternative model names, of which the first registered one is used.
type ModelAlternatives = &'static [&'static str];

/// The function names and value shapes of a history.
pub(crate) struct HistoryFeatures<'h> {
    pub(crate) functions: BTreeSet<&'h str>,
    /// Some reads returned vectors, lists or sets.
    collections: bool,
    /// Some reads returned integers.
    numbers: bool,
    /// Some reads returned maps.
    maps: bool,
    /// All reads returned vectors of integers.
    rows: bool,
    /// All written values are strings.
    texts: bool,
    /// A read returned a collection with an element that was never written.
    unwritten_elements: bool,
    /// Reads and writes carry versions: `[3 "value"]`.
    versions: bool,
    /// Values are lists of micro-operations.
    micro: bool,
    /// Some micro-operation appends to a list; adds to a set; sends or polls.
    appends: bool,
    adds: bool,
    sends: bool,
    /// Transactions have start and end times and write some value twice, so a search in real-time order suits them best.
    rewritten: bool,
    /// Locks are acquired or released.
    locks: bool,
    /// Locks were granted with tokens.
    tokens: bool,
    /// Locks are taken as `:read` or `:write`.
    modes: bool,
    /// A process acquired a lock that it already held.
    reacquires: bool,
    /// Some operations are marked as final ones.
    finals: bool,
    /// Some appends returned a string of the store.
    append_results: bool,
    /// All values are pairs.
    pairs: bool,
}

impl HistoryFeatures<'_> {
    pub(crate) fn new(history: &Imported) -> HistoryFeatures<'_> {
        let operations = &history.operations;
        let reads = || {
            let results = operations.iter().filter(|o| o.op.f.is_read()).filter_map(|o| o.result.as_ref());
            results.filter(|result| **result != Value::Nil)
        };
        let written = || operations.iter().filter(|o| matches!(o.op.f, Function::Write | Function::Put));
        let granted = || operations.iter().filter(|o| duress_checker_api::operation::acquires(&o.op.f) == Some(true));
        let is_micro = |value: &Value| match value.as_sequence() {
            Some([]) | None => false,
            Some(items) => items.iter().all(|item| matches!(item.as_sequence(), Some([Value::Keyword(_), _, _]))),
        };
        let micro = |names: &[&str]| {
            operations.iter().any(|o| {
                let items = o.op.value.as_sequence().unwrap_or_default();
                let mut parts = items.iter().filter_map(Value::as_sequence);
                parts.any(|micro| {
                    matches!(micro.first(), Some(Value::Keyword(name) | Value::Text(name)) if names.contains(&name.as_str()))
                })
            })
        };
        let version = |value: &Value| matches!(value.as_sequence(), Some([Value::Int(_), _]));
        let row = |value: &Value| value.as_sequence().is_some_and(|all| all.iter().all(|one| one.as_int().is_some()));
        let collections = reads().any(|result| result.as_elements().is_some());
        HistoryFeatures {
            functions: operations.iter().map(|o| o.op.f.name()).collect(),
            collections,
            numbers: reads().any(|result| result.as_int().is_some()),
            maps: reads().any(|result| matches!(result, Value::Map(_))),
            rows: reads().next().is_some() && reads().all(row),
            texts: written().all(|o| matches!(o.op.value, Value::Text(_))),
            unwritten_elements: collections && {
                let written: BTreeSet<&Value> = written().map(|o| &o.op.value).collect();
                reads().filter_map(Value::as_elements).flatten().any(|element| !written.contains(element))
            },
            versions: reads().next().is_some()
                && reads().all(version)
                && written().any(|o| o.op.value.as_sequence().is_some_and(|pair| pair.len() == 2)),
            micro: operations.iter().any(|o| is_micro(&o.op.value)),
            appends: micro(&["append"]),
            adds: micro(&["add"]),
            sends: micro(&["send", "poll"]),
            locks: operations.iter().any(|o| duress_checker_api::operation::acquires(&o.op.f).is_some()),
            // An echoed argument is not a token, and 0 and 1 are booleans.
            tokens: granted().filter(|o| o.result.as_ref() != Some(&o.op.value)).filter_map(|o| o.result.as_ref()).any(
                |result| duress_checker_api::operation::token(result).is_some() && !matches!(result, Value::Int(0 | 1)),
            ),
            modes: granted().any(|o| matches!(&o.op.value, Value::Keyword(mode) if mode == "read" || mode == "write")),
            reacquires: reacquires(history),
            finals: history.account.final_from.is_some(),
            append_results: operations.iter().any(|o| duress_checker_api::appends::reported_by_append(o).is_some()),
            pairs: operations.iter().all(|o| o.op.value.as_sequence().is_some_and(|pair| pair.len() == 2)),
            rewritten: operations.iter().any(|o| o.outcome == Outcome::Ok && o.completed.is_some())
                && rewritten(history),
        }
    }

    fn has(&self, name: &str) -> bool {
        self.functions.contains(name)
    }

    fn has_any(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.has(name))
    }

    /// Whether no operation observes the object's state.
    pub(crate) fn is_write_only(&self) -> bool {
        const MUTATIONS: [&str; 15] = [
            "add",
            "append",
            "broadcast",
            "dec",
            "decrement",
            "delete",
            "enqueue",
            "inc",
            "increment",
            "insert",
            "push",
            "put",
            "remove",
            "set",
            "write",
        ];
        self.functions.iter().all(|function| MUTATIONS.contains(function))
            && !self.micro
            && !self.inserts_pairs()
            && !self.append_results
    }

    /// Whether all operations are inserts of pairs, of which at most one may succeed.
    fn inserts_pairs(&self) -> bool {
        self.pairs && self.functions.iter().all(|function| *function == "insert")
    }

    /// The matching models, most likely first, and the reason for the match.
    pub(crate) fn candidates(&self) -> (&'static [ModelAlternatives], &'static str) {
        let only = |names: &[&str]| self.functions.iter().all(|function| names.contains(function));
        match () {
            _ if self.has("etcd") => (&[&["etcd"]], "the operations are etcd requests"),
            _ if self.sends
                || self.has_any(&["send", "poll"]) && self.has_any(&["assign", "subscribe", "txn"])
                || self.has("send") && self.has("poll") =>
            {
                (&[&["kafka"]], "messages are sent and polled")
            }
            _ if self.appends && (self.has("txn") || self.micro) => {
                (&[&["list-append"]], "transactions append to lists")
            }
            _ if self.has("txn") && self.adds => (&[&["set-add"]], "transactions add to sets"),
            _ if self.rewritten && only(&["txn"]) => (&[&["multi-register"]], "transactions write repeated values"),
            _ if self.micro && only(&["read", "write"]) => {
                (&[&["long-fork"]], "reads and writes are lists of micro-operations")
            }
            _ if self.has("txn") || self.micro && self.has_any(&["read", "write"]) => {
                (&[&["rw-register"]], "transactions read and write registers")
            }
            _ if self.has("transfer") => (&[&["bank"], &["bank-bounds"]], "the history has transfers"),
            _ if self.has("generate") => (&[&["unique-ids"]], "IDs are generated"),
            _ if self.has("propose") => (&[&["consensus"]], "the history has proposals"),
            _ if self.has("echo") => (&[&["echo"]], "the history has echo requests"),
            _ if self.has("read-init") => (&[&["causal-register"]], "the history has reads of the initial value"),
            _ if self.has("broadcast") => (&[&["set-full"]], "values are broadcast"),
            _ if self.inserts_pairs() => (&[&["g2"]], "all operations insert pairs"),
            _ if self.functions.iter().any(|f| f.contains("front") || f.contains("back") || f.contains("-left")) => {
                (&[&["deque"]], "both ends of a queue are used")
            }
            _ if self.has_any(&["enqueue", "dequeue", "enq", "deq", "offer"]) => {
                (&[&["queue"], &["total-queue"]], "the history has enqueues and dequeues")
            }
            _ if self.has_any(&["extract-max", "delete-max", "pop-max"]) => {
                (&[&["max-priority-queue"]], "the maximum is extracted")
            }
            _ if self.has_any(&["extract-min", "delete-min", "pop-min"]) => {
                (&[&["priority-queue"]], "the minimum is extracted")
            }
            _ if self.has("insert") && self.has_any(&["extract", "poll", "pop"]) => {
                (&[&["priority-queue"], &["max-priority-queue"]], "elements are inserted and extracted")
            }
            _ if self.has("push") || self.has("pop") => (&[&["stack"], &["queue"]], "the history has pushes and pops"),
            _ if self.has("take") => (&[&["bag"]], "elements are added and taken"),
            _ if self.modes => (&[&["rw-lock"]], "read and write locks are acquired"),
            _ if self.tokens => (&[&["lock"]], "locks are granted with tokens"),
            _ if self.locks => match self.reacquires {
                true => (&[&["mutex"], &["reentrant-mutex"]], "locks are acquired and released"),
                false => (&[&["mutex"], &["owned-mutex"]], "locks are acquired and released"),
            },
            _ if self.has_any(&["put-version", "fetch-append"]) => (&[&["kv"]], "updates return results"),
            _ if self.versions => (&[&["versioned-register"], &["register"]], "values may have versions"),
            _ if self.has("cas") => (&[&["cas-register"]], "the history has a cas"),
            _ if self.append_results && !self.collections => (&[&["kv"]], "appends return strings"),
            _ if self.has("append") => (&[&["kv"], &["append-log"]], "the history has appends"),
            _ if self.has("put") && self.texts => (&[&["kv"]], "puts write strings"),
            _ if self.has_any(&["increment", "decrement", "inc", "dec"]) || self.has("add") && self.numbers => {
                match self.finals {
                    true => (&[&["pn-counter"]], "amounts are added, and some reads are final"),
                    false => (
                        &[&["counter"], &["counter-bounds"], &["pn-counter"]],
                        "amounts are added, and reads return numbers",
                    ),
                }
            }
            _ if self.has("remove") || self.has("contains") => (&[&["set"]], "elements are added and removed"),
            _ if self.has("add") && self.finals => (&[&["set-full"]], "elements are added, and some reads are final"),
            _ if self.has("add") => (&[&["set-full"], &["set"]], "elements are added, and reads return collections"),
            _ if self.maps && only(&["read"]) => {
                (&[&["bank"], &["multi-register"]], "reads without arguments return maps")
            }
            _ if self.rows && only(&["read"]) => {
                (&[&["bank"], &["register"]], "reads without arguments return lists of numbers")
            }
            _ if self.maps => (&[&["multi-register"], &["register"]], "reads return maps"),
            _ if self.has("write") && self.collections && !self.unwritten_elements => {
                (&[&["comments"]], "values are written, and reads return collections of them")
            }
            _ if only(&["read", "write", "get", "put", "set", "delete"]) => {
                (&[&["register"]], "the history has only reads and writes")
            }
            _ => (&[], ""),
        }
    }
}

/// Whether transactions write some value to a key twice. Failed attempts don't count.
fn rewritten(history: &Imported) -> bool {
    let mut written: HashSet<(Option<&Value>, &Value, &Value)> = HashSet::new();
    history.operations.iter().filter(|o| o.op.f == Function::Txn && o.outcome != Outcome::Fail).any(|operation| {
        let micro = operation.op.value.as_sequence().unwrap_or_default().iter().filter_map(Value::as_sequence);
        let mut writes = micro.filter_map(|micro| match micro {
            [Value::Keyword(name) | Value::Text(name), key, value] if name == "w" || name == "write" => {
                Some((key, value))
            }
            _ => None,
        });
        writes.any(|(key, value)| !written.insert((operation.op.key.as_ref(), key, value)))
    })
}

/// Whether a process acquires a lock that it already holds.
fn reacquires(history: &Imported) -> bool {
    let mut holds: BTreeMap<(Process, Option<&Value>), bool> = BTreeMap::new();
    history.operations.iter().filter(|operation| operation.outcome == Outcome::Ok).any(|operation| {
        let Some(takes) = duress_checker_api::operation::acquires(&operation.op.f) else { return false };
        holds.insert((operation.process, operation.op.key.as_ref()), takes) == Some(true) && takes
    })
}
