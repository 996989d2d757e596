//! Converts between JSON and BSON (<https://bsonspec.org/spec.html>).

use std::fmt;

use duress_core::history::syntax::from_exact_json;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Value as Json, json};

use crate::net::Budget;
use crate::values::integer;

const DOUBLE: u8 = 0x01;
const STRING: u8 = 0x02;
const DOCUMENT: u8 = 0x03;
const ARRAY: u8 = 0x04;
const BINARY: u8 = 0x05;
const OBJECT_ID: u8 = 0x07;
const BOOLEAN: u8 = 0x08;
const DATE: u8 = 0x09;
const NULL: u8 = 0x0a;
const INT32: u8 = 0x10;
const TIMESTAMP: u8 = 0x11;
const INT64: u8 = 0x12;
const DECIMAL: u8 = 0x13;
/// Not a BSON type: an integer that no type holds exactly, or a document with one.
const TOO_WIDE: u8 = 0;

/// The exponent bias of IEEE 754's decimal128, and the bits and decimal digits of its coefficient.
const DECIMAL_BIAS: i32 = 6176;
const COEFFICIENT_BITS: u32 = 113;
const COEFFICIENT_DIGITS: u32 = 34;

/// The maximum nesting of documents in a reply.
const MAX_DEPTH: u8 = 100;

/// Encodes a JSON object. Keys keep their order, because the first one names the command.
pub(super) fn encode(json: &str) -> Result<Vec<u8>, String> {
    match from_exact_json(json).map_err(|e| e.to_string())? {
        Element(DOCUMENT, bytes) => Ok(bytes),
        Element(TOO_WIDE, _) => Err(format!("BSON has no exact type for integers of over {COEFFICIENT_DIGITS} digits")),
        _ => Err("expected a JSON object".into()),
    }
}

/// A type and an encoded value.
struct Element(u8, Vec<u8>);

impl Element {
    fn document(kind: u8, entries: Vec<(String, Element)>) -> Element {
        let kind = if entries.iter().any(|(_, element)| element.0 == TOO_WIDE) { TOO_WIDE } else { kind };
        let mut bytes = vec![0; 4];
        for (name, Element(kind, value)) in entries {
            for part in [&[kind], name.as_bytes(), &[0], &value] {
                bytes.extend_from_slice(part);
            }
        }
        bytes.push(0);
        let length = bytes.len() as u32;
        bytes[..4].copy_from_slice(&length.to_le_bytes());
        Element(kind, bytes)
    }

    /// An integer that is too wide for the integer types.
    fn decimal(digits: &str) -> Element {
        let number =
            digits.parse::<i128>().ok().filter(|number| number.unsigned_abs() < 10u128.pow(COEFFICIENT_DIGITS));
        let Some(number) = number else { return Element(TOO_WIDE, Vec::new()) };
        let bits = u128::from(number < 0) << 127 | (DECIMAL_BIAS as u128) << COEFFICIENT_BITS | number.unsigned_abs();
        Element(DECIMAL, bits.to_le_bytes().into())
    }
}

impl<'de> Deserialize<'de> for Element {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Element, D::Error> {
        deserializer.deserialize_any(Encoder)
    }
}

struct Encoder;

