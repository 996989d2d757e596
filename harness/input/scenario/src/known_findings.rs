//! The `known_findings` key: violations that hunts and suites report without failing.

use serde_yaml::Value;

use crate::error::Problem;
use crate::fields::Field;
use crate::yaml::{list, map, optional};

/// The longest list of known findings.
const MAX_ENTRIES: usize = 100;

/// A bug that is still open.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KnownFinding {
    /// The violated property, such as a checker's name.
    pub property: String,
    /// The kind of failure. `None` stands for every violation of the property.
    pub signature: Option<String>,
    /// Why the finding is tolerated, such as a link to its bug report.
    pub reason: String,
}

impl KnownFinding {
    /// An entry, or the key whose value is blank.
    pub fn new(property: &str, signature: Option<&str>, reason: &str) -> Result<KnownFinding, &'static str> {
        let fields = [("property", Some(property)), ("signature", signature), ("reason", Some(reason))];
        if let Some((key, _)) = fields.iter().find(|(_, text)| text.is_some_and(|text| text.trim().is_empty())) {
            return Err(key);
        }
        Ok(KnownFinding { property: property.into(), signature: signature.map(Into::into), reason: reason.into() })
    }

    pub(crate) fn read_all(field: &Field<'_>) -> Result<Vec<KnownFinding>, Problem> {
        field.list("a list of findings", MAX_ENTRIES)?.iter().map(KnownFinding::read).collect()
    }

    fn read(field: &Field<'_>) -> Result<KnownFinding, Problem> {
        let mut fields = field.fields("a map with `property`, `signature` and `reason`")?;
        let given = ["property", "signature", "reason"].map(|key| fields.get(key).and_then(Field::non_null));
        fields.finish(&field.path)?;
        let [property, signature, reason] = given.map(|field| field.map(|field| field.text("text")).transpose());
        KnownFinding::new(property?.unwrap_or_default(), signature?, reason?.unwrap_or_default()).map_err(|key| {
            let problem = field.problem(format!("{} needs a `{key}` that is not empty", field.path));
            problem.suggest("copy PROPERTY and SIGNATURE from the line `FOUND PROPERTY (SIGNATURE)`, and give a reason")
        })
    }

    /// The value of the key; null if the list is empty.
    pub(crate) fn write_all(all: &[KnownFinding]) -> Value {
        let write = |KnownFinding { property, signature, reason }: KnownFinding| {
            map([("property", property.into()), ("signature", optional(signature)), ("reason", reason.into())])
        };
        optional((!all.is_empty()).then(|| list(all.iter().cloned().map(write))))
    }
}
