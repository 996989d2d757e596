//! `duress reduce`: the part of a history that is still invalid, as small as it gets.
//!
//! An operation may only be left out if that can't make a valid history invalid, or the result would show
//! something that never happened. These may: all operations on a key; whatever came after; an operation that
//! only looks, or had no effect; and, where values mean nothing but themselves, a change that nobody who is left
//! has seen. Where the end of a history decides, nothing is cut off, and reads stay.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use duress_checkers::{Budget, Judge, Run, Settings, Verdict};
use duress_core::history::Failed;
use duress_core::history::{EventKind, Operation, Outcome, Value};
use duress_formats::{Format, Imported, write};
use serde_json::json;

use super::guess::Guess;
use super::input::{Input, Reading};
use super::model;
use crate::exit::{self, Failure};
use crate::out;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress reduce history.edn                            what to attach to an issue
  duress reduce kv.json --model kv -o small.json
  duress reduce duress-runs/atc/latest --model register -o small.jsonl --time 5m

The result is in the format of the input (JSON if that can only be read). Exit codes: 1 it is invalid, and was
made small; 0 or 2 it is valid or unknown, and nothing was written; 255 it can't be read.";

#[derive(Debug, Args)]
pub(crate) struct ReduceArgs {
    /// A history, a run directory, a Jepsen store directory, or - for standard input
    history: PathBuf,
    /// What it is judged against [default: guessed from the operations]
    #[arg(long, value_name = "MODEL")]
    model: Option<String>,
    /// Where to write what is left [default: standard output]
    #[arg(short, long, value_name = "FILE", default_value = "-")]
    output: PathBuf,
    /// How long it may take
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "60s")]
    time: Duration,
    /// Leave values as they are
    #[arg(long)]
    keep_values: bool,
    /// Say what came of it as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    reading: Reading,
}

/// Models to which values mean nothing but themselves.
const OPAQUE: [&str; 7] =
    ["register", "cas-register", "multi-register", "linearizable", "set", "list-append", "rw-register"];

/// The model whose values are texts that are read one behind the other.
const TEXTS: &str = "kv";

/// Models that ask for something to have happened in the end: the beginning of a valid history may be invalid.
const EVENTUAL: [&str; 8] =
    ["set-final", "set-full", "set-replicas", "pn-counter", "total-queue", "exactly-once-queue", "kafka", "mutex-fair"];

pub(crate) fn reduce(args: &ReduceArgs) -> Result<ExitCode, Failure> {
    out::apart(args.json, &args.output)?;
    let read = Input::find(&args.history)?.read(&args.reading)?;
    let models = match &args.model {
        Some(name) => vec![model(name)?],
        None => Guess::of(&read.history).map_err(Failure::Usage)?.models,
    };
    // The first for which it is invalid, or else the first.
    let mut found = None;
    for judge in models {
        let verdict = judged(judge, &read.history, args.time);
        if verdict == Verdict::Invalid {
            found = Some((judge, verdict));
            break;
        }
        found = found.or(Some((judge, verdict)));
    }
    let (judge, verdict) = found.ok_or_else(|| Failure::Usage("there is nothing to judge; --model says how".into()))?;
    let verdict = super::history::unfinished(&read.history).map_or(verdict, |report| verdict.merge(report.verdict));
    let mut work = Reduction::new(judge, &read.history, args.time);
    let told = |result: serde_json::Value| {
        let mut told =
            json!({ "verdict": verdict, "model": judge.name(), "operations": read.history.operations.len() });
        if let (Some(told), serde_json::Value::Object(more)) = (told.as_object_mut(), result) {
            told.extend(more);
        }
        out::json("reduce", None, told);
    };
    if verdict != Verdict::Invalid {
        if args.json {
            told(json!({}));
            return Ok(exit::of(verdict));
        }
        eprintln!("{} is {verdict} for {}: there is nothing to reduce", read.name, judge.name());
        return Ok(exit::of(verdict));
    }
    let complete = work.all();
    let mut small = work.history();
    if work.opaque && !args.keep_values {
        let renamed = renamed(&small);
        if judged(judge, &renamed, args.time) == Verdict::Invalid {
            small = renamed;
        }
    }
    let format = if small.format.can_be_written() { small.format } else { Format::Json };
    let failed = |e| Failure::infrastructure(&format!("can't write {}", args.output.display()), e);
    let mut bytes = Vec::new();
    let lost = write(&small, format, &mut bytes).map_err(failed)?;
    match args.output.as_os_str() == "-" {
        true => out::write(&bytes),
        false => std::fs::write(&args.output, &bytes).map_err(failed)?,
    }
    if args.json {
        told(json!({
            "file": args.output.to_string_lossy(), "format": format.name(), "kept": small.operations.len(),
            "complete": complete, "tries": work.tries, "lost": out::lost(&lost),
        }));
        return Ok(exit::of(Verdict::Invalid));
    }
    for loss in lost.iter().filter(|loss| loss.grave) {
        eprintln!("{} can't say {}: {}", format.name(), loss.what, loss.count);
    }
    let end = if complete { "" } else { "; time was over, and it may get smaller" };
    eprintln!(
        "{} of {} operations are still invalid for {} ({} tries{end})",
        small.operations.len(),
        read.history.operations.len(),
        judge.name(),
        work.tries
    );
    Ok(exit::of(Verdict::Invalid))
}

