//! Recognizes JSON documents that report an error, which some HTTP servers send with status 200.

use serde_json::Value as Json;

/// The errors in a document, each with its JSON pointer: at the top level, as in GraphQL and JSON-RPC, and in each
/// result of a batch, as in rqlite and CouchDB. Deeper fields are the user's data.
pub(crate) fn errors(document: &Json) -> impl Iterator<Item = (String, &Json)> {
    let (prefix, batch) = if document.is_array() { ("", document) } else { ("/results", &document["results"]) };
    let results = batch.as_array().into_iter().flatten().enumerate();
    let parts = [(None, document)].into_iter().chain(results.map(|(index, result)| (Some(index), result)));
    parts.flat_map(move |(index, part)| {
        let fields = part.as_object().into_iter().flatten();
        fields.filter(|(name, value)| is_error(name, value)).map(move |(name, value)| match index {
            Some(index) => (format!("{prefix}/{index}/{name}"), value),
            None => (format!("/{name}"), value),
        })
    })
}

/// The fields of an error object that hold its code, and those that describe it.
const CODES: &[&str] = &["code", "errno", "errcode", "errorcode", "status", "statuscode", "count"];
const MESSAGES: &[&str] = &["message", "msg", "errmsg", "errormessage", "reason", "description", "detail", "details"];

/// Compares without case and punctuation.
fn is_any(text: &str, words: &[&str]) -> bool {
    let letters = || text.chars().filter(|c| c.is_alphanumeric()).map(|c| c.to_ascii_lowercase());
    words.iter().any(|word| letters().eq(word.chars()))
}

fn is_error(name: &str, value: &Json) -> bool {
    ["error", "errors"].iter().any(|word| name.eq_ignore_ascii_case(word)) && !means_success(value)
}

/// Whether this is how an API that always sends the field says that nothing failed. A code of 0 does not outweigh a
/// message, because some servers give every error that code.
fn means_success(value: &Json) -> bool {
    const WORDS: &[&str] = &[
        "0",
        "200",
        "ok",
        "none",
        "nil",
        "null",
        "false",
        "success",
        "successful",
        "succeeded",
        "noerror",
        "noerrors",
    ];
    match value {
        Json::Null => true,
        Json::Bool(flag) => !flag,
        Json::Number(code) => code.as_f64().is_some_and(|code| code == 0.0 || code == 200.0),
        Json::String(text) => text.trim().is_empty() || is_any(text, WORDS),
        Json::Array(items) => items.iter().all(means_success),
        Json::Object(fields) => {
            let has_code = fields.iter().any(|(name, value)| is_any(name, CODES) && !value.is_null());
            fields.iter().all(|(name, value)| match is_any(name, CODES) || is_any(name, MESSAGES) {
                true => means_success(value),
                // Next to a code, other fields are annotations such as a request ID.
                false => has_code || value.is_null() || value == "" || value.as_array().is_some_and(Vec::is_empty),
            })
        }
    }
}

/// Whether a text, as the whole body of a response, would be taken for an error.
pub(crate) fn reads_as_error(text: &str) -> bool {
    serde_json::from_str(text).is_ok_and(|document| errors(&document).next().is_some())
}
