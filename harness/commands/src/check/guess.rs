//! Which models a history may be judged against, by the operations that it has, and what to say if the
//! verdict depends on which.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use duress_checkers::models::{self, locks};
use duress_checkers::{Class, Initial, Judge, Report, Settings, Verdict};
use duress_core::history::{Function, Value};
use duress_core::history::{Outcome, Process};
use duress_formats::Imported;
use duress_report::checked::Judgement;

use super::applicable;
use super::stated;

/// Models of which the first that there is stands for all.
type Kind = &'static [&'static str];

/// What a history looks like: the names of functions, and what values are.
struct Look<'h> {
    functions: BTreeSet<&'h str>,
    /// Some reads gave vectors, lists or sets.
    collections: bool,
    /// Some reads gave whole numbers.
    numbers: bool,
    /// Some reads gave maps.
    maps: bool,
    /// All reads gave vectors of whole numbers.
    rows: bool,
    /// All values that were written are texts.
    texts: bool,
    /// Some collection that was read holds something that nobody wrote.
    strange: bool,
    /// Reads give and writes name versions: `[3 "value"]`.
    versions: bool,
    /// Values are lists of micro-operations.
    micro: bool,
    /// Some micro-operation appends to a list; adds to a set; sends or polls.
    appends: bool,
    adds: bool,
    sends: bool,
    /// Transactions have start and end times and write some value twice, so a search in real-time order suits them best.
    rewritten: bool,
    /// Locks are taken or given back.
    locks: bool,
    /// Locks were granted with tokens.
    tokens: bool,
    /// Locks are taken as `:read` or `:write`.
    modes: bool,
    /// A process took a lock again that it had not given back.
    again: bool,
    /// Some operations are marked as final ones.
    finals: bool,
    /// All values are pairs.
    pairs: bool,
}

