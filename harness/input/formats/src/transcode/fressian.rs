//! A decoder for the subset of Fressian, Clojure's binary format, that Jepsen's store uses. See
//! <https://github.com/Datomic/fressian/wiki>.

use duress_core::history::Value;
use duress_core::history::syntax::{MAX_DEPTH, MAX_DIGITS, number};
use smol_str::SmolStr;

/// A decoder for a sequence of values with shared caches.
pub(super) struct Fressian<'b> {
    bytes: &'b [u8],
    /// The value cache, with each value's length as text.
    values: Vec<(Value, usize)>,
    /// The remaining budget for expanding cache references, in bytes of text.
    expansion_budget: usize,
    /// The struct cache: tags and field counts.
    structs: Vec<(SmolStr, usize)>,
    depth: usize,
}

/// Cache references may expand to this multiple of the input size, plus a fixed allowance.
const MAX_RATIO: usize = 200;
const BASE_ALLOWANCE: usize = 64 << 20;

impl<'b> Fressian<'b> {
    pub(super) fn new(bytes: &'b [u8]) -> Fressian<'b> {
        let expansion_budget = bytes.len().saturating_mul(MAX_RATIO).saturating_add(BASE_ALLOWANCE);
        Fressian { bytes, values: Vec::new(), expansion_budget, structs: Vec::new(), depth: 0 }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.bytes.is_empty()
    }

    fn take(&mut self, length: usize) -> Result<&'b [u8], String> {
        let (first, rest) = self.bytes.split_at_checked(length).ok_or("a value is truncated")?;
        self.bytes = rest;
        Ok(first)
    }

    fn byte(&mut self) -> Result<u8, String> {
        Ok(self.take(1)?[0])
    }

    /// Reads a packed integer of `length` more bytes, with `high` as its high bits.
    fn packed(&mut self, high: i64, length: usize) -> Result<Value, String> {
        Ok(Value::Int(self.take(length)?.iter().fold(high, |sum, byte| sum << 8 | i64::from(*byte))))
    }

    fn length(&mut self) -> Result<usize, String> {
        let length = self.value()?.as_u64().and_then(|length| usize::try_from(length).ok());
        length.ok_or_else(|| "a length is not a number".to_string())
    }

