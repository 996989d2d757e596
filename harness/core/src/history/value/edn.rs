//! An EDN parser that borrows its input and builds only the values that are kept.
//!
//! Parsing takes linear time, and recursion is bounded by [`MAX_DEPTH`].

use smol_str::{SmolStr, SmolStrBuilder};

use super::Value;
use super::number::number;

/// The maximum nesting depth, including discards and tags.
pub const MAX_DEPTH: usize = 128;

/// The maximum length of a number, in characters.
pub const MAX_DIGITS: usize = 4096;

/// A cursor that parses EDN or JSON values from a text.
pub struct Parser<'a> {
    text: &'a str,
    bytes: &'a [u8],
    at: usize,
    /// The current nesting depth.
    depth: usize,
}

/// Whether a byte ends a token. Bytes beyond ASCII belong to it.
const IS_DELIMITER: [bool; 256] = {
    let mut ends = [false; 256];
    let mut i = 0;
    while i <= 32 {
        ends[i] = true;
        i += 1;
    }
    let others = b",()[]{}\";\x7f";
    let mut i = 0;
    while i < others.len() {
        ends[others[i] as usize] = true;
        i += 1;
    }
    ends
};

impl<'a> Parser<'a> {
    /// Reads `text` from byte `at`, which must begin a character.
    #[inline]
    pub fn new(text: &'a str, at: usize) -> Parser<'a> {
        Parser { text, bytes: text.as_bytes(), at, depth: 0 }
    }

    /// The byte offset of the cursor.
    #[inline]
    pub fn at(&self) -> usize {
        self.at
    }

    /// Skips whitespace, comments and discarded values, and returns the next byte. `None` at the end.
    #[inline]
    pub fn peek(&mut self) -> Result<Option<u8>, SyntaxError> {
        loop {
            match self.bytes.get(self.at) {
                Some(b' ' | b'\n' | b'\r' | b'\t' | b',' | 0x0b | 0x0c) => self.at += 1,
                Some(b';') => {
                    let rest = &self.bytes[self.at..];
                    self.at += rest.iter().position(|b| matches!(b, b'\n' | b'\r')).unwrap_or(rest.len());
                }
                Some(b'#') if self.bytes.get(self.at + 1) == Some(&b'_') => {
                    let start = self.at;
                    self.at += 2;
                    self.enter(start)?;
                    if matches!(self.peek()?, None | Some(b')' | b']' | b'}')) {
                        return Err(SyntaxError::new(start, "#_ has nothing to discard"));
                    }
                    self.value()?;
                    self.depth -= 1;
                }
                other => return Ok(other.copied()),
            }
        }
    }

    /// Consumes the byte that [`Parser::peek`] returned.
    #[inline]
    pub fn advance(&mut self) {
        self.at += 1;
    }

    /// The next byte, without skipping whitespace.
    #[inline]
    pub fn byte(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    /// The text that was not read yet.
    #[inline]
    pub fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Enters a nested value. Must be paired with [`Parser::leave`].
    #[inline]
    pub fn enter(&mut self, at: usize) -> Result<(), SyntaxError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(SyntaxError::new(at, format!("values are nested more than {MAX_DEPTH} deep")));
        }
        Ok(())
    }

    /// Ends the collection that [`Parser::enter`] began.
    #[inline]
    pub fn leave(&mut self) {
        self.depth -= 1;
    }