fn judged(judge: &dyn Judge, history: &Imported, time: Duration) -> Verdict {
    let settings = Settings { budget: Budget { time, ..Budget::default() }, ..Settings::default() };
    duress_checkers::judge(judge, &Run::imported(history), &settings).verdict
}

struct Reduction<'a> {
    judge: &'a dyn Judge,
    whole: &'a Imported,
    /// Whether values mean nothing but themselves.
    opaque: bool,
    /// Which operations are left.
    kept: Vec<bool>,
    /// What ended at this entry or later has no end.
    cut: u64,
    until: Instant,
    tries: u64,
}

impl<'a> Reduction<'a> {
    fn new(judge: &'a dyn Judge, whole: &'a Imported, time: Duration) -> Self {
        let (opaque, kept) = (OPAQUE.contains(&judge.name()), vec![true; whole.operations.len()]);
        Reduction { judge, whole, opaque, kept, cut: u64::MAX, until: Instant::now() + time, tries: 0 }
    }

    /// Whether it came to its end.
    fn all(&mut self) -> bool {
        self.keys();
        if EVENTUAL.contains(&self.judge.name()) {
            return true;
        }
        self.end();
        let count = self.kept.len();
        let mut size = count.div_ceil(2).max(1);
        loop {
            let mut smaller = false;
            // From the end: what was seen last frees what was written before.
            for from in (0..count).step_by(size).collect::<Vec<_>>().into_iter().rev() {
                if Instant::now() >= self.until {
                    return false;
                }
                smaller |= self.without(from..(from + size).min(count));
            }
            if size == 1 && !smaller {
                return true;
            }
            size = if smaller && size == 1 { 1 } else { (size / 2).max(1) };
        }
    }

    /// Leaves only the key on which it goes wrong, where one does.
    fn keys(&mut self) {
        let operations = &self.whole.operations;
        if operations.iter().any(|operation| operation.op.key.is_none()) {
            return;
        }
        let keys: BTreeSet<&Value> = operations.iter().filter_map(|operation| operation.op.key.as_ref()).collect();
        let mut keys: Vec<&Value> = keys.into_iter().collect();
        while keys.len() > 1 && Instant::now() < self.until {
            let half = keys.split_off(keys.len() / 2);
            let on = |keys: &[&Value]| -> Vec<bool> {
                operations
                    .iter()
                    .map(|operation| operation.op.key.as_ref().is_some_and(|key| keys.contains(&key)))
                    .collect()
            };
            if self.attempt(on(&keys), self.cut) {
                continue;
            }
            if !self.attempt(on(&half), self.cut) {
                return;
            }
            keys = half;
        }
    }

    /// Leaves out what came after it had gone wrong.
    fn end(&mut self) {
        let (mut low, mut high) = (0, self.whole.entries + 1);
        while high - low > 1 && Instant::now() < self.until {
            let middle = low + (high - low) / 2;
            let kept = self.whole.operations.iter().zip(&self.kept);
            let kept = kept.map(|(operation, kept)| *kept && operation.invoked.index < middle).collect();
            if self.attempt(kept, middle) { high = middle } else { low = middle }
        }
    }

    /// Leaves out those of these operations that may be, if it is still invalid then.
    fn without(&mut self, range: std::ops::Range<usize>) -> bool {
        let mut kept = self.kept.clone();
        let free = |operation: &Operation| {
            let looks = operation.op.f.reads() || matches!(operation.op.f.name(), "contains" | "peek" | "size");
            looks || operation.outcome == Outcome::Fail
        };
        range.clone().filter(|at| free(&self.whole.operations[*at])).for_each(|at| kept[at] = false);
        // Who saw that a value was not there may have seen any other.
        let asserts = |(operation, kept): (&Operation, &bool)| *kept && operation.outcome == Outcome::Fail;
        let asserted =
            self.whole.conventions.failed == Failed::Assert && self.whole.operations.iter().zip(&kept).any(asserts);
        let texts = self.judge.name() == TEXTS;
        if (self.opaque || texts) && !asserted {
            // In reverse: a cas has seen what was written before it.
            let mut seen = self.seen(&kept);
            for at in range.clone().rev().filter(|at| self.kept[*at]) {
                let operation = &self.whole.operations[at];
                // What takes away is seen by those who see nothing.
                if !kept[at] || matches!(operation.op.name(), "remove" | "delete") {
                    continue;
                }
                let own = observed(operation, self.cut);
                let written = written(operation);
                // Keywords are not followed, and nil may be read as anything empty.
                let unseen = written.iter().any(|value| !value.is_nil())
                    && written.iter().all(|value| {
                        if let (true, Value::Text(part)) = (texts, value) {
                            let shows =
                                |whole: &Value| matches!(whole, Value::Text(whole) if whole.contains(part.as_str()));
                            return !part.is_empty() && !seen.keys().any(shows);
                        }
                        let own = own.iter().filter(|one| *one == value).count();
                        seen.get(value).copied().unwrap_or(0) <= own
                    });
                if unseen {
                    kept[at] = false;
                    own.iter().for_each(|value| *seen.entry(value.clone()).or_default() -= 1);
                }
            }
        }
        kept != self.kept && self.attempt(kept, self.cut)
    }