impl<'de> Visitor<'de> for Encoder {
    type Value = Element;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Element, E> {
        Ok(Element(NULL, Vec::new()))
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Element, E> {
        Ok(Element(BOOLEAN, vec![flag.into()]))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Element, E> {
        Ok(match i32::try_from(number) {
            Ok(small) => Element(INT32, small.to_le_bytes().into()),
            Err(_) => Element(INT64, number.to_le_bytes().into()),
        })
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Element, E> {
        i64::try_from(number).map_or_else(|_| Ok(Element::decimal(&number.to_string())), |small| self.visit_i64(small))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Element, E> {
        Ok(Element(DOUBLE, number.to_le_bytes().into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Element, E> {
        Ok(Element(STRING, [&(text.len() as u32 + 1).to_le_bytes(), text.as_bytes(), &[0]].concat()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Element, A::Error> {
        let mut entries = Vec::new();
        while let Some(item) = items.next_element()? {
            entries.push((entries.len().to_string(), item));
        }
        Ok(Element::document(ARRAY, entries))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Element, A::Error> {
        let mut entries = Vec::new();
        while let Some(name) = map.next_key::<String>()? {
            let value: Element = map.next_value()?;
            let text = value.1.get(4..).and_then(|text| str::from_utf8(text.strip_suffix(&[0])?).ok());
            let digits = text.filter(|text| name == "#edn" && value.0 == STRING && integer(text).is_some());
            if let Some(digits) = digits {
                return Ok(Element::decimal(digits));
            }
            if name.contains('\0') {
                return Err(A::Error::custom("a key contains a null character"));
            }
            entries.push((name, value));
        }
        Ok(Element::document(DOCUMENT, entries))
    }
}

/// Decodes a document. Dates and timestamps become integers, and IDs and binary data hexadecimal text. Returns `None`
/// for malformed input and for other types that JSON lacks.
pub(super) fn decode(bytes: &[u8]) -> Option<Json> {
    Decoder(bytes).value(DOCUMENT, MAX_DEPTH, &mut Budget::new())
}

/// The unread input.
struct Decoder<'a>(&'a [u8]);

impl<'a> Decoder<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn length(&mut self) -> Option<usize> {
        i32::from_le_bytes(self.fixed()?).try_into().ok()
    }

    /// Text whose length includes a terminating zero.
    fn text(&mut self, length: usize) -> Option<String> {
        Some(String::from_utf8_lossy(self.take(length)?.strip_suffix(&[0])?).into_owned())
    }

    fn entries(&mut self, depth: u8, budget: &mut Budget) -> Option<Vec<(String, Json)>> {
        let length = self.length()?.checked_sub(4)?;
        let mut body = Decoder(self.take(length)?.strip_suffix(&[0])?);
        let mut entries = Vec::new();
        while let Some([kind]) = body.fixed() {
            let name = body.text(body.0.iter().position(|byte| *byte == 0)? + 1)?;
            budget.charge(0).ok()?;
            entries.push((name, body.value(kind, depth.checked_sub(1)?, budget)?));
        }
        Some(entries)
    }

    fn value(&mut self, kind: u8, depth: u8, budget: &mut Budget) -> Option<Json> {
        let hex = |bytes: &[u8]| Json::String(bytes.iter().map(|byte| format!("{byte:02x}")).collect());
        Some(match kind {
            // The server treats 1.0 and 1 as equal, and returns either.
            DOUBLE => match f64::from_le_bytes(self.fixed()?) {
                whole if whole as i64 as f64 == whole && whole < i64::MAX as f64 => json!(whole as i64),
                other if other.is_finite() => json!(other),
                other => other.to_string().into(),
            },
            STRING => self.length().and_then(|length| self.text(length))?.into(),
            DOCUMENT => Json::Object(self.entries(depth, budget)?.into_iter().collect()),
            ARRAY => self.entries(depth, budget)?.into_iter().map(|(_, item)| item).collect(),
            // A subtype precedes the data.
            BINARY => hex(&self.length().and_then(|length| self.take(length + 1))?[1..]),
            OBJECT_ID => hex(self.take(12)?),
            BOOLEAN => (self.fixed::<1>()? != [0]).into(),
            NULL => Json::Null,
            INT32 => i32::from_le_bytes(self.fixed()?).into(),
            DATE | INT64 => i64::from_le_bytes(self.fixed()?).into(),
            TIMESTAMP => u64::from_le_bytes(self.fixed()?).into(),
            DECIMAL => decimal(u128::from_le_bytes(self.fixed()?))?,
            _ => return None,
        })
    }
}

/// A finite decimal128, without rounding. A number that is not an integer becomes an EDN decimal.
fn decimal(bits: u128) -> Option<Json> {
    let mut coefficient = bits % (1 << COEFFICIENT_BITS);
    let biased = (bits >> COEFFICIENT_BITS) as i32 % (1 << 14);
    // Infinities, NaNs and non-canonical encodings begin with two set bits.
    let mut exponent = (biased >> 12 != 0b11).then_some(biased - DECIMAL_BIAS)?;
    while exponent < 0 && coefficient.is_multiple_of(10) {
        (coefficient, exponent) = (coefficient / 10, exponent + 1);
    }
    let sign = if bits >> 127 == 1 && coefficient > 0 { "-" } else { "" };
    match usize::try_from(exponent) {
        Ok(_) if coefficient == 0 => Some(json!(0)),
        Ok(zeros) => serde_json::to_value(integer(&format!("{sign}{coefficient}{}", "0".repeat(zeros)))?).ok(),
        Err(_) => Some(json!({"#edn": format!("{sign}{coefficient}e{exponent}M")})),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_order() {
        assert_eq!(encode(r#"{"z": true, "a": null}"#).unwrap(), b"\x0c\0\0\0\x08z\0\x01\x0aa\0\0");
    }

    #[test]
    fn wide_integers_are_decimals() {
        let text = r#"{"a": [9223372036854775808, -1267650600228229401496703205377]}"#;
        assert_eq!(decode(&encode(text).unwrap()), Some(from_exact_json(text).unwrap()));
        assert!(encode(&format!(r#"{{"a": {}}}"#, "9".repeat(35))).is_err());
        // 1, 0.1 and NaN, encoded as IEEE 754 specifies.
        assert_eq!(decimal(0x3040 << 112 | 1), Some(json!(1)));
        assert_eq!(decimal(0x303e << 112 | 1), Some(json!({"#edn": "1e-1M"})));
        assert_eq!(decimal(0x7c00 << 112), None);
    }

    #[test]
    fn documents_round_trip_and_damaged_ones_do_not_panic() {
        let document = json!({"a": [1, -5_000_000_000i64, 0.5, "ü\0"], "b": {"c": null, "d": false}});
        let bytes = encode(&document.to_string()).unwrap();
        assert_eq!(decode(&bytes), Some(document));
        for at in 0..bytes.len() {
            assert_eq!(decode(&bytes[..at]), None);
            for byte in [0, BINARY, 0x7f, 0xff] {
                decode(&[&bytes[..at], &[byte], &bytes[at + 1..]].concat());
            }
        }
    }
}
