//! Keeps integers beyond 64 bits exact in JSON, where serde_json would round them to floats.
//!
//! Such an integer is rewritten as `{"#edn": "DIGITS"}`, which [`Value`](super::Value) reads as that integer.

use std::borrow::Cow;

use serde::de::DeserializeOwned;

/// Every integer with fewer digits fits in 64 bits.
const WIDE_DIGITS: usize = 19;
const OPEN: &str = r##"{"#edn":""##;
const CLOSE: &str = r#""}"#;

/// Like [`serde_json::from_str`], with exact integers in every [`Value`](super::Value) and [`serde_json::Value`].
///
/// # Errors
/// If the text is not JSON of this type.
pub fn from_exact_json<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    match escape_wide_integers(json) {
        Cow::Borrowed(_) => serde_json::from_str(json),
        // The original text locates an error correctly, and suits a field that is a float.
        Cow::Owned(escaped) => serde_json::from_str(&escaped).or_else(|_| serde_json::from_str(json)),
    }
}

fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    !digits.is_empty() && !digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether the text may have a run of [`WIDE_DIGITS`] digits. It looks at few bytes of a text that has none.
fn has_long_number(bytes: &[u8]) -> bool {
    let mut start = 0;
    while let Some(window) = bytes.get(start..start + WIDE_DIGITS) {
        match window.iter().rposition(|byte| !byte.is_ascii_digit()) {
            Some(other) => start += other + 1,
            None => return true,
        }
    }
    false
}

fn escape_wide_integers(json: &str) -> Cow<'_, str> {
    let bytes = json.as_bytes();
    if !has_long_number(bytes) {
        return json.into();
    }
    let mut escaped = String::new();
    let mut at = 0;
    let mut copied = 0;
    let mut in_string = false;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'\\' if in_string => at += 1,
            b'"' => in_string = !in_string,
            b'-' | b'0'..=b'9' if !in_string => {
                let length = bytes[at..].iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
                let number = &json[at..at + length];
                if is_integer(number) && number.parse::<i64>().is_err() && number.parse::<u64>().is_err() {
                    escaped.extend([&json[copied..at], OPEN, number, CLOSE]);
                    copied = at + length;
                }
                at += length - 1;
            }
            _ => {}
        }
        at += 1;
    }
    if copied == 0 { json.into() } else { (escaped + &json[copied..]).into() }
}

/// Writes the escaped integers in compact JSON as plain numbers, for a program that does not know the escape.
pub fn unescape_wide_integers(json: String) -> String {
    if !json.contains(OPEN) {
        return json;
    }
    let mut parts = json.split(OPEN);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once(CLOSE) {
            Some((number, rest)) if is_integer(number) => plain.extend([number, rest]),
            _ => plain.extend([OPEN, part]),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::super::Value;
    use super::*;

    #[test]
    fn integers_of_any_size_are_read_and_written_exactly() {
        for json in [
            "[340282366920938463463374607431768211455,340282366920938463463374607431768211454]",
            "[-9223372036854775809,-9223372036854775808,18446744073709551615,18446744073709551616]",
            r#"["99999999999999999999999","\"99999999999999999999999\\",99999999999999999999999,"é"]"#,
            r##"[1.5,{"#edn":":keyword"},{"id":1267650600228229401496703205377}]"##,
            "1267650600228229401496703205377",
        ] {
            let value = Value::from_json(json).unwrap();
            assert_eq!(value, super::super::edn::Parser::new(json, 0).json_value().unwrap());
            assert_eq!(unescape_wide_integers(serde_json::to_string(&value).unwrap()), json);
        }
        assert_eq!(from_exact_json::<f64>("100000000000000000000").unwrap(), 1e20);
        assert_eq!(Value::from_json("0100000000000000000000"), None);
    }
}
