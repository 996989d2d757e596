//! The format version of the JSON files of runs, hunts, suites and validations.

use serde::{Deserialize, Serialize};

/// The format that this version writes. A file without one has format 1.
const FORMAT: u64 = 2;

/// A JSON object with the additional field `format`.
#[derive(Debug, Deserialize, Serialize)]
pub struct Versioned<T> {
    #[serde(default)]
    format: u64,
    #[serde(flatten)]
    pub contents: T,
}

impl<T> Versioned<T> {
    pub fn new(contents: T) -> Versioned<T> {
        Versioned { format: FORMAT, contents }
    }
}

/// A file has a later format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unsupported format {0}; this version of Duress reads format {FORMAT}, so upgrade it")]
pub struct LaterFormat(serde_json::Value);

/// Refuses a file of a later format, whatever else it contains. Other defects are left to the file's reader.
pub fn require_known(json: &[u8]) -> Result<(), LaterFormat> {
    #[derive(Deserialize)]
    struct Header {
        format: serde_json::Value,
    }
    match serde_json::from_slice(json) {
        Ok(Header { format }) if !format.as_u64().is_some_and(|format| (1..=FORMAT).contains(&format)) => {
            Err(LaterFormat(format))
        }
        _ => Ok(()),
    }
}
