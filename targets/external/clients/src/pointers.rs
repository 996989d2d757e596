//! JSON pointers (RFC 6901) with which a scenario selects parts of a reply.

use duress_core::history::Value;
use duress_core::plugin::{OptionError, Opts, USER_NAME, is_user_name};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::values::structured;

/// Makes the error for an option of a template, from the option's name and a reason.
pub(crate) type Invalid<'a> = &'a dyn Fn(&str, String) -> OptionError;

fn checked(text: &str, name: &str, invalid: Invalid<'_>) -> Result<String, OptionError> {
    match text.starts_with('/') {
        true => Ok(text.into()),
        false => Err(invalid(name, format!("{text:?} is not a JSON pointer")).suggest("write it like `/node/value`")),
    }
}

/// The pointer in the option `name`, if it is set.
pub(crate) fn pointer(options: &Opts, name: &str, invalid: Invalid<'_>) -> Result<Option<String>, OptionError> {
    options.maybe_text(name).map(|text| checked(text, name, invalid)).transpose()
}

/// The value at `pointer`. Integers in strings are parsed, because many servers quote 64-bit numbers.
pub(crate) fn select(reply: &Json, pointer: &str) -> Option<Value> {
    Value::deserialize(reply.pointer(pointer)?).ok().as_ref().map(structured)
}

/// The extra fields of a reply that the history keeps, each with its name and pointer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Fields(Vec<(String, String)>);

impl Fields {
    /// Validates the option `fields`.
    pub(crate) fn parse(options: &Opts, invalid: Invalid<'_>) -> Result<Fields, OptionError> {
        let fields = options.pairs("fields").iter().map(|(name, text)| {
            let option = format!("fields.{name}");
            if !is_user_name(name) {
                return Err(invalid(&option, format!("a field's name must be {USER_NAME}")));
            }
            Ok((name.to_string(), checked(text, &option, invalid)?))
        });
        fields.collect::<Result<_, _>>().map(Fields)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A map of the fields. A field that the reply lacks is nil, so that a wrong pointer shows in the history.
    pub(crate) fn extract(&self, reply: &Json) -> Value {
        let field = |(name, pointer): &(String, String)| {
            (Value::Keyword(name.into()), select(reply, pointer).unwrap_or_default())
        };
        Value::map(self.0.iter().map(field).collect()).unwrap_or_default()
    }
}
