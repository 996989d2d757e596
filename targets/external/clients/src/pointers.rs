//! JSON pointers (RFC 6901) with which a scenario selects parts of a reply. A segment `*` selects every element.

use std::borrow::Cow;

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

/// The parts of a pointer before and after its first wildcard.
pub(crate) fn split_at_wildcard(pointer: &str) -> Option<(&str, &str)> {
    let mut parts = pointer.match_indices("/*").map(|(at, _)| (&pointer[..at], &pointer[at + 2..]));
    parts.find(|(_, rest)| rest.is_empty() || rest.starts_with('/'))
}

/// The value at `pointer`. Wildcards give one flat array, or `None` if the rest of the pointer fails on any element.
pub(crate) fn find<'a>(reply: &'a Json, pointer: &str) -> Option<Cow<'a, Json>> {
    if let Some(found) = reply.pointer(pointer) {
        return Some(Cow::Borrowed(found));
    }
    let (parent, rest) = split_at_wildcard(pointer)?;
    let elements: Vec<&Json> = match reply.pointer(parent)? {
        Json::Array(items) => items.iter().collect(),
        Json::Object(fields) => fields.values().collect(),
        // Go encodes an empty list as null.
        Json::Null => Vec::new(),
        _ => return None,
    };
    let mut all = Vec::new();
    for element in elements {
        match find(element, rest)? {
            Cow::Owned(Json::Array(nested)) => all.extend(nested),
            found => all.push(found.into_owned()),
        }
    }
    Some(Cow::Owned(all.into()))
}

/// The value at `pointer`. Integers in strings are parsed, because many servers quote 64-bit numbers.
pub(crate) fn select(reply: &Json, pointer: &str) -> Option<Value> {
    Value::deserialize(&*find(reply, pointer)?).ok().as_ref().map(structured)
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_wildcard_selects_from_every_element_or_from_none() {
        let reply = json!({"a": [{"id": 1, "b": [2, 3]}, {"id": 4, "b": [], "c": 5}], "map": {"x": 6}, "none": null,
            "literal": {"*": 7, "*x": 8}});
        for (pointer, expected) in [
            ("/a/*/id", Some(json!([1, 4]))),
            ("/a/*/b", Some(json!([[2, 3], []]))),
            ("/a/*/b/*", Some(json!([2, 3]))),
            ("/a/*/c", None),
            ("/map/*", Some(json!([6]))),
            ("/none/*/id", Some(json!([]))),
            ("/missing/*/id", None),
            ("/literal/*", Some(json!(7))),
            ("/a/*x", None),
        ] {
            assert_eq!(find(&reply, pointer).map(Cow::into_owned), expected, "{pointer}");
        }
    }
}
