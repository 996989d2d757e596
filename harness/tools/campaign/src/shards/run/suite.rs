//! A shard of a suite, with a checkpoint after each entry.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use duress_checker_api::{Class, Verdict};
use duress_engine::{Engine, Failure};
use duress_suite::{EntryResult, Options, Partition, Progress, Recorded, Suite};

use crate::shards::file::ShardFile;
use crate::shards::result::{Payload, ShardResult};
use crate::shards::suite::{SuiteEntry, SuiteResult};

/// Runs the shard's entries. The shard stays unfinished after a signal or an infrastructure failure.
pub fn suite(
    engine: &Engine,
    file: &ShardFile,
    suite: Suite,
    mut options: Options,
    progress: &(dyn Fn(Progress<'_>) + Sync),
) -> Result<(duress_suite::SuiteResult, ShardResult), Failure> {
    options.partition = Some(Partition::new(file.shard().index(), file.shard().count()));
    // Each entry has a fingerprint, so the results of unchanged entries survive an edit of the suite.
    if options.resume
        && let Some(Payload::Suite(earlier)) = file.stored()?.map(|state| state.result)
    {
        let known = |mut entry: SuiteEntry| {
            entry.result.repro = entry.repro;
            entry.result.files = entry.files;
            (entry.result, entry.fingerprint)
        };
        options.known = earlier.entries.into_values().map(known).collect();
    }
    let names: Vec<String> = suite.names().map(String::from).collect();
    let positions: BTreeMap<&str, usize> = names.iter().map(String::as_str).zip(0..).collect();
    let result = Mutex::new(SuiteResult { total: names.len(), entries: BTreeMap::new() });
    let outcome = duress_suite::run(engine, suite, &options, &|event| {
        let Progress::Checkpoint(recorded) = event else { return progress(event) };
        let mut result = result.lock().unwrap_or_else(PoisonError::into_inner);
        result.entries.extend(recorded.into_iter().map(|one| (positions[one.result.name.as_str()], stored(one))));
        if let Err(failure) = file.save(Payload::Suite(result.clone()), false) {
            engine.warn(&format!("warning: {failure}"));
        }
    })?;
    let is_broken =
        |entry: &EntryResult| (entry.verdict, entry.class) == (Verdict::Unknown, Some(Class::Infrastructure));
    let finished = !outcome.interrupted && !outcome.entries.iter().any(is_broken);
    let state = file.save(Payload::Suite(result.into_inner().unwrap_or_else(PoisonError::into_inner)), finished)?;
    Ok((outcome, state))
}

fn stored(Recorded { mut result, fingerprint, ci_report }: Recorded) -> SuiteEntry {
    let check = ci_report.checks.into_iter().next().map(|check| check.name).unwrap_or_default();
    let files = std::mem::take(&mut result.files);
    SuiteEntry {
        repro: result.repro.take(),
        result,
        fingerprint,
        files,
        check,
        file: ci_report.file,
        line: ci_report.line,
    }
}