impl Look<'_> {
    fn at(history: &Imported) -> Look<'_> {
        let operations = &history.operations;
        let reads = || {
            let results = operations.iter().filter(|o| o.op.f.reads()).filter_map(|o| o.result.as_ref());
            results.filter(|result| **result != Value::Nil)
        };
        let written = || operations.iter().filter(|o| matches!(o.op.f, Function::Write | Function::Put));
        let granted = || operations.iter().filter(|o| locks::acquires(&o.op.f) == Some(true));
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
        Look {
            functions: operations.iter().map(|o| o.op.f.name()).collect(),
            collections,
            numbers: reads().any(|result| result.as_int().is_some()),
            maps: reads().any(|result| matches!(result, Value::Map(_))),
            rows: reads().next().is_some() && reads().all(row),
            texts: written().all(|o| matches!(o.op.value, Value::Text(_))),
            strange: collections && {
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
            locks: operations.iter().any(|o| locks::acquires(&o.op.f).is_some()),
            // What was said with the question is no token, and 0 and 1 are no and yes.
            tokens: granted()
                .filter(|o| o.result.as_ref() != Some(&o.op.value))
                .filter_map(|o| o.result.as_ref())
                .any(|result| locks::token(result).is_some() && !matches!(result, Value::Int(0 | 1))),
            modes: granted().any(|o| matches!(&o.op.value, Value::Keyword(mode) if mode == "read" || mode == "write")),
            again: again(history),
            finals: history.account.final_from.is_some(),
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

    /// Whether no operation can show what the object holds.
    fn says_nothing(&self) -> bool {
        const ACTS: [&str; 15] = [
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
        self.functions.iter().all(|function| ACTS.contains(function)) && !self.micro && !self.inserts_pairs()
    }

    /// Whether there is nothing but inserts of pairs, of which one at most may succeed.
    fn inserts_pairs(&self) -> bool {
        self.pairs && self.functions.iter().all(|function| *function == "insert")
    }

    /// Models that fit what operations are called and what their values look like, the likeliest first,
    /// and why.
    fn candidates(&self) -> (&'static [Kind], &'static str) {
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
                (&[&["list-append"]], "there are transactions that append")
            }
            _ if self.has("txn") && self.adds => (&[&["set-add"]], "there are transactions that add to sets"),
            _ if self.rewritten && only(&["txn"]) => {
                (&[&["multi-register"]], "there are transactions that repeat values")
            }
            _ if self.micro && only(&["read", "write"]) => {
                (&[&["long-fork"]], "reads and writes are lists of micro-operations")
            }
            _ if self.has("txn") || self.micro && self.has_any(&["read", "write"]) => {
                (&[&["rw-register"]], "there are transactions on registers")
            }
            _ if self.has("transfer") => (&[&["bank"], &["bank-bounds"]], "there are transfers"),
            _ if self.has("generate") => (&[&["unique-ids"]], "ids are generated"),
            _ if self.has("propose") => (&[&["consensus"]], "there are proposals"),
            _ if self.has("echo") => (&[&["echo"]], "there are echoes"),
            _ if self.has("read-init") => (&[&["causal-register"]], "there are reads of the initial value"),
            _ if self.has("broadcast") => (&[&["set-full"]], "values are broadcast"),
            _ if self.inserts_pairs() => (&[&["g2"]], "there are only inserts of pairs"),
            _ if self.functions.iter().any(|f| f.contains("front") || f.contains("back") || f.contains("-left")) => {
                (&[&["deque"]], "both ends of a queue are used")
            }
            _ if self.has_any(&["enqueue", "dequeue", "enq", "deq", "offer"]) => {
                (&[&["queue"], &["total-queue"]], "there are enqueues and dequeues")
            }
            _ if self.has_any(&["extract-max", "delete-max", "pop-max"]) => {
                (&[&["max-priority-queue"]], "the greatest is extracted")
            }
            _ if self.has_any(&["extract-min", "delete-min", "pop-min"]) => {
                (&[&["priority-queue"]], "the smallest is extracted")
            }
            _ if self.has("insert") && self.has_any(&["extract", "poll", "pop"]) => {
                (&[&["priority-queue"], &["max-priority-queue"]], "elements are inserted and extracted")
            }
            _ if self.has("push") || self.has("pop") => (&[&["stack"], &["queue"]], "there are pushes and pops"),
            _ if self.has("take") => (&[&["bag"]], "elements are added and taken"),
            _ if self.modes => (&[&["rw-lock"]], "locks are taken to read or to write"),
            _ if self.tokens => (&[&["lock"]], "locks are granted with tokens"),
            _ if self.locks => match self.again {
                true => (&[&["mutex"], &["reentrant-mutex"]], "there are acquisitions and releases"),
                false => (&[&["mutex"], &["owned-mutex"]], "there are acquisitions and releases"),
            },
            _ if self.versions => (&[&["versioned-register"], &["register"]], "values may have versions"),
            _ if self.has("cas") => (&[&["cas-register"]], "there is a cas"),
            _ if self.has("append") => (&[&["kv"], &["append-log"]], "something is appended to"),
            _ if self.has("put") && self.texts => (&[&["kv"]], "texts are put"),
            _ if self.has_any(&["increment", "decrement", "inc", "dec"]) || self.has("add") && self.numbers => {
                match self.finals {
                    true => (&[&["pn-counter"]], "amounts are added, and some reads are final"),
                    false => (
                        &[&["counter"], &["counter-bounds"], &["pn-counter"]],
                        "amounts are added, and reads give numbers",
                    ),
                }
            }
            _ if self.has("remove") || self.has("contains") => (&[&["set"]], "elements are added and removed"),
            _ if self.has("add") && self.finals => (&[&["set-full"]], "elements are added, and some reads are final"),
            _ if self.has("add") => (&[&["set-full"], &["set"]], "elements are added, and reads give collections"),
            _ if self.maps && only(&["read"]) => {
                (&[&["bank"], &["multi-register"]], "reads give maps, and nothing says what of")
            }
            _ if self.rows && only(&["read"]) => {
                (&[&["bank"], &["register"]], "reads give rows of numbers, and nothing says what of")
            }
            _ if self.maps => (&[&["multi-register"], &["register"]], "reads give maps"),
            _ if self.has("write") && self.collections && !self.strange => {
                (&[&["comments"]], "values are written, and reads give collections of them")
            }
            _ if only(&["read", "write", "get", "put", "set", "delete"]) => {
                (&[&["register"]], "there are only reads and writes")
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

/// Whether a process takes a lock that it already has.
fn again(history: &Imported) -> bool {
    let mut holds: BTreeMap<(Process, Option<&Value>), bool> = BTreeMap::new();
    history.operations.iter().filter(|operation| operation.outcome == Outcome::Ok).any(|operation| {
        let Some(takes) = locks::acquires(&operation.op.f) else { return false };
        holds.insert((operation.process, operation.op.key.as_ref()), takes) == Some(true) && takes
    })
}

/// What a history may be judged against.
pub(super) struct Guess {
    /// The models that fit, the likeliest first.
    pub(super) models: Vec<&'static dyn Judge>,
    /// Why.
    pub(super) why: String,
    /// Nothing in it can show what the object holds.
    silent: bool,
}

impl Guess {
    /// The models that fit and why, or what the user has to choose from.
    pub(super) fn of(history: &Imported) -> Result<Guess, String> {
        if history.operations.is_empty() {
            return Ok(Guess { models: Vec::new(), why: String::new(), silent: false });
        }
        if let Some(model) = stated::model(history).and_then(models::named) {
            return Ok(Guess { models: vec![model], why: "the file names its model".into(), silent: false });
        }
        let look = Look::at(history);
        if look.says_nothing() {
            return Ok(Guess { models: Vec::new(), why: String::new(), silent: true });
        }
        let (kinds, why) = look.candidates();
        let models: Vec<_> = kinds.iter().filter_map(|kind| kind.iter().find_map(|name| models::named(name))).collect();
        if models.is_empty() {
            let functions: Vec<&str> = look.functions.iter().copied().take(10).collect();
            let names: Vec<&str> = models::all().iter().map(|model| model.name()).collect();
            return Err(format!(
                "no model is known for operations such as {}; choose one by --model: {}",
                functions.join(", "),
                names.join(", ")
            ));
        }
        Ok(Guess { models, why: why.to_string(), silent: false })
    }

    /// Adapts the guess to what the command line says about the history: its initial state, its isolation level, or
    /// the permits of its locks.
    pub(super) fn given(mut self, settings: &Settings) -> Guess {
        let Settings { initial, isolation, permits, .. } = settings;
        if matches!(initial, Initial::Given(_)) && self.models.iter().any(|model| model.heeds(initial)) {
            self.models.retain(|model| model.heeds(initial));
        }
        if !isolation.is_empty() && !self.models.iter().any(|model| applicable::checks_levels(*model, *isolation)) {
            self.replace(&["multi-register", "long-fork"], "rw-register");
        }
        if permits.is_some() {
            self.replace(&["mutex"], "semaphore");
        }
        self
    }

    /// Makes `by` the only model if one of `any` was guessed.
    fn replace(&mut self, any: &[&str], by: &str) {
        if self.models.iter().any(|model| any.contains(&model.name())) {
            self.models = models::named(by).into_iter().collect();
        }
    }

    /// One report from those of all models: what they agree on, or that it depends.
    pub(super) fn settle(&self, reports: Vec<Report>, judgements: Vec<Judgement>) -> (Report, Judgement) {
        let mut judged: Vec<(Report, Judgement)> = reports.into_iter().zip(judgements).collect();
        let nothing = |why: &str| {
            let judgement = Judgement { model: "none".into(), guess: Some(why.into()), took: Default::default() };
            (Report::unknown("history", Class::Inconclusive, format!("{}: nothing to judge.", capital(why))), judgement)
        };
        if judged.is_empty() {
            return nothing(if self.silent {
                "nothing was read or taken out"
            } else {
                "there is no operation of a client"
            });
        }
        if judged.iter().any(|(report, _)| !report.is_unfit()) {
            judged.retain(|(report, _)| !report.is_unfit());
        }
        let verdicts = || judged.iter().map(|(report, _)| report.verdict);
        let invalid = verdicts().filter(|verdict| *verdict == Verdict::Invalid).count();
        // Who might have found something with more time is no less right than who found nothing.
        if let (0, Some(at)) = (invalid, judged.iter().position(|(report, _)| report.gave_up())) {
            return judged.swap_remove(at);
        }
        if invalid == 0 || invalid == judged.len() {
            // Who can tell speaks for those who can't.
            let at = verdicts().position(|verdict| verdict != Verdict::Unknown).unwrap_or(0);
            return judged.swap_remove(at);
        }
        let says = judged.iter().map(|(report, _)| format!("{} says {}", report.checker, report.verdict));
        let says: Vec<String> = says.collect();
        let choices: Vec<String> = judged.iter().map(|(report, _)| format!("--model {}", report.checker)).collect();
        let summary = format!("It depends on what this is: {}. Choose by {}.", says.join(", "), choices.join(" or "));
        let mut report = Report::unknown("history", Class::Inconclusive, summary);
        for (one, _) in &judged {
            let about = models::named(&one.checker).map_or("", |model| model.about());
            report.explanation.push(format!("{} ({about}) says {}: {}", one.checker, one.verdict, one.summary));
        }
        let judgement = Judgement {
            model: judged.iter().map(|(report, _)| report.checker.as_str()).collect::<Vec<_>>().join(" or "),
            guess: Some(self.why.clone()),
            took: judged.iter().map(|(_, judgement)| judgement.took).sum(),
        };
        (report, judgement)
    }
}

fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or(String::new(), |first| first.to_uppercase().chain(chars).collect())
}
