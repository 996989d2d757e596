//! Findings in checkpoints and in the result files of shards.
//!
//! Those travel between machines, so they have the contents of a finding's files in place of its paths and its command.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Finding;
use crate::Repro;

#[derive(Deserialize, Serialize)]
struct Stored {
    #[serde(flatten)]
    finding: Finding,
    repro_text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    history_text: Option<String>,
}

fn without_paths(finding: Finding) -> Finding {
    Finding { path: None, history_path: None, first_run: None, run: None, replay: String::new(), ..finding }
}

/// For `#[serde(with)]`.
pub fn serialize<S: Serializer>(findings: &[Finding], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(findings.iter().map(|finding| Stored {
        repro_text: finding.repro.to_string(),
        history_text: finding.history_text.clone(),
        finding: without_paths(finding.clone()),
    }))
}

/// For `#[serde(with)]`.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
    let restore = |Stored { finding, repro_text, history_text }| Finding {
        repro: Repro::from_text(repro_text),
        history_text,
        ..without_paths(finding)
    };
    Ok(Vec::<Stored>::deserialize(deserializer)?.into_iter().map(restore).collect())
}
