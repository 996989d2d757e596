//! The stored point from which a search continues. Like a corpus file, it is untrusted.

use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use serde::{Deserialize, Serialize};

use crate::Finding;
use crate::executor::{Example, Origin};
use crate::guided::{CaseFormat, Corpus, Feature, Moment, Recipe};
use crate::kept::KeptRun;
use crate::recipe::random::Random;

/// The position of a search, the cases of its findings and the best part of its corpus.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Cursor {
    /// The runs that count against the limit.
    pub(crate) runs: u64,
    /// The distance from the first seed to the lowest one that no attempt has reached.
    pub(crate) next_offset: u64,
    /// The offsets below `next_offset` whose runs were interrupted.
    pub(crate) skipped: Vec<u64>,
    /// Parallel to the findings.
    examples: Vec<StoredOrigin>,
    corpus: Vec<StoredCase>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
enum StoredOrigin {
    Seed(u64),
    Written(u64),
    /// A line of a corpus file.
    Derived(String),
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct StoredCase {
    /// A line of a corpus file.
    case: String,
    /// The case's rarest feature, with its time in microseconds and the number of events until then.
    feature: (u64, u64, u64),
}

impl Cursor {
    /// Records that the seed at `offset` has run, or was interrupted.
    pub(crate) fn advance(&mut self, offset: u64, has_run: bool) {
        self.next_offset = self.next_offset.max(offset + 1);
        self.skipped.retain(|skipped| *skipped != offset);
        self.skipped.extend((!has_run).then_some(offset));
    }

    /// The cursor without its examples and its corpus.
    pub(crate) fn position(&self) -> Cursor {
        Cursor { runs: self.runs, next_offset: self.next_offset, skipped: self.skipped.clone(), ..Cursor::default() }
    }

    /// Whether the position fits a search of `runs` runs.
    pub(crate) fn fits(&self, runs: u64) -> bool {
        self.runs <= runs && self.next_offset <= runs.saturating_add(self.skipped.len() as u64)
    }

    pub(crate) fn with(
        &self,
        examples: &[Example],
        corpus: &[(Arc<Recipe>, (Feature, Moment))],
        format: &CaseFormat<'_>,
    ) -> Cursor {
        let origin = |example: &Example| match &example.origin {
            Origin::Seed(seed) => StoredOrigin::Seed(*seed),
            Origin::Written(seed) => StoredOrigin::Written(*seed),
            Origin::Derived(recipe) => StoredOrigin::Derived(format.write_line(recipe)),
        };
        let case = |(recipe, (feature, moment)): &(Arc<Recipe>, (Feature, Moment))| StoredCase {
            case: format.write_line(recipe),
            feature: (feature.0, moment.at.as_micros() as u64, moment.events),
        };
        Cursor {
            examples: examples.iter().map(origin).collect(),
            corpus: corpus.iter().map(case).collect(),
            ..self.position()
        }
    }

    pub(crate) fn examples(&self, findings: &[Finding], format: &CaseFormat<'_>) -> Result<Vec<Example>, String> {
        if findings.len() != self.examples.len() {
            return Err("cursor.examples: expected one for each finding".into());
        }
        let example = |(finding, stored): (&Finding, &StoredOrigin)| {
            let origin = match stored {
                StoredOrigin::Seed(seed) => Origin::Seed(*seed),
                StoredOrigin::Written(seed) => Origin::Written(*seed),
                StoredOrigin::Derived(line) => Origin::Derived(read(line, "examples", format)?),
            };
            Ok(Example { anomaly: finding.anomaly(), origin, position: None, kept: KeptRun::Nothing })
        };
        findings.iter().zip(&self.examples).map(example).collect()
    }

    pub(crate) fn corpus(&self, format: &CaseFormat<'_>) -> Result<Corpus, String> {
        let mut corpus = Corpus::default();
        let mut random = Random::new(Seed(0));
        for StoredCase { case, feature: (bits, micros, events) } in &self.corpus {
            let recipe = read(case, "corpus", format)?;
            let at = Duration::from_micros(*micros);
            let moment = Moment { at: at.min(recipe.time), events: *events };
            corpus.add(&recipe, &[(Feature(*bits), moment)], &mut random);
        }
        Ok(corpus)
    }
}

fn read(line: &str, field: &str, format: &CaseFormat<'_>) -> Result<Arc<Recipe>, String> {
    let recipe = format.read_line(line).map_err(|problem| format!("cursor.{field}: {problem}"))?;
    recipe.ok_or_else(|| format!("cursor.{field}: a case is for other faults, hosts or timeouts"))
}
