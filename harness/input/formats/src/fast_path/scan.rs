//! Scans one operation map per line, as Jepsen and Duress write them.
//!
//! Any other syntax goes to the general parser ([`op_map`]). If its result does not fit the packed form, the fast path
//! gives up, so this module never defines the meaning of an input.

use duress_core::history::conventions::echoes_argument;
use duress_core::history::packed::{Entries, Verb};
use duress_core::history::syntax::Parser;
use duress_core::history::{Outcome, Value};

use crate::pairing::processes::ProcessLabel;
use crate::pairing::unused_columns::is_annotation;
use crate::pairing::{Entry, EntryType};
use crate::readers::op_map::{self, Syntax};
use crate::timestamp::ParsedTimestamp;

/// `nil`, as a value.
pub(super) const NIL: u32 = 0;

/// The exclusive upper bound of values. An integer `n` is encoded as `n + 1`.
pub(super) const VALUE_LIMIT: u64 = 1 << 31;

/// The types of entries.
pub(super) const KINDS: [(&[u8], EntryType); 4] = [
    (b"invoke", EntryType::Invoke),
    (b"ok", EntryType::Complete(Outcome::Ok)),
    (b"fail", EntryType::Complete(Outcome::Fail)),
    (b"info", EntryType::Complete(Outcome::Info)),
];

/// The encoded value of an operation. The first component may be a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum PackedValue {
    #[default]
    Nil,
    One(u32),
    Two(u32, u32),
    /// `[key [from to]]`.
    Three(u32, u32, u32),
}

/// An entry of a client, other than a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) kind: EntryType,
    pub(super) verb: Verb,
    pub(super) has_error: bool,
    pub(super) process: u32,
    /// `:key`, where there is one.
    pub(super) key: Option<u32>,
    pub(super) payload: PackedValue,
}

/// The content of a line.
pub(super) enum Content<L> {
    Client(L),
    /// An entry of the nemesis, which is already stored in [`Entries`].
    Nemesis,
    /// A comment, or another line of a log.
    Nothing,
}

/// A scanned line, with its `:time` and `:index`.
pub(super) struct Scanned<L> {
    pub(super) content: Content<L>,
    pub(super) time: Option<i64>,
    pub(super) index: Option<i64>,
}

impl<L> Scanned<L> {
    pub(super) fn untimed(content: Content<L>) -> Scanned<L> {
        Scanned { content, time: None, index: None }
    }

    /// Takes an entry from the general parser. `line` converts the entry of a client.
    pub(super) fn from_entry(
        mut entry: Entry,
        entries: &mut Entries,
        line: impl FnOnce(&Entry) -> Option<L>,
    ) -> Option<Scanned<L>> {
        let index = entry.index.filter(|index| *index >= 0);
        let time = match entry.time {
            None => None,
            Some(ParsedTimestamp::Whole(time)) if time > Entries::NO_TIME => Some(time),
            // A fraction changes the unit of all other times.
            Some(_) => return None,
        };
        if entry.is_final || entry.committed.is_some() {
            return None;
        }
        if entry.process.is_nemesis() {
            let Entry { process: ProcessLabel::Named(process), function, value, .. } = entry else { return None };
            entries.push_nemesis(process, &function, value, time)?;
            return Some(Scanned { content: Content::Nemesis, time, index });
        }
        // The reason for a failure may stand in the place of the value.
        if let (EntryType::Complete(outcome @ (Outcome::Fail | Outcome::Info)), Value::Keyword(_)) =
            (entry.kind, &entry.value)
        {
            if entry.error.is_some() && outcome == Outcome::Info {
                return None;
            }
            entry.error.get_or_insert(std::mem::take(&mut entry.value));
        }
        let content = Content::Client(line(&entry)?);
        if let Some(error) = entry.error {
            entries.set_error(error);
        }
        Some(Scanned { content, time, index })
    }
}

/// A cursor over the input. Each method consumes only the syntax that it recognizes.
#[derive(Clone, Copy)]
pub(super) struct Scanner<'t> {
    pub(super) rest: &'t [u8],
    pub(super) json: bool,
}

/// The next field of an operation map.
#[derive(Clone, Copy)]
enum Field {
    Type,
    Process,
    Function,
    Value,
    Time,
    Index,
    Key,
    Error,
    End,
}

/// The text before each value of the previous line, such as `, :process `. Most lines repeat this layout, so one
/// comparison identifies each field.
#[derive(Default)]
pub(super) struct Layout([Option<FieldPrefix>; 9]);

/// The text before a value, at most 16 bytes.
#[derive(Clone, Copy)]
struct FieldPrefix {
    text: u128,
    mask: u128,
    length: usize,
    to: Field,
}