    /// A token from here to the next delimiter; may be empty.
    #[inline]
    pub fn token(&mut self) -> &'a str {
        let start = self.at;
        while let Some(byte) = self.bytes.get(self.at)
            && !IS_DELIMITER[*byte as usize]
        {
            self.at += 1;
        }
        &self.text[start..self.at]
    }

    /// Parses a decimal exactly, for timestamps that floating point would round. Consumes nothing on a mismatch.
    #[inline]
    pub fn exact_decimal(&mut self) -> Option<Value> {
        let start = self.at;
        let token = self.token();
        if token.contains('.') && token.len() <= MAX_DIGITS && number(token).is_some() {
            return Some(Value::Number(token.into()));
        }
        self.at = start;
        None
    }

    /// Parses a keyword and returns its name. Consumes nothing on a mismatch.
    #[inline]
    pub fn keyword(&mut self) -> Result<Option<&'a str>, SyntaxError> {
        if self.bytes.get(self.at) != Some(&b':') {
            return Ok(None);
        }
        let start = self.at;
        self.at += 1;
        let name = self.token();
        if name.is_empty() {
            return Err(SyntaxError::new(start, "empty keyword"));
        }
        Ok(Some(name))
    }

    /// The tag that begins here (`#name`), without its `#`.
    pub fn tag(&mut self) -> Result<&'a str, SyntaxError> {
        let start = self.at;
        self.at += 1;
        let tag = self.token();
        match tag.as_bytes().first() {
            Some(b) if b.is_ascii_alphabetic() || *b == b':' || !b.is_ascii() => Ok(tag),
            _ => Err(SyntaxError::new(start, "# must be followed by {, _ or a tag")),
        }
    }

    /// One value.
    pub fn value(&mut self) -> Result<Value, SyntaxError> {
        let first = self.peek()?;
        let start = self.at;
        match first {
            None => Err(SyntaxError::new(start, "the text ends where a value was expected")),
            Some(b'[') => Ok(Value::Vector(self.items(start, b']')?)),
            // Lists and vectors compare equal.
            Some(b'(') => Ok(Value::Vector(self.items(start, b')')?)),
            Some(b'{') => self.map(start),
            Some(b'"') => Ok(Value::Text(self.string()?)),
            Some(b'\\') => self.character(),
            Some(b':') => Ok(Value::Keyword(self.keyword()?.unwrap_or_default().into())),
            Some(b'#') => self.dispatch(start),
            Some(b @ (b')' | b']' | b'}')) => Err(SyntaxError::new(start, format!("unexpected {:?}", b as char))),
            Some(_) => self.atom(start),
        }
    }

    fn atom(&mut self, start: usize) -> Result<Value, SyntaxError> {
        let token = self.token();
        let bytes = token.as_bytes();
        let digit = match bytes {
            [] => {
                return Err(SyntaxError::new(
                    start,
                    format!("unexpected byte 0x{:02x} at the start of a value", self.bytes[start]),
                ));
            }
            [b'+' | b'-', second, ..] => second.is_ascii_digit(),
            [first, ..] => first.is_ascii_digit(),
        };
        if digit {
            if token.len() > MAX_DIGITS {
                return Err(SyntaxError::new(start, format!("the number is longer than {MAX_DIGITS} characters")));
            }
            return number(token).ok_or_else(|| SyntaxError::new(start, format!("{} is not a number", quote(token))));
        }
        match token {
            "nil" => Ok(Value::Nil),
            "true" => Ok(Value::Bool(true)),
            "false" => Ok(Value::Bool(false)),
            _ if matches!(bytes[0], b'^' | b'@' | b'`' | b'~') => {
                Err(SyntaxError::new(start, format!("{} is not EDN", quote(token))))
            }
            _ => Ok(Value::Symbol(token.into())),
        }
    }

    fn items(&mut self, start: usize, close: u8) -> Result<Vec<Value>, SyntaxError> {
        self.enter(start)?;
        self.at += 1;
        let mut items = Vec::new();
        loop {
            match self.peek()? {
                Some(b) if b == close => break,
                None => return Err(unclosed(start, self.bytes[start])),
                Some(_) => {
                    let item = self.value()?;
                    // Histories have millions of pairs, so avoid `Vec`'s default capacity of four.
                    if items.is_empty() {
                        items.reserve_exact(2);
                    }
                    items.push(item);
                }
            }
        }
        self.at += 1;
        self.depth -= 1;
        Ok(items)
    }

    fn map(&mut self, start: usize) -> Result<Value, SyntaxError> {
        self.enter(start)?;
        self.at += 1;
        let mut entries = Vec::new();
        loop {
            match self.peek()? {
                Some(b'}') => break,
                None => return Err(unclosed(start, b'{')),
                Some(_) => {}
            }
            let key = self.value()?;
            if self.peek()? == Some(b'}') {
                return Err(SyntaxError::new(self.at, format!("the key {} has no value", quote(&key.to_string()))));
            }
            entries.push((key, self.value()?));
        }
        self.at += 1;
        self.depth -= 1;
        Value::map(entries).map_err(|duplicate| {
            SyntaxError::new(start, format!("duplicate map key {}", quote(&duplicate.to_string())))
        })
    }

    fn dispatch(&mut self, start: usize) -> Result<Value, SyntaxError> {
        match self.bytes.get(start + 1) {
            Some(b'{') => {
                self.at += 1;
                let mut items = self.items(start + 1, b'}')?;
                items.sort();
                items.dedup();
                Ok(Value::Set(items))
            }
            Some(b'#') => {
                self.at += 2;
                match self.token() {
                    name @ ("NaN" | "Inf" | "-Inf") => Ok(Value::Number(SmolStr::from(format!("##{name}")))),
                    name => Err(SyntaxError::new(start, format!("##{} is not EDN", quote(name)))),
                }
            }
            _ => {
                self.enter(start)?;
                let tag = self.tag()?;
                let value = self.value()?;
                self.depth -= 1;
                Ok(Value::Tagged(tag.into(), Box::new(value)))
            }
        }
    }

    /// Parses a quoted string.
    pub fn string(&mut self) -> Result<SmolStr, SyntaxError> {
        let start = self.at;
        self.at += 1;
        let mut built: Option<SmolStrBuilder> = None;
        let mut run = self.at;
        loop {
            match self.bytes.get(self.at) {
                None => return Err(unclosed(start, b'"')),
                Some(b'"') => {
                    let rest = &self.text[run..self.at];
                    self.at += 1;
                    return Ok(match built {
                        None => rest.into(),
                        Some(mut built) => {
                            built.push_str(rest);
                            built.finish()
                        }
                    });
                }
                Some(b'\\') => {
                    let built = built.get_or_insert_with(SmolStrBuilder::new);
                    built.push_str(&self.text[run..self.at]);
                    built.push(self.escape()?);
                    run = self.at;
                }
                Some(_) => self.at += 1,
            }
        }
    }

    /// The character that an escape of a string stands for.
    fn escape(&mut self) -> Result<char, SyntaxError> {
        let start = self.at;
        let kind = self.bytes.get(start + 1).copied();
        self.at += 2;
        Ok(match kind {
            Some(b'n') => '\n',
            Some(b't') => '\t',
            Some(b'r') => '\r',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'\'') => '\'',
            Some(b'0'..=b'7') => {
                let digits = self.bytes[start + 1..].iter().take(3).take_while(|b| matches!(b, b'0'..=b'7')).count();
                self.at = start + 1 + digits;
                let code = u32::from_str_radix(&self.text[start + 1..self.at], 8).unwrap_or(u32::MAX);
                char::from_u32(code)
                    .filter(|c| *c as u32 <= 0o377)
                    .ok_or_else(|| SyntaxError::new(start, "an octal escape cannot exceed \\377"))?
            }
            Some(b'u') => {
                let unit = self.hex4(start)?;
                match unit {
                    0xd800..=0xdbff => {
                        // Java's strings are UTF-16: the other half must follow.
                        let second = self.at;
                        if self.bytes[second..].starts_with(b"\\u") {
                            self.at += 2;
                            let low = self.hex4(second)?;
                            if (0xdc00..=0xdfff).contains(&low) {
                                let code = 0x10000 + ((unit - 0xd800) << 10) + (low - 0xdc00);
                                return char::from_u32(code)
                                    .ok_or_else(|| SyntaxError::new(start, "invalid character code"));
                            }
                        }
                        return Err(SyntaxError::new(start, "unpaired surrogate"));
                    }
                    _ => char::from_u32(unit).ok_or_else(|| SyntaxError::new(start, "unpaired surrogate"))?,
                }
            }
            Some(_) => return Err(SyntaxError::new(start, "unknown escape in a string")),
            None => return Err(SyntaxError::new(start, "the text ends within a string")),
        })
    }

    fn hex4(&mut self, start: usize) -> Result<u32, SyntaxError> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.bytes.get(self.at).and_then(|b| (*b as char).to_digit(16));
            unit = unit * 16 + digit.ok_or_else(|| SyntaxError::new(start, "\\u needs four hexadecimal digits"))?;
            self.at += 1;
        }
        Ok(unit)
    }

    fn character(&mut self) -> Result<Value, SyntaxError> {
        let start = self.at;
        self.at += 1;
        let Some(first) = self.text[self.at..].chars().next() else {
            return Err(SyntaxError::new(start, "\\ must be followed by a character"));
        };
        if first.is_whitespace() {
            return Err(SyntaxError::new(start, "\\ must be followed by a character"));
        }
        let name_start = self.at;
        self.at += first.len_utf8();
        self.token();
        let name = &self.text[name_start..self.at];
        let named = match name {
            _ if name.len() == first.len_utf8() => Some(first),
            "newline" => Some('\n'),
            "return" => Some('\r'),
            "space" => Some(' '),
            "tab" => Some('\t'),
            "formfeed" => Some('\u{c}'),
            "backspace" => Some('\u{8}'),
            _ => match name.as_bytes() {
                [b'u', hex @ ..] if hex.len() == 4 && hex.iter().all(u8::is_ascii_hexdigit) => {
                    u32::from_str_radix(&name[1..], 16).ok().and_then(char::from_u32)
                }
                [b'o', octal @ ..] if octal.len() <= 3 && octal.iter().all(|b| matches!(b, b'0'..=b'7')) => {
                    u32::from_str_radix(&name[1..], 8).ok().and_then(char::from_u32)
                }
                _ => None,
            },
        };
        named
            .map(Value::Char)
            .ok_or_else(|| SyntaxError::new(start, format!("\\{} is not a valid character", quote(name))))
    }
}

