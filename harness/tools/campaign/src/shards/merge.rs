//! Combines the results of shards, and decides how far they cover the whole command.

use std::collections::BTreeMap;
use std::path::PathBuf;

use duress_checker_api::{Class, Tally, Verdict, combine};
use duress_engine::Failure;

use crate::shards::Inputs;
use crate::shards::file::read;
use crate::shards::result::{Payload, ShardResult};
use crate::shards::shard::{Shard, ranges};

/// The combined results of all shards of a command, or those of one shard.
#[derive(Debug)]
pub struct Merged {
    /// The name of the scenario or suite.
    pub name: String,
    /// The inputs of the command.
    pub inputs: Inputs,
    /// The number of shards of the command.
    pub count: u32,
    /// The shard, if these results are meant to cover only one.
    pub only: Option<Shard>,
    /// The indexes of the shards without a file, in ascending order.
    pub missing: Vec<u32>,
    /// The indexes of the shards that have work left, in ascending order.
    pub unfinished: Vec<u32>,
    /// The results, including those of unfinished shards.
    pub result: Payload,
}

impl From<ShardResult> for Merged {
    fn from(ShardResult { name, shard, inputs, finished, result, .. }: ShardResult) -> Merged {
        let unfinished = Vec::from_iter((!finished).then_some(shard.index()));
        Merged { name, inputs, count: shard.count(), only: Some(shard), missing: Vec::new(), unfinished, result }
    }
}

/// Merges result files. Refuses a damaged file, a shard that occurs twice, and shards of different commands.
pub fn merge(files: &[PathBuf]) -> Result<Merged, Failure> {
    let (first, others) = files.split_first().ok_or_else(|| Failure::Usage("there is no result file".into()))?;
    let state = read(first)?;
    let mut seen = BTreeMap::from([(state.shard.index(), first)]);
    let mut used = state.files.clone();
    let mut merged = Merged { only: None, ..Merged::from(state) };
    for file in others {
        let ShardResult { shard, inputs, files, finished, result, .. } = read(file)?;
        let invalid = |problem: String| Failure::Usage(format!("{}: {problem}", file.display()));
        let other_count = (shard.count() != merged.count)
            .then(|| format!("the number of shards is {} instead of {}", shard.count(), merged.count));
        let difference = other_count.or_else(|| inputs.difference(&merged.inputs));
        if let Some(difference) = difference.or_else(|| used.merge(files).err().map(|differ| differ.to_string())) {
            return Err(invalid(format!("not a shard of the same command as {}: {difference}", first.display())));
        }
        if let Some(earlier) = seen.insert(shard.index(), file) {
            return Err(invalid(format!("shard {shard} is also in {}; keep only one of the files", earlier.display())));
        }
        merged.result.add(result).map_err(invalid)?;
        merged.unfinished.extend((!finished).then_some(shard.index()));
    }
    merged.unfinished.sort_unstable();
    merged.missing = (1..=merged.count).filter(|index| !seen.contains_key(index)).collect();
    Ok(merged)
}

impl Merged {
    /// The reason why the results do not cover all of the work.
    pub fn gap(&self) -> Option<String> {
        let list = |indexes: &[u32], state: &str| match indexes {
            [] => None,
            [index] => Some(format!("shard {index} of {} is {state}", self.count)),
            _ => Some(format!("shards {} of {} are {state}", ranges(indexes), self.count)),
        };
        let shards = [list(&self.missing, "missing"), list(&self.unfinished, "unfinished")];
        if shards.iter().any(Option::is_some) {
            return Some(shards.into_iter().flatten().collect::<Vec<_>>().join("; "));
        }
        let (present, total, noun) = match &self.result {
            Payload::Hunt(_) => return None,
            Payload::Suite(suite) => (suite.entries.len(), suite.total, "entries"),
            Payload::Matrix(matrix) => (matrix.cells.len(), matrix.total(), "combinations"),
        };
        (self.only.is_none() && present < total).then(|| format!("only {present} of {total} {noun} have a result"))
    }

    /// The verdict and its cause. A violation counts whatever is missing, but a gap rules out `valid`.
    pub fn verdict(&self) -> (Verdict, Option<Class>) {
        let mut claims = match &self.result {
            Payload::Hunt(hunt) => hunt.claims().collect(),
            Payload::Suite(suite) => suite.claims(),
            Payload::Matrix(matrix) => matrix.claims(),
        };
        match (self.gap(), self.only) {
            (Some(_), _) => claims.push(Tally::of(Verdict::Unknown, Some(Class::Inconclusive))),
            // There may be more shards than entries or combinations. The merge of all shards needs every one of those.
            (None, Some(_)) if claims.is_empty() => return (Verdict::Valid, None),
            (None, _) => {}
        }
        let conclusion = combine(claims);
        (conclusion.verdict, conclusion.class)
    }

    /// The totals in one line.
    pub fn summary(&self) -> String {
        match &self.result {
            Payload::Hunt(hunt) => hunt.statistics(),
            Payload::Suite(suite) => duress_suite::summarize(&suite.results()),
            Payload::Matrix(matrix) => matrix.summary(),
        }
    }

    /// The verdict in one line, with the reason if it is unknown or rests on partial results.
    pub fn headline(&self) -> String {
        let verdict = self.verdict().0;
        let doubt = match &self.result {
            Payload::Hunt(hunt) if verdict == Verdict::Unknown => hunt.doubt(),
            _ => None,
        };
        let scope = self.only.map(|shard| format!(" in shard {shard}")).unwrap_or_default();
        let reason = self.gap().or(doubt).map(|reason| format!(": {reason}")).unwrap_or_default();
        match (&self.result, verdict) {
            // "VALID" under a table with unsafe combinations would mislead.
            (Payload::Matrix(_), Verdict::Valid) => format!("Every combination{scope} has a result"),
            (Payload::Matrix(_), Verdict::Invalid) => "No combination is safe".into(),
            (Payload::Hunt(hunt), Verdict::Valid) => format!("VALID{scope}{reason}{}", hunt.verdict_suffix()),
            _ => format!("{}{scope}{reason}", verdict.to_string().to_uppercase()),
        }
    }
}
