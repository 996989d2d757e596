//! The `jobs` workload submits word counts and inverted indexes over random documents, and reads their outputs.
//!
//! An output is a list of lines `[word number…]` in any order, with the word's count or its documents.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::{Op, Value};
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, Draw, Progress, keyed_op, rate};
use crate::findings::{Findings, Unreadable, succeeded};

const WORDS: [&str; 12] = ["ash", "bay", "box", "cedar", "elm", "fig", "fir", "larch", "lime", "oak", "pine", "yew"];
const WORDS_PER_DOCUMENT: u64 = 12;

pub(crate) static WORKLOAD: Definition = Definition {
    name: "jobs",
    description: "submits word counts and inverted indexes; outputs must equal those of a sequential execution",
    options: &[
        Opt::concurrency(),
        rate(20.0),
        Opt::ops(),
        Opt::integer("documents", 1..=1_024, 4, "Documents per job."),
    ],
    functions: &["submit", "output"],
    next,
    finale: |progress| progress.on_each_key("output", progress.written.iter().cloned()),
    property: "job-output",
    check,
    limit: None,
    model: |_| None,
};

fn next(progress: &Progress, draw: Draw) -> Op {
    if let Some(job) = progress.key_to_read(draw) {
        return keyed_op("output", job, Value::Nil);
    }
    let document = |number: u64| {
        let words =
            (0..WORDS_PER_DOCUMENT).filter_map(|word| draw.decide(3 + number * WORDS_PER_DOCUMENT + word).pick(&WORDS));
        words.copied().collect::<Vec<_>>().join(" ").as_str().into()
    };
    let documents = Value::Vector((0..progress.options.integer("documents")).map(document).collect());
    let program = if draw.decide(2).chance(0.5) { "word-count" } else { "inverted-index" };
    keyed_op("submit", draw.unique, Value::record([("documents", documents), ("program", program.into())]))
}

/// The sorted lines that a job must produce.
fn expected_output(job: &Value) -> Option<Vec<Value>> {
    let mut occurrences: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for (number, document) in (0..).zip(job.get("documents")?.as_sequence()?) {
        document.as_text()?.split_whitespace().for_each(|word| occurrences.entry(word).or_default().push(number));
    }
    let is_count = job.get("program")?.as_text()? == "word-count";
    let line = |(word, documents): (&str, Vec<i64>)| {
        let numbers: BTreeSet<i64> =
            if is_count { [documents.len() as i64].into() } else { documents.into_iter().collect() };
        Value::Vector([word.into()].into_iter().chain(numbers.into_iter().map(Value::Int)).collect())
    };
    Some(occurrences.into_iter().map(line).collect())
}

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let mut jobs = BTreeMap::new();
    for job in succeeded(run, "submit") {
        jobs.insert(job.key()?, (job, job.require(expected_output(&job.operation.op.value))?));
    }
    let mut findings = Findings::default();
    let mut read_back = BTreeSet::new();
    let mut reported = BTreeSet::new();
    for read in succeeded(run, "output") {
        let id = read.key()?;
        let Some((job, expected)) = jobs.get(&id).filter(|(job, _)| run.precedes(job.index, read.index)) else {
            continue;
        };
        read_back.extend(read.is_final.then_some(id));
        let lines = read.require(read.result().as_sequence())?;
        let copies = |among: &[Value], line: &Value| among.iter().filter(|other| *other == line).count();
        let wrong = expected.iter().chain(lines).find(|line| copies(lines, line) != copies(expected, line));
        if let Some(line) = wrong.filter(|_| reported.insert(id)) {
            let found = count(copies(lines, line), "time");
            let wanted = copies(expected, line);
            findings.violation(
                AnomalyKind::named("wrong_result"),
                format!("The output of job {id} has the line {line} {found} instead of {wanted}."),
                &[*job, read],
            );
        }
    }
    findings.cover("outputs read back", read_back.len(), jobs.len());
    findings.conclude(format!("Every output is correct; {} checked.", count(jobs.len(), "job")))
}