impl std::str::FromStr for Value {
    type Err = SyntaxError;

    /// Parses EDN.
    fn from_str(text: &str) -> Result<Value, SyntaxError> {
        let mut parser = Parser::new(text, 0);
        let value = parser.value()?;
        match parser.peek() {
            Ok(None) => Ok(value),
            _ => Err(SyntaxError::new(parser.at(), format!("trailing characters after the value in {}", quote(text)))),
        }
    }
}

/// Whether a text can be the name of a keyword.
pub fn is_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| !IS_DELIMITER[usize::from(b)])
}

/// The error for a bracket or quote at byte `at` that is never closed.
pub fn unclosed(at: usize, open: u8) -> SyntaxError {
    SyntaxError::new(at, format!("the text ends before this {:?} is closed", open as char))
}

/// Truncates and escapes input for use in a message.
pub fn quote(text: &str) -> String {
    crate::text::shorten(text, 40).chars().flat_map(char::escape_debug).collect()
}

/// A syntax error at a byte offset, not yet resolved to a line and column.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct SyntaxError {
    /// The byte offset of the error.
    pub at: usize,
    /// The description of the error.
    pub message: String,
}

impl SyntaxError {
    /// An error at byte `at`.
    pub fn new(at: usize, message: impl Into<String>) -> SyntaxError {
        SyntaxError { at, message: message.into() }
    }
}
