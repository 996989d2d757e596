//! The map and reduce functions of the two programs.

use std::collections::BTreeMap;

use duress_core::history::Value;
use duress_core::seed::Seed;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The maximum number of documents in a job.
const MAX_DOCUMENTS: usize = 1_024;

/// Words, each with a count or with the numbers of documents.
pub(crate) type Lines = Vec<(SmolStr, Vec<u32>)>;

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub enum Program {
    WordCount,
    InvertedIndex,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Job {
    pub(crate) program: Program,
    pub(crate) documents: Vec<SmolStr>,
}

impl Job {
    pub(crate) fn from_value(value: &Value) -> Option<Job> {
        let program = match value.get("program")?.as_text()?.as_str() {
            "word-count" => Program::WordCount,
            "inverted-index" => Program::InvertedIndex,
            _ => return None,
        };
        let documents = value.get("documents")?.as_sequence().filter(|all| all.len() <= MAX_DOCUMENTS)?;
        Some(Job { program, documents: documents.iter().map(|text| text.as_text().cloned()).collect::<Option<_>>()? })
    }
}

impl Program {
    pub(crate) fn map(self, document: u16, text: &str) -> Lines {
        let value = match self {
            Program::WordCount => 1,
            Program::InvertedIndex => document.into(),
        };
        text.split_whitespace().map(|word| (word.into(), vec![value])).collect()
    }

    pub(crate) fn reduce(self, pairs: Lines) -> Lines {
        let mut grouped: BTreeMap<SmolStr, Vec<u32>> = BTreeMap::new();
        pairs.into_iter().for_each(|(word, values)| grouped.entry(word).or_default().extend(values));
        for values in grouped.values_mut() {
            match self {
                Program::WordCount => *values = vec![values.iter().copied().fold(0, u32::saturating_add)],
                // The pairs arrive in the order of their documents.
                Program::InvertedIndex => values.dedup(),
            }
        }
        grouped.into_iter().collect()
    }
}

/// The reduce task that handles a word.
pub(crate) fn partition(word: &str, reducers: u16) -> u16 {
    (Seed(0).derive(word).0 % u64::from(reducers)) as u16
}

pub(crate) fn to_value(lines: Lines) -> Value {
    let line = |(word, numbers): (SmolStr, Vec<u32>)| {
        Value::Vector(
            [word.into()].into_iter().chain(numbers.into_iter().map(|number| Value::Int(number.into()))).collect(),
        )
    };
    Value::Vector(lines.into_iter().map(line).collect())
}