    /// How often each value was seen by those that are left.
    fn seen(&self, kept: &[bool]) -> BTreeMap<Value, usize> {
        let mut seen = BTreeMap::new();
        for (operation, _) in self.whole.operations.iter().zip(kept).filter(|(_, kept)| **kept) {
            observed(operation, self.cut).into_iter().for_each(|value| *seen.entry(value).or_default() += 1);
        }
        seen
    }

    fn attempt(&mut self, kept: Vec<bool>, cut: u64) -> bool {
        let before = (std::mem::replace(&mut self.kept, kept), std::mem::replace(&mut self.cut, cut));
        self.tries += 1;
        let left = self.until.saturating_duration_since(Instant::now());
        let invalid = judged(self.judge, &self.history(), left) == Verdict::Invalid;
        if !invalid {
            (self.kept, self.cut) = before;
        }
        invalid
    }

    /// What is left.
    fn history(&self) -> Imported {
        let cut = |operation: &Operation| {
            let mut operation = operation.clone();
            if operation.completed.is_some_and(|end| end.index >= self.cut) {
                (operation.completed, operation.outcome, operation.result) = (None, Outcome::Info, None);
            }
            operation
        };
        let kept = self.whole.operations.iter().zip(&self.kept).filter(|(_, kept)| **kept);
        let operations: Vec<Operation> = kept.map(|(operation, _)| cut(operation)).collect();
        let places =
            operations.iter().flat_map(|o| [Some(o.invoked), o.completed]).flatten().map(|moment| moment.index);
        let places: BTreeSet<u64> = places.collect();
        let stays = |(at, event): (usize, &duress_core::history::Event)| {
            let ours = matches!(event.kind, EventKind::Invoke(_) | EventKind::Complete(_));
            let stays = if ours {
                places.contains(&(at as u64))
            } else {
                matches!(event.kind, EventKind::Header(_) | EventKind::Phase { .. })
            };
            stays.then(|| event.clone())
        };
        Imported {
            format: self.whole.format,
            conventions: self.whole.conventions,
            operations,
            nemesis: Vec::new(),
            entries: self.whole.entries,
            independent: self.whole.independent,
            events: self.whole.events.iter().enumerate().filter_map(stays).collect(),
            truncated: self.whole.truncated,
            account: self.whole.account.clone(),
        }
    }
}

/// The numbers, texts and nils in a value.
fn leaves(value: &Value, found: &mut Vec<Value>) {
    match value {
        Value::Vector(items) | Value::Set(items) => items.iter().for_each(|item| leaves(item, found)),
        Value::Map(entries) => entries.iter().for_each(|(key, value)| {
            leaves(key, found);
            leaves(value, found);
        }),
        Value::Tagged(_, inner) => leaves(inner, found),
        Value::Keyword(_) => {}
        leaf => found.push(leaf.clone()),
    }
}

/// What an operation may have put there.
fn written(operation: &Operation) -> Vec<Value> {
    let mut found = Vec::new();
    leaves(&operation.op.value, &mut found);
    found
}

/// What an operation has seen: its result and, of a cas, what it compared with.
fn observed(operation: &Operation, cut: u64) -> Vec<Value> {
    let mut found = Vec::new();
    let over = operation.completed.is_some_and(|end| end.index < cut);
    let looked = operation.op.f.reads() || operation.result.as_ref() != Some(&operation.op.value);
    if let (true, true, Some(result)) = (over, looked, &operation.result) {
        // Yes or no is said of what was asked for.
        if matches!(result, Value::Bool(_)) {
            leaves(&operation.op.value, &mut found);
        }
        leaves(result, &mut found);
    }
    if let ("cas", Some([from, _])) = (operation.op.name(), operation.op.value.as_sequence()) {
        leaves(from, &mut found);
    }
    found
}

