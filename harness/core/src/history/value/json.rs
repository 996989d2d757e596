//! Maps JSON to EDN values. Values that JSON cannot express are written as `{"#edn": "…"}`.
//!
//! | JSON | value |
//! |---|---|
//! | `null`, `true`, numbers, strings, arrays | the same |
//! | an object | a map whose keys are whole numbers where they spell one, else keywords where they can be |
//! | `["r", 1, null]`, three parts, the first `r`, `w` or `append` | a micro-operation `[:r 1 nil]` |
//! | `{"#edn": "#{1 2}"}` | the embedded EDN value |

use super::Value;
use super::edn::{MAX_DIGITS, Parser, SyntaxError, is_token, quote, unclosed};
use super::number::number;

/// Parses the string of an `{"#edn": "…"}` escape.
pub(super) fn edn(text: &str) -> Result<Value, String> {
    let mut parser = Parser::new(text, 0);
    match parser.value() {
        Ok(value) if parser.peek().is_ok_and(|rest| rest.is_none()) => Ok(value),
        Ok(_) => Err("trailing characters after the value in \"#edn\"".into()),
        Err(error) => Err(format!("in \"#edn\": {}", error.message)),
    }
}

impl Parser<'_> {
    /// Skips whitespace and commas, and returns the next byte. `None` at the end.
    #[inline]
    pub fn json_peek(&mut self) -> Option<u8> {
        loop {
            match self.byte() {
                Some(b' ' | b'\n' | b'\r' | b'\t' | b',') => self.advance(),
                other => return other,
            }
        }
    }

    #[inline]
    fn json_space(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.byte() {
            self.advance();
        }
        self.byte()
    }

    /// Parses the fields of the object at byte `start`, whose opening brace is already consumed. `field` receives each
    /// name and its offset, and must consume the value.
    pub fn json_fields(
        &mut self,
        start: usize,
        mut field: impl FnMut(&mut Self, &str, usize) -> Result<(), SyntaxError>,
    ) -> Result<(), SyntaxError> {
        if self.json_space() == Some(b'}') {
            self.advance();
            return Ok(());
        }
        loop {
            let at = match self.json_space() {
                Some(b'"') => self.at(),
                None => return Err(unclosed(start, b'{')),
                Some(_) => return Err(SyntaxError::new(self.at(), "expected a quoted key")),
            };
            let name = self.string()?;
            match self.json_space() {
                Some(b':') => self.advance(),
                None => return Err(unclosed(start, b'{')),
                Some(_) => return Err(SyntaxError::new(self.at(), "expected a colon")),
            }
            self.json_space();
            field(self, &name, at)?;
            match self.json_space() {
                Some(b',') => self.advance(),
                Some(b'}') => {
                    self.advance();
                    return Ok(());
                }
                None => return Err(unclosed(start, b'{')),
                Some(_) => return Err(SyntaxError::new(self.at(), "expected a comma or }")),
            }
        }
    }

    /// One value.
    pub fn json_value(&mut self) -> Result<Value, SyntaxError> {
        let first = self.json_space();
        let start = self.at();
        match first {
            None => Err(SyntaxError::new(start, "the text ends where a value was expected")),
            Some(b'"') => Ok(Value::Text(self.string()?)),
            Some(b'[') => self.json_array(start),
            Some(b'{') => self.json_object(start),
            Some(_) => self.json_atom(start),
        }
    }

    fn json_array(&mut self, start: usize) -> Result<Value, SyntaxError> {
        self.enter(start)?;
        self.advance();
        let mut items = Vec::new();
        if self.json_space() == Some(b']') {
            self.advance();
        } else {
            loop {
                items.push(self.json_value()?);
                match self.json_space() {
                    Some(b',') => self.advance(),
                    Some(b']') => {
                        self.advance();
                        break;
                    }
                    None => return Err(unclosed(start, b'[')),
                    Some(_) => return Err(SyntaxError::new(self.at(), "expected a comma or ]")),
                }
            }
        }
        self.leave();
        if let [Value::Text(name), _, _] = &items[..]
            && is_micro(name)
        {
            items[0] = Value::Keyword(name.clone());
        }
        Ok(Value::Vector(items))
    }

    fn json_object(&mut self, start: usize) -> Result<Value, SyntaxError> {
        self.enter(start)?;
        self.advance();
        let mut entries: Vec<(Value, Value)> = Vec::new();
        let mut escaped = false;
        self.json_fields(start, |parser, name, _| {
            escaped |= name == ESCAPE;
            entries.push((key(name), parser.json_value()?));
            Ok(())
        })?;
        self.leave();
        if escaped && let [(_, Value::Text(text))] = &entries[..] {
            return edn(text).map_err(|message| SyntaxError::new(start, message));
        }
        Value::map(entries).map_err(|duplicate| {
            SyntaxError::new(start, format!("duplicate map key {}", quote(&duplicate.to_string())))
        })
    }

    fn json_atom(&mut self, start: usize) -> Result<Value, SyntaxError> {
        let token = self.token();
        match token {
            "null" => return Ok(Value::Nil),
            "true" => return Ok(Value::Bool(true)),
            "false" => return Ok(Value::Bool(false)),
            _ => {}
        }
        if token.len() > MAX_DIGITS {
            return Err(SyntaxError::new(start, format!("the number is longer than {MAX_DIGITS} characters")));
        }
        let is_numeric = token.bytes().all(|b| matches!(b, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E'));
        let value = if is_numeric && !token.starts_with('+') { number(token) } else { None };
        let value = match (value, token.contains(['.', 'e', 'E'])) {
            (Some(_), true) => token.parse().ok().map(float_value),
            (value, _) => value,
        };
        value.ok_or_else(|| match token {
            "" => SyntaxError::new(
                start,
                format!("unexpected byte 0x{:02x} at the start of a value", self.byte().unwrap_or_default()),
            ),
            _ => SyntaxError::new(start, format!("{} is not a JSON value", quote(token))),
        })
    }
}

/// Converts a JSON number. JSON does not distinguish 1 from 1.0.
pub(super) fn float_value(number: f64) -> Value {
    /// `f64` represents every integer up to this exactly.
    const EXACT: f64 = (1_u64 << 53) as f64;
    match number.fract() == 0.0 && number.abs() <= EXACT {
        true => Value::Int(number as i64),
        false => Value::Number(smol_str::format_smolstr!("{number:?}")),
    }
}

/// The key of an object that holds EDN.
pub(super) const ESCAPE: &str = "#edn";

/// The functions of micro-operations.
pub(super) fn is_micro(name: &str) -> bool {
    matches!(name, "r" | "w" | "append")
}

/// A key of a map, from the name in an object.
pub(super) fn key(name: &str) -> Value {
    match name.parse::<i64>() {
        Ok(number) if number.to_string() == name => Value::Int(number),
        _ if is_token(name) => Value::Keyword(name.into()),
        _ => Value::Text(name.into()),
    }
}