/// The fields of an operation map. Each may occur at most once.
pub(super) struct Fields<'t, W, S> {
    pub(super) kind: Option<EntryType>,
    pub(super) function: Option<W>,
    pub(super) process: Option<u32>,
    pub(super) key: Option<u32>,
    pub(super) payload: Option<S>,
    pub(super) time: Option<i64>,
    pub(super) index: Option<i64>,
    pub(super) error: Option<&'t [u8]>,
}

fn once<T>(field: &mut Option<T>, value: Option<T>) -> Option<()> {
    (field.is_none() && value.is_some()).then(|| *field = value)
}

/// Parses the leading digits of eight bytes with SWAR, returning the number and its digit count (Lemire, "Number
/// Parsing at a Gigabyte per Second", 2021).
#[inline(always)]
fn leading_digits(bytes: [u8; 8]) -> (u64, usize) {
    const EACH: u64 = u64::from_le_bytes([1; 8]);
    let values = u64::from_le_bytes(bytes) ^ (EACH * u64::from(b'0'));
    let above_nine = (values | values.wrapping_add(EACH * 6)) & (EACH * 0xf0);
    let digits = above_nine.trailing_zeros() / 8;
    let ones = values.unbounded_shl(64 - 8 * digits);
    let pairs = (ones.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    (fours.wrapping_mul(10_000 << 32 | 1) >> 32, digits as usize)
}

impl<'t> Scanner<'t> {
    /// The next operation map; `None` if it needs the general reader.
    #[inline]
    pub(super) fn operation(&mut self, layout: &mut Layout, entries: &mut Entries) -> Option<Scanned<Line>> {
        // A local copy stays in the processor's registers.
        let mut ahead = *self;
        if let Some(fields) = ahead.scan_fields(layout, &Verb::NAMES, Scanner::payload)
            && let Fields {
                kind: Some(kind),
                function: Some(verb),
                process: Some(process),
                key,
                payload,
                time,
                index,
                error,
            } = fields
        {
            self.rest = ahead.rest;
            if let Some(name) = error {
                entries.set_error_name(name, self.json);
            }
            let line =
                Line { kind, verb, has_error: error.is_some(), process, key, payload: payload.unwrap_or_default() };
            return Some(Scanned { content: Content::Client(line), time, index });
        }
        self.scan_fallback(entries, Line::from_entry)
    }

    /// Takes the rest of the line, without its line break. `None` if it is not UTF-8.
    pub(super) fn rest_of_line(&mut self) -> Option<&'t str> {
        let (line, rest) = self.rest.split_at(memchr::memchr2(b'\n', b'\r', self.rest).unwrap_or(self.rest.len()));
        self.rest = rest;
        std::str::from_utf8(line).ok()
    }

    #[inline(always)]
    pub(super) fn is_at_end_of_line(&self) -> bool {
        matches!(self.byte(), None | Some(b'\n' | b'\r'))
    }

    /// Whether a number or a name ends here.
    #[inline(always)]
    fn is_at_delimiter(&self) -> bool {
        matches!(self.byte(), None | Some(b' ' | b',' | b'}' | b']' | b')' | b'\t' | b'\n' | b'\r'))
    }

    /// A keyword, or in JSON a string, of lower-case letters, digits and dashes.
    #[inline]
    pub(super) fn word(&mut self) -> Option<&'t [u8]> {
        if !self.eat_either(b"\"", b":") || !self.byte()?.is_ascii_lowercase() {
            return None;
        }
        let length = self.rest.iter().take_while(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-')).count();
        let (word, rest) = self.rest.split_at(length);
        self.rest = rest;
        (if self.json { self.eat(b"\"") } else { self.is_at_delimiter() }).then_some(word)
    }

    /// Skips whitespace between lines and returns the number of line breaks.
    #[inline]
    pub(super) fn skip_line_breaks(&mut self) -> usize {
        let mut ends = 0;
        while let [byte @ (b'\n' | b'\r' | b' '), rest @ ..] = self.rest {
            ends += usize::from(*byte == b'\n');
            self.rest = rest;
        }
        ends
    }

    /// Whether any input remains.
    #[inline]
    pub(super) fn has_more(&self) -> bool {
        !self.rest.is_empty()
    }

    #[inline]
    pub(super) fn byte(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    /// Consumes `text` if it is next. Inlining makes this a comparison with a constant.
    #[inline(always)]
    pub(super) fn eat(&mut self, text: &[u8]) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    /// Consumes `json` or `edn`, depending on the syntax.
    #[inline(always)]
    fn eat_either(&mut self, json: &[u8], edn: &[u8]) -> bool {
        if self.json { self.eat(json) } else { self.eat(edn) }
    }

    /// Consumes the separator between two elements.
    #[inline(always)]
    pub(super) fn separator(&mut self) -> Option<()> {
        if self.json && !self.eat(b",") {
            return None;
        }
        let before = self.rest.len();
        while self.eat(b" ") || (!self.json && self.eat(b",")) {}
        (self.json || self.rest.len() < before).then_some(())
    }

    /// Scans a non-negative integer that ends at a delimiter.
    #[inline(always)]
    pub(super) fn integer(&mut self) -> Option<u64> {
        let from = self.rest;
        let (mut number, digits) = from.first_chunk().map_or((0, 0), |eight| leading_digits(*eight));
        self.rest = &from[digits..];
        while let [digit @ b'0'..=b'9', rest @ ..] = self.rest {
            number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
            self.rest = rest;
        }
        let digits = from.len() - self.rest.len();
        let is_canonical = digits == 1 || (digits > 1 && digits < 19 && from[0] != b'0');
        (is_canonical && self.is_at_delimiter()).then_some(number)
    }

    #[inline(always)]
    pub(super) fn scalar(&mut self) -> Option<u32> {
        if self.byte() == Some(b'n') {
            let found = self.eat_either(b"null", b"nil");
            return (found && self.is_at_delimiter()).then_some(NIL);
        }
        self.integer().filter(|number| *number < VALUE_LIMIT).map(|number| number as u32 + 1)
    }

    #[inline(always)]
    pub(super) fn payload(&mut self) -> Option<PackedValue> {
        if !self.eat(b"[") {
            return self.scalar().map(PackedValue::one);
        }
        let first = self.scalar()?;
        self.separator()?;
        let payload = match self.eat(b"[") {
            false => PackedValue::Two(first, self.scalar()?),
            true => {
                let from = self.scalar()?;
                self.separator()?;
                let to = self.scalar()?;
                if !self.eat(b"]") {
                    return None;
                }
                PackedValue::Three(first, from, to)
            }
        };
        self.eat(b"]").then_some(payload)
    }

    /// Scans one of `names`, as an EDN keyword or a JSON string.
    #[inline(always)]
    pub(super) fn name<T: Copy>(&mut self, names: &[(&[u8], T)]) -> Option<T> {
        if !self.eat_either(b"\"", b":") {
            return None;
        }
        let (_, found) = names.iter().find(|(name, _)| self.eat(name))?;
        let ends = if self.json { self.eat(b"\"") } else { self.is_at_delimiter() };
        ends.then_some(*found)
    }

    /// Advances to the next value of a map, or past its end. `lead` caches the prefix from the previous line.
    #[inline(always)]
    fn field(&mut self, first: bool, lead: &mut Option<FieldPrefix>) -> Option<Field> {
        if let (Some(lead), Some(text)) = (&lead, self.rest.first_chunk())
            && u128::from_le_bytes(*text) & lead.mask == lead.text
        {
            self.rest = &self.rest[lead.length..];
            return Some(lead.to);
        }
        let (to, rest) = Scanner { rest: self.rest, json: self.json }.other_field(first)?;
        let length = self.rest.len() - rest.len();
        *lead = self.rest.first_chunk().filter(|_| length <= 16).map(|text| {
            let mask = u128::MAX >> (128 - 8 * length);
            FieldPrefix { text: u128::from_le_bytes(*text) & mask, mask, length, to }
        });
        self.rest = rest;
        Some(to)
    }

    /// The uncached path of `field`. Returns the field and the remaining input.
    #[cold]
    fn other_field(mut self, first: bool) -> Option<(Field, &'t [u8])> {
        const FIELDS: [(&[u8], Field); 8] = [
            (b"type", Field::Type),
            (b"process", Field::Process),
            (b"f", Field::Function),
            (b"value", Field::Value),
            (b"time", Field::Time),
            (b"index", Field::Index),
            (b"key", Field::Key),
            (b"error", Field::Error),
        ];
        match first {
            true => self.eat(b"{").then_some(())?,
            false if self.eat(b"}") => return Some((Field::End, self.rest)),
            false => self.separator()?,
        }
        let field = self.name(&FIELDS).filter(|_| self.eat_either(b":", b" "))?;
        while self.eat(b" ") {}
        Some((field, self.rest))
    }

    /// Scans an operation map in the common syntax.
    #[inline(always)]
    pub(super) fn scan_fields<W: Copy, S>(
        &mut self,
        layout: &mut Layout,
        functions: &[(&[u8], W)],
        mut value: impl FnMut(&mut Self) -> Option<S>,
    ) -> Option<Fields<'t, W, S>> {
        if !self.json {
            self.eat(b"#jepsen.history.Op");
        }
        let kind = None;
        let function = None;
        let process = None;
        let key = None;
        let payload = None;
        let time = None;
        let index = None;
        let mut fields = Fields { kind, function, process, key, payload, time, index, error: None };
        for (at, lead) in layout.0.iter_mut().enumerate() {
            match self.field(at == 0, lead)? {
                Field::Type => once(&mut fields.kind, self.name(&KINDS)),
                Field::Process => once(&mut fields.process, u32::try_from(self.integer()?).ok()),
                Field::Function => once(&mut fields.function, self.name(functions)),
                Field::Value => once(&mut fields.payload, value(self)),
                Field::Time => once(&mut fields.time, self.integer().map(|time| time as i64)),
                Field::Index => once(&mut fields.index, self.integer().map(|index| index as i64)),
                Field::Key => once(&mut fields.key, self.scalar().filter(|key| *key != NIL)),
                Field::Error => once(&mut fields.error, self.word()),
                // Trailing content needs the general parser.
                Field::End => return self.is_at_end_of_line().then_some(fields),
            }?;
        }
        None
    }

    /// Hands the line to the general parser. It must be one operation map or a comment.
    #[cold]
    pub(super) fn scan_fallback<L>(
        &mut self,
        entries: &mut Entries,
        line: impl FnOnce(&Entry) -> Option<L>,
    ) -> Option<Scanned<L>> {
        let text = self.rest_of_line()?;
        if !self.json && text.starts_with(';') {
            return Some(Scanned::untimed(Content::Nothing));
        }
        let syntax = if self.json { Syntax::Json } else { Syntax::Edn };
        let (entry, unused) = op_map::line_and_unused(&mut Parser::new(text, 0), syntax)?;
        // Only the general reader can tell whether such a number is a condition or a result.
        if echoes_argument(&entry.function)
            && unused.iter().any(|(name, cell)| cell.as_int().is_some() && !is_annotation(name))
        {
            return None;
        }
        entries.count_unused(unused.into_iter().map(|(name, _)| name).collect())?;
        Scanned::from_entry(entry, entries, line)
    }
}

