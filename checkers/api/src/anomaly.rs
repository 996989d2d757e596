//! The anomalies that checkers count and describe.

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// A kind of anomaly. Kinds are ordered with the most severe first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
#[non_exhaustive]
pub enum AnomalyKind {
    /// A value was read that nothing wrote.
    Unexpected,
    /// An acknowledged update has vanished.
    Lost,
    /// An update took effect more than once.
    Duplicated,
    /// A read missed an acknowledged update.
    Stale,
    /// Any other kind, in lower case and with underscores: `g_single`.
    Named(SmolStr),
}

impl AnomalyKind {
    /// A [named](Self::Named) kind.
    pub const fn named(name: &'static str) -> AnomalyKind {
        AnomalyKind::Named(SmolStr::new_static(name))
    }

    /// No order of an object's updates explains its final state, as when one was lost or repeated.
    #[doc(hidden)]
    pub const WRONG_STATE: AnomalyKind = AnomalyKind::named("wrong_state");

    /// The [signature](crate::evidence::Violation::signature) of a violation of this kind.
    pub fn signature(&self) -> String {
        match self {
            AnomalyKind::Unexpected => "unexpected".into(),
            AnomalyKind::Lost => "lost".into(),
            AnomalyKind::Duplicated => "duplicated".into(),
            AnomalyKind::Stale => "stale".into(),
            AnomalyKind::Named(name) => name.replace('_', "-"),
        }
    }
}

impl From<AnomalyKind> for String {
    fn from(kind: AnomalyKind) -> String {
        kind.signature()
    }
}

impl From<String> for AnomalyKind {
    /// The kind with this [signature](AnomalyKind::signature).
    fn from(signature: String) -> AnomalyKind {
        let common = [AnomalyKind::Unexpected, AnomalyKind::Lost, AnomalyKind::Duplicated, AnomalyKind::Stale];
        let found = common.into_iter().find(|kind| kind.signature() == signature);
        found.unwrap_or_else(|| AnomalyKind::Named(signature.replace('-', "_").into()))
    }
}

/// One kind of anomaly in a history, with its smallest instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct AnomalyRecord {
    /// The checker that found it.
    pub checker: String,
    /// Its name, such as `G-single-realtime`.
    #[serde(rename = "type")]
    pub name: String,
    /// How often it was found. For cycles: the number of strongly connected components.
    pub count: u64,
    /// The weakest level that it violates.
    pub violates: String,
    /// Whether it makes the history invalid.
    pub prohibited: bool,
    /// The edges of its cycle: `ww`, `wr`, `rw`, `process`, `realtime` or `forced`. Empty if it is no cycle.
    pub cycle: Vec<String>,
    /// The lines on which its transactions were invoked, ascending.
    pub lines: Vec<u64>,
    /// Its transactions and the steps of the proof, as on the terminal.
    pub explanation: Vec<String>,
}