/// a, b, …, z, a2, b2, …: the text of a number from 1 on.
fn letters(number: u32) -> String {
    let letter = char::from(b'a' + ((number - 1) % 26) as u8);
    match (number - 1) / 26 {
        0 => letter.to_string(),
        round => format!("{letter}{}", round + 1),
    }
}

/// The same with small numbers for numbers and letters for texts, each for the same one.
fn renamed(history: &Imported) -> Imported {
    let mut names: BTreeMap<Value, Value> = BTreeMap::new();
    let mut history = history.clone();
    let (mut numbers, mut texts) = (0, 0);
    let mut name = |value: &mut Value| {
        rename(value, &mut |leaf| {
            let known = names.entry(leaf.clone()).or_insert_with(|| match &*leaf {
                Value::Int(_) => {
                    numbers += 1;
                    Value::Int(numbers)
                }
                Value::Text(_) => {
                    texts += 1;
                    Value::Text(letters(texts).into())
                }
                other => other.clone(),
            });
            *leaf = known.clone();
        });
    };
    for operation in &mut history.operations {
        operation.op.key.iter_mut().for_each(&mut name);
        name(&mut operation.op.value);
        operation.result.iter_mut().for_each(&mut name);
    }
    for event in &mut history.events {
        match &mut event.kind {
            EventKind::Invoke(invocation) => {
                invocation.op.key.iter_mut().for_each(&mut name);
                name(&mut invocation.op.value);
            }
            EventKind::Complete(completion) => {
                completion.op.key.iter_mut().for_each(&mut name);
                name(&mut completion.op.value);
                name(&mut completion.result);
            }
            _ => {}
        }
    }
    history
}

fn rename(value: &mut Value, name: &mut dyn FnMut(&mut Value)) {
    match value {
        Value::Vector(items) => items.iter_mut().for_each(|item| rename(item, name)),
        Value::Set(items) => {
            items.iter_mut().for_each(|item| rename(item, name));
            items.sort();
        }
        Value::Map(entries) => {
            entries.iter_mut().for_each(|(key, value)| {
                rename(key, name);
                rename(value, name);
            });
            entries.sort();
        }
        Value::Tagged(_, inner) => rename(inner, name),
        leaf => name(leaf),
    }
}

#[cfg(test)]
mod tests {
    use duress_checkers::generate::{self, Request};
    use duress_core::seed::Seed;
    use duress_formats::{Options, read};

    use super::*;

    fn reduced(text: &str, name: &str) -> Vec<String> {
        let history = read(text.as_bytes(), &Options::default()).unwrap();
        let judge = duress_checkers::named(name).unwrap();
        let mut work = Reduction::new(judge, &history, Duration::from_secs(60));
        assert!(work.all());
        renamed(&work.history())
            .operations
            .iter()
            .map(|o| format!("{} {:?}", o.op, o.result.as_ref().map(ToString::to_string)))
            .collect()
    }

    fn line(process: u64, kind: &str, f: &str, value: &str) -> String {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    }

    #[test]
    fn no_step_makes_a_valid_history_invalid() {
        let others = [("queue", "total-queue"), ("counter", "counter-bounds"), ("register", "sequential")];
        for (model, judge) in generate::models().into_iter().map(|model| (model, model)).chain(others) {
            let (judge, time) = (duress_checkers::named(judge).unwrap(), Duration::from_secs(60));
            let mut valid = 0;
            for seed in 0..20 {
                let request = Request { operations: 10 + 2 * seed as u32, failed: 0.05, ..Request::default() };
                let history = generate::imported(model, Seed(seed), &request).unwrap().history;
                if judged(judge, &history, time) == Verdict::Valid {
                    let mut work = Reduction::new(judge, &history, time);
                    work.all();
                    assert_eq!(work.history().operations, history.operations, "{} seed {seed}", judge.name());
                    valid += 1;
                }
            }
            assert!(valid > 0, "{}", judge.name());
        }
    }

    #[test]
    fn what_is_left_is_the_contradiction_and_not_one_that_was_made() {
        let mut text = String::new();
        let mut does = |process, f: &str, asked: &str, told: &str| {
            text.push_str(&line(process, "invoke", f, asked));
            text.push_str(&line(process, "ok", f, told));
        };
        for value in 10..40 {
            does(0, "write", &value.to_string(), &value.to_string());
            does(1, "read", "nil", &value.to_string());
        }
        // Stale: 39 was there.
        does(1, "read", "nil", "20");
        does(1, "read", "nil", "39");
        let left = reduced(&text, "register");
        assert_eq!(left.len(), 3, "{left:?}");
        assert!(
            left[0].starts_with("write 1") && left[1].starts_with("write 2") && left[2].starts_with("read"),
            "{left:?}"
        );
        assert!(left[2].contains("\"1\""), "the older one was read: {left:?}");
    }
}