    /// The next value.
    pub(super) fn value(&mut self) -> Result<Value, String> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(format!("values are nested more than {MAX_DEPTH} deep"));
        }
        let code = self.byte()?;
        let value = self.decode(code);
        self.depth -= 1;
        value
    }

    fn decode(&mut self, code: u8) -> Result<Value, String> {
        let high = |zero: u8| i64::from(code) - i64::from(zero);
        Ok(match code {
            0x00..=0x3f => Value::Int(code.into()),
            0xff => Value::Int(-1),
            0x40..=0x5f => self.packed(high(0x50), 1)?,
            0x60..=0x6f => self.packed(high(0x68), 2)?,
            0x70..=0x73 => self.packed(high(0x72), 3)?,
            0x74..=0x77 => self.packed(high(0x76), 4)?,
            0x78..=0x7b => self.packed(high(0x7a), 5)?,
            0x7c..=0x7f => self.packed(high(0x7e), 6)?,
            0xf8 => self.packed(0, 8)?,
            0x80..=0x9f => self.cached_value(usize::from(code - 0x80))?,
            0xcc => {
                let at = self.length()?;
                self.cached_value(at)?
            }
            0xcd => {
                let at = self.values.len();
                // Reserve the slot first: nested values are cached after it.
                self.values.push((Value::Nil, 0));
                let value = self.value()?;
                self.values[at] = (value.clone(), value.to_string().len());
                value
            }
            0xf5 => Value::Bool(true),
            0xf6 => Value::Bool(false),
            0xf7 => Value::Nil,
            0xf9 => {
                let bits = self.packed(0, 4)?.as_int().unwrap_or_default();
                float(f32::from_bits(bits as u32).into())
            }
            0xfa => float(f64::from_bits(self.packed(0, 8)?.as_int().unwrap_or_default().cast_unsigned())),
            0xfb => float(0.0),
            0xfc => float(1.0),
            0xda..=0xe3 => Value::Text(self.text(code)?),
            0xd0..=0xd9 => {
                let hex: String = self.byte_array(code)?.iter().map(|byte| format!("{byte:02x}")).collect();
                Value::Tagged("bytes".into(), Box::new(hex.as_str().into()))
            }
            0xe4..=0xeb => self.items(Some(usize::from(code - 0xe4)))?,
            0xec => {
                let length = self.length()?;
                self.items(Some(length))?
            }
            0xed | 0xee => self.items(None)?,
            0xc0 => map(self.value()?)?,
            0xc1 => set(self.value()?)?,
            0xc9 | 0xca => {
                let space = self.value()?;
                let name = self.value()?;
                let name = match (space.as_text(), name.as_text()) {
                    (Some(space), Some(name)) => format!("{space}/{name}").into(),
                    (None, Some(name)) => name.clone(),
                    _ => return Err("a keyword has no name".into()),
                };
                if code == 0xca { Value::Keyword(name) } else { Value::Symbol(name) }
            }
            0xc8 => Value::Tagged("inst".into(), Box::new(self.value()?)),
            0xc3 => Value::Tagged("uuid".into(), Box::new(self.value()?)),
            0xc4 | 0xc5 => self.value()?,
            0xc6 => big_integer(&self.value()?)?,
            0xc7 => {
                let digits = big_integer(&self.value()?)?;
                let scale = self.value()?;
                let exponent = scale.as_int().and_then(i64::checked_neg).ok_or("a decimal has no scale")?;
                Value::Number(format!("{digits}e{exponent}M").into())
            }
            0xef => {
                let tag = self.value()?.as_text().cloned().ok_or("a struct has no tag")?;
                let parts = self.length()?;
                self.structs.push((tag, parts));
                self.parts(self.structs.len() - 1)?
            }
            0xa0..=0xaf => self.parts(usize::from(code - 0xa0))?,
            0xf0 => {
                let at = self.length()?;
                self.parts(at)?
            }
            0xfe => {
                self.values.clear();
                self.structs.clear();
                self.value()?
            }
            code => return Err(format!("code 0x{code:02x} is unknown")),
        })
    }

    fn cached_value(&mut self, at: usize) -> Result<Value, String> {
        let (value, length) = self.values.get(at).ok_or("a cache reference is out of range")?;
        self.expansion_budget =
            self.expansion_budget.checked_sub(*length).ok_or("cached values exceed the expansion limit")?;
        Ok(value.clone())
    }

    /// Reads `length` items, or up to the end marker.
    fn items(&mut self, length: Option<usize>) -> Result<Value, String> {
        let mut items = Vec::new();
        while length.is_none_or(|length| items.len() < length) {
            if length.is_none() && self.bytes.first() == Some(&0xfd) {
                self.byte()?;
                break;
            }
            items.push(self.value()?);
        }
        Ok(Value::Vector(items))
    }

    /// Decodes a struct as Clojure's and Jepsen's handlers do.
    fn parts(&mut self, at: usize) -> Result<Value, String> {
        let (tag, length) = self.structs.get(at).cloned().ok_or("a struct type is undefined")?;
        let Value::Vector(mut parts) = self.items(Some(length))? else { return Ok(Value::Nil) };
        let last = parts.pop().unwrap_or_default();
        Ok(match (tag.as_str(), last) {
            // A record consists of its class and its fields.
            ("record", fields) => fields,
            ("map", items) => map(items)?,
            ("vec" | "atom", inner) => inner,
            ("bigint" | "clojure/bigint", bytes @ Value::Tagged(..)) => big_integer(&bytes)?,
            ("persistent-hash-set" | "persistent-sorted-set", items) => set(items)?,
            ("map-entry", value) => Value::Vector(parts.into_iter().chain([value]).collect()),
            ("char", Value::Int(code)) => {
                let c = u32::try_from(code).ok().and_then(char::from_u32);
                c.map_or(Value::Int(code), Value::Char)
            }
            (_, last) if parts.is_empty() => Value::Tagged(tag, Box::new(last)),
            (_, last) => Value::Tagged(tag, Box::new(Value::Vector(parts.into_iter().chain([last]).collect()))),
        })
    }

    /// Reads a possibly chunked string. UTF-16 surrogates are encoded separately, as in Java.
    fn text(&mut self, mut code: u8) -> Result<SmolStr, String> {
        let mut units: Vec<u16> = Vec::new();
        loop {
            let length = if code < 0xe2 { usize::from(code - 0xda) } else { self.length()? };
            let mut bytes = self.take(length)?.iter().map(|byte| u16::from(*byte));
            while let Some(first) = bytes.next() {
                let mut next = || bytes.next().map(|byte| byte & 0x3f).ok_or("a character is truncated");
                units.push(match first {
                    0..0x80 => first,
                    0x80..0xe0 => (first & 0x1f) << 6 | next()?,
                    _ => (first & 0x0f) << 12 | next()? << 6 | next()?,
                });
            }
            // Only the chunk code has a continuation.
            if code != 0xe2 {
                return String::from_utf16(&units).map(SmolStr::from).map_err(|_| "a string is invalid".to_string());
            }
            code = self.byte()?;
            if !(0xda..=0xe3).contains(&code) {
                return Err("a string is unterminated".into());
            }
        }
    }

    /// Reads a possibly chunked byte array.
    fn byte_array(&mut self, mut code: u8) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        loop {
            let length = if code < 0xd8 { usize::from(code - 0xd0) } else { self.length()? };
            bytes.extend(self.take(length)?);
            if code != 0xd8 {
                return Ok(bytes);
            }
            code = self.byte()?;
            if !(0xd0..=0xd9).contains(&code) {
                return Err("a byte array is unterminated".into());
            }
        }
    }
}

