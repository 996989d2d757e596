//! Message envelopes, and JSON parsing that keeps integers of any size exact.

use std::collections::BTreeMap;
use std::fmt;

use duress_core::history::syntax::{from_exact_json, unescape_wide_integers};
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value as Json, json};
use smol_str::SmolStr;

/// Builds a map by insertion. `collect` would compile a sort for each type of iterator.
pub(crate) fn object(entries: impl Iterator<Item = (String, Json)>) -> Map<String, Json> {
    let mut map = Map::new();
    map.extend(entries);
    map
}

/// The addressing of a message. Relays forward the line itself, so that its body arrives byte for byte.
#[derive(Debug, Deserialize)]
pub(crate) struct Envelope {
    pub(crate) src: SmolStr,
    pub(crate) dest: SmolStr,
    #[serde(rename = "body")]
    _body: AnyObject,
    /// All other top-level fields. Maelstrom allows only `id`.
    #[serde(flatten)]
    pub(crate) other: BTreeMap<String, IgnoredAny>,
}

/// A value that is only checked to be an object.
#[derive(Debug)]
struct AnyObject;

impl<'de> Deserialize<'de> for AnyObject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<AnyObject, D::Error> {
        deserializer.deserialize_map(AnyObject)
    }
}

impl<'de> Visitor<'de> for AnyObject {
    type Value = AnyObject;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<AnyObject, A::Error> {
        IgnoredAny.visit_map(map).map(|_| AnyObject)
    }
}

impl Envelope {
    pub(crate) fn parse(line: &str) -> serde_json::Result<Envelope> {
        serde_json::from_str(line)
    }

    /// Messages from or to a client have no latency and are not counted as server messages.
    pub(crate) fn involves_client(&self) -> bool {
        is_client(&self.src) || is_client(&self.dest)
    }
}

/// Whether `name` is a client's: `c0`, `c1`, and so on.
pub(crate) fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(is_digits)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// A message with a parsed body. Integers beyond 64 bits are held as `{"#edn": "DIGITS"}`, which is also how
/// [`duress_core::history::Value`] reads them.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Message {
    pub(crate) src: String,
    pub(crate) dest: String,
    pub(crate) body: Json,
}

impl Message {
    pub(crate) fn parse(line: &str) -> serde_json::Result<Message> {
        from_exact_json(line)
    }

    /// The reply to this message.
    pub(crate) fn reply(&self, mut body: Json) -> Message {
        body["in_reply_to"] = self.body["msg_id"].clone();
        Message { src: self.dest.clone(), dest: self.src.clone(), body }
    }

    /// The message as a line of JSON, including the newline.
    pub(crate) fn line(&self) -> String {
        let src = json!(self.src);
        let dest = json!(self.dest);
        let body = &self.body;
        unescape_wide_integers(format!("{{\"src\":{src},\"dest\":{dest},\"body\":{body}}}\n"))
    }
}

/// Whether `value` is an integer of any size, as [`Message::parse`] represents it.
pub(crate) fn is_integer(value: &Json) -> bool {
    value.is_i64() || value.is_u64() || value["#edn"].is_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_survive_parsing_exactly() {
        for body in [
            "[340282366920938463463374607431768211455,340282366920938463463374607431768211454]",
            "[-9223372036854775809,-9223372036854775808,18446744073709551615,18446744073709551616]",
            r#"["99999999999999999999999","\"99999999999999999999999\\",99999999999999999999999,"é"]"#,
            r##"[1.5,{"#edn":"text"}]"##,
        ] {
            let line = format!("{{\"src\":\"n0\",\"dest\":\"n1\",\"body\":{{\"value\":{body}}}}}\n");
            assert_eq!(Message::parse(&line).unwrap().line(), line);
        }
    }

    #[test]
    fn an_envelope_needs_src_dest_and_an_object_body() {
        assert!(Envelope::parse(r#"{"src":"n0","dest":"c1","body":{},"id":3}"#).unwrap().involves_client());
        for line in [
            "",
            "listening",
            r#"["n0","c1",{}]"#,
            r#"{"src":"n0","body":{}}"#,
            r#"{"src":null,"dest":"c1","body":{}}"#,
            r#"{"src":"n0","dest":"c1","body":"text"}"#,
            r#"{"src":"n0","dest":"c1","body":{}}{"src":"n0","dest":"c1","body":{}}"#,
        ] {
            assert!(Envelope::parse(line).is_err(), "{line}");
        }
    }
}
