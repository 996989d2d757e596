//! Takes the tokens of compact JSON from the start of a line.

use smol_str::SmolStr;

use crate::history::Value;

/// Deeper values are left to the general parser, which has its own limit.
const MAX_DEPTH: usize = 32;

/// The rest of a line.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a>(pub(super) &'a [u8]);

impl<'a> Cursor<'a> {
    #[inline]
    pub(super) fn skip<const N: usize>(&mut self, text: &[u8; N]) -> Option<&mut Self> {
        self.0 = self.0.split_first_chunk().filter(|(start, _)| *start == text)?.1;
        Some(self)
    }

    pub(super) fn since(&self, start: &'a [u8]) -> &'a [u8] {
        &start[..start.len() - self.0.len()]
    }

    /// A whole number of at most 19 digits. The caller's next step fails at a further one.
    #[inline(always)]
    pub(super) fn number(&mut self) -> Option<u64> {
        let (mut number, mut length) = self.0.first_chunk().and_then(eight_digits).map_or((0, 0), |number| (number, 8));
        while let Some(digit @ b'0'..=b'9') = self.0.get(length).filter(|_| length < 19) {
            (number, length) = (number * 10 + u64::from(digit - b'0'), length + 1);
        }
        matches!(self.0.split_off(..length)?, [_] | [b'1'..=b'9', ..]).then_some(number)
    }

    #[inline(always)]
    pub(super) fn integer(&mut self) -> Option<i64> {
        self.number()?.try_into().ok()
    }

    /// The text of a string, with its quotes.
    #[inline]
    pub(super) fn string(&mut self) -> Option<&'a [u8]> {
        let mut end = (*self.0.first()? == b'"').then_some(1)?;
        loop {
            match self.0.get(end)? {
                b'"' => return self.0.split_off(..=end),
                b'\\' => end += 2,
                _ => end += 1,
            }
        }
    }

    /// The text up to the end of a field, which may not be a valid value.
    #[inline]
    pub(super) fn value(&mut self) -> Option<&'a [u8]> {
        let start = self.0;
        let mut depth = 0usize;
        loop {
            match self.0.first()? {
                b',' | b'}' if depth == 0 => return Some(self.since(start)),
                b'"' => {
                    self.string()?;
                    continue;
                }
                b'[' | b'{' => depth = (depth < MAX_DEPTH).then_some(depth + 1)?,
                b']' | b'}' => depth = depth.checked_sub(1)?,
                _ => {}
            }
            self.0 = &self.0[1..];
        }
    }

    /// Parses the whole text, which [`value`](Self::value) returned. `stack` is scratch space.
    pub(super) fn parse_value(self, stack: &mut Vec<Value>) -> Option<Value> {
        let mut rest = self;
        stack.clear();
        let simple = rest.simple_value(stack).filter(|_| rest.0.is_empty());
        simple.or_else(|| Value::from_json(str::from_utf8(self.0).ok()?))
    }

    /// Nil, a natural number, a string, or a vector of these. A vector gets no spare capacity.
    fn simple_value(&mut self, stack: &mut Vec<Value>) -> Option<Value> {
        match self.0.first()? {
            b'"' => self.text().map(Value::Text),
            b'n' => self.skip(b"null").map(|_| Value::Nil),
            b'[' => {
                let start = stack.len();
                self.skip(b"[")?;
                while self.skip(b"]").is_none() {
                    if stack.len() > start {
                        self.skip(b",")?;
                    }
                    let item = self.simple_value(stack)?;
                    stack.push(item);
                }
                Some(Value::json_array(stack.drain(start..).collect()))
            }
            _ => self.integer().map(Value::Int),
        }
    }

    fn text(&mut self) -> Option<SmolStr> {
        match self.string()? {
            [_, text @ .., _] if text.iter().all(|byte| *byte >= b' ' && *byte != b'\\') => {
                str::from_utf8(text).ok().map(SmolStr::new)
            }
            escaped => serde_json::from_slice(escaped).ok(),
        }
    }

    /// An optional field with a string. The outer `None` is an error.
    pub(super) fn text_field<const N: usize>(&mut self, name: &[u8; N]) -> Option<Option<SmolStr>> {
        self.skip(name).map_or(Some(None), |rest| rest.text().map(Some))
    }
}

/// The number that these bytes spell, if all are digits (Lemire, *Number Parsing at a Gigabyte per Second*, 2021).
#[inline(always)]
fn eight_digits(bytes: &[u8; 8]) -> Option<u64> {
    const ONES: u64 = u64::MAX / 255;
    let digits = u64::from_le_bytes(*bytes) ^ (ONES * 0x30);
    ((digits | digits.wrapping_add(ONES * 6)) & (ONES * 0xf0) == 0).then(|| {
        let twos = (digits * 10 + (digits >> 8)) & 0x00ff_00ff_00ff_00ff;
        let fours = (twos * 100 + (twos >> 16)) & 0x0000_ffff_0000_ffff;
        (fours & 0xffff_ffff) * 10_000 + (fours >> 32)
    })
}