/// The integer in a decoded byte array, in big-endian two's complement as Java's `BigInteger` writes it.
fn big_integer(bytes: &Value) -> Result<Value, String> {
    let hex = match bytes {
        Value::Tagged(tag, hex) if tag == "bytes" => hex.as_text().ok_or("a big integer has no bytes")?,
        _ => return Err("a big integer has no bytes".into()),
    };
    // A hexadecimal digit makes fewer than two decimal ones.
    if hex.len() > MAX_DIGITS / 2 {
        return Err(format!("a big integer has more than {} bytes", MAX_DIGITS / 4));
    }
    let nibbles = || hex.chars().filter_map(|digit| digit.to_digit(16));
    let is_negative = nibbles().next().is_some_and(|first| first >= 8);
    // The decimal digits of the magnitude, least significant first.
    let mut digits = vec![0];
    let mut multiply_and_add = |factor: u32, mut carry: u32| {
        for digit in &mut digits {
            carry += *digit * factor;
            (*digit, carry) = (carry % 10, carry / 10);
        }
        while carry > 0 {
            digits.push(carry % 10);
            carry /= 10;
        }
    };
    nibbles().for_each(|nibble| multiply_and_add(16, if is_negative { 15 - nibble } else { nibble }));
    multiply_and_add(1, is_negative.into());
    let digits = digits.iter().rev().filter_map(|digit| char::from_digit(*digit, 10));
    let text: String = is_negative.then_some('-').into_iter().chain(digits).collect();
    number(&text).ok_or_else(|| "a big integer is invalid".into())
}

fn float(value: f64) -> Value {
    match value {
        value if value.is_finite() => Value::Number(format!("{value:?}").into()),
        value if value.is_nan() => Value::Number("##NaN".into()),
        value => Value::Number(if value > 0.0 { "##Inf" } else { "##-Inf" }.into()),
    }
}

fn items(value: Value) -> Result<Vec<Value>, String> {
    match value {
        Value::Vector(items) => Ok(items),
        Value::Nil => Ok(Vec::new()),
        _ => Err("a collection has no items".into()),
    }
}

fn map(value: Value) -> Result<Value, String> {
    let mut items = items(value)?.into_iter();
    let mut entries = Vec::new();
    while let Some(key) = items.next() {
        entries.push((key, items.next().ok_or("a key has no value")?));
    }
    Value::map(entries).map_err(|twice| format!("a map has the duplicate key {twice}"))
}

fn set(value: Value) -> Result<Value, String> {
    let mut items = items(value)?;
    items.sort();
    items.dedup();
    Ok(Value::Set(items))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn big_integers_and_byte_arrays_keep_their_contents() {
        let decode = |head: &[u8], bytes: &[u8]| {
            Fressian::new(&[head, &[0xd9, bytes.len() as u8], bytes].concat()).value().unwrap()
        };
        for integer in [0, 5, -1, 255, -256, (1 << 100) + 1, (1 << 100) + 2, i128::MIN, i128::MAX] {
            assert_eq!(Some(decode(&[0xc6], &integer.to_be_bytes())), number(&integer.to_string()));
        }
        assert_ne!(decode(&[], b"ab"), decode(&[], b"ac"));
    }
}