impl PackedValue {
    #[inline]
    fn one(value: u32) -> PackedValue {
        if value == NIL { PackedValue::Nil } else { PackedValue::One(value) }
    }

    fn from_value(value: &Value) -> Option<PackedValue> {
        let scalar = |value: &Value| match value {
            Value::Nil => Some(NIL),
            Value::Int(number) => u64::try_from(*number).ok().filter(|n| *n < VALUE_LIMIT).map(|n| n as u32 + 1),
            _ => None,
        };
        match value {
            Value::Vector(parts) => match &parts[..] {
                [key, Value::Vector(pair)] => match &pair[..] {
                    [from, to] => Some(PackedValue::Three(scalar(key)?, scalar(from)?, scalar(to)?)),
                    _ => None,
                },
                [one, two] => Some(PackedValue::Two(scalar(one)?, scalar(two)?)),
                _ => None,
            },
            value => scalar(value).map(PackedValue::one),
        }
    }
}

impl Line {
    /// Converts an entry from the general parser, if the compact form can hold it.
    pub(super) fn from_entry(entry: &Entry) -> Option<Line> {
        let (_, verb) = Verb::NAMES.into_iter().find(|(name, _)| *name == entry.function.name().as_bytes())?;
        let ProcessLabel::Number(process) = entry.process else { return None };
        let payload = PackedValue::from_value(&entry.value)?;
        let key = match &entry.key {
            None => None,
            Some(key) => match PackedValue::from_value(key)? {
                PackedValue::One(key) => Some(key),
                _ => return None,
            },
        };
        let process = u32::try_from(process).ok()?;
        Some(Line { kind: entry.kind, verb, has_error: entry.error.is_some(), process, key, payload })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn swar_matches_scalar_parsing(digits in "[0-9]{0,8}", rest: [u8; 7]) {
            for next in 0..=u8::MAX {
                let bytes = *[digits.as_bytes(), &[next], &rest].concat().first_chunk().unwrap();
                let digits = bytes.iter().take_while(|byte| byte.is_ascii_digit());
                let one_by_one = digits.fold((0, 0), |(number, count), digit| (number * 10 + u64::from(digit - b'0'), count + 1));
                prop_assert_eq!(super::leading_digits(bytes), one_by_one);
            }
        }
    }
}
