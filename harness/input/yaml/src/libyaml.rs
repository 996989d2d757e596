//! Events from libyaml. `serde_yaml` uses this parser, and the YAML libraries of Go and Python share its syntax.

#![expect(unsafe_code, reason = "serde_yaml does not expose positions, and libyaml has a C interface")]

use std::ffi::CStr;
use std::mem::MaybeUninit;

use libyaml_rs as sys;

use crate::error::{Error, ErrorKind};
use crate::event::{Event, EventKind, Position, Span};

pub(crate) struct Parser<'a> {
    /// Initialized, and owned by this value. It points to itself and to `text`, so it must not move.
    raw: *mut sys::yaml_parser_t,
    text: &'a str,
}

impl<'a> Parser<'a> {
    pub(crate) fn new(text: &'a str) -> Parser<'a> {
        let raw = Box::into_raw(Box::<sys::yaml_parser_t>::new_uninit()).cast();
        // SAFETY: `raw` has room for a parser, which the first call initializes. `text` outlives the parser.
        unsafe {
            assert!(sys::yaml_parser_initialize(raw).ok, "out of memory");
            sys::yaml_parser_set_encoding(raw, sys::YAML_UTF8_ENCODING);
            sys::yaml_parser_set_input_string(raw, text.as_ptr(), text.len() as u64);
        }
        Parser { raw, text }
    }

    fn error(&self) -> Error {
        // SAFETY: the parser is initialized, and no call into it is in progress.
        let parser = unsafe { &*self.raw };
        // SAFETY: both messages are null or static C strings.
        let [problem, context] = [parser.problem, parser.context].map(|message| unsafe { string(message.cast()) });
        let mut message = problem.unwrap_or_default();
        message.extend(context.map(|context| format!(" ({context} from line {})", parser.context_mark.line + 1)));
        // A forbidden character is reported by its offset alone.
        let before = self.text.get(..parser.problem_offset as usize).filter(|_| parser.error == sys::YAML_READER_ERROR);
        let start = before.map_or(position(parser.problem_mark), |before| Position {
            line: before.split('\n').count(),
            column: before.chars().rev().take_while(|c| *c != '\n').count() + 1,
        });
        Error::new(Span::at(start), ErrorKind::Syntax(message))
    }
}

impl Iterator for Parser<'_> {
    type Item = Result<Event, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut raw = MaybeUninit::uninit();
        // SAFETY: the parser is initialized. A successful call initializes the event, which is freed after its last use.
        let (kind, event) = unsafe {
            if !sys::yaml_parser_parse(self.raw, raw.as_mut_ptr()).ok {
                return Some(Err(self.error()));
            }
            let converted = (raw.assume_init_ref().type_, convert(raw.assume_init_ref()));
            sys::yaml_event_delete(raw.as_mut_ptr());
            converted
        };
        if kind == sys::YAML_STREAM_START_EVENT { self.next() } else { event.map(Ok) }
    }
}

impl Drop for Parser<'_> {
    fn drop(&mut self) {
        // SAFETY: `new` allocated the parser as this box and initialized it. Nothing uses it afterwards.
        unsafe {
            sys::yaml_parser_delete(self.raw);
            drop(Box::from_raw(self.raw.cast::<MaybeUninit<sys::yaml_parser_t>>()));
        }
    }
}

/// Returns `None` for the start and the end of the stream.
///
/// # Safety
/// The event must come from the parser, and must not have been freed.
unsafe fn convert(event: &sys::yaml_event_t) -> Option<Event> {
    let data = &event.data;
    // SAFETY: each arm reads the member of the union that the type selects. Anchors and tags are null or C strings,
    // and a scalar's value has `length` bytes.
    let (kind, anchor, tag) = unsafe {
        match event.type_ {
            sys::YAML_DOCUMENT_START_EVENT => (EventKind::DocumentStart, None, None),
            sys::YAML_DOCUMENT_END_EVENT => (EventKind::DocumentEnd, None, None),
            sys::YAML_SCALAR_EVENT => {
                let bytes = std::slice::from_raw_parts(data.scalar.value, data.scalar.length as usize);
                let plain = data.scalar.style == sys::YAML_PLAIN_SCALAR_STYLE;
                let kind = EventKind::Scalar { text: String::from_utf8_lossy(bytes).into_owned(), plain };
                (kind, string(data.scalar.anchor), string(data.scalar.tag))
            }
            sys::YAML_ALIAS_EVENT => (EventKind::Alias(string(data.alias.anchor).unwrap_or_default()), None, None),
            sys::YAML_SEQUENCE_START_EVENT => {
                (EventKind::ListStart, string(data.sequence_start.anchor), string(data.sequence_start.tag))
            }
            sys::YAML_MAPPING_START_EVENT => {
                (EventKind::MapStart, string(data.mapping_start.anchor), string(data.mapping_start.tag))
            }
            sys::YAML_SEQUENCE_END_EVENT | sys::YAML_MAPPING_END_EVENT => (EventKind::CollectionEnd, None, None),
            _ => return None,
        }
    };
    Some(Event { kind, span: Span { start: position(event.start_mark), end: position(event.end_mark) }, anchor, tag })
}

/// # Safety
/// The pointer must be null or point to a C string.
unsafe fn string(pointer: *const u8) -> Option<String> {
    // SAFETY: guaranteed by the caller.
    (!pointer.is_null()).then(|| unsafe { CStr::from_ptr(pointer.cast()) }.to_string_lossy().into_owned())
}

fn position(mark: sys::yaml_mark_t) -> Position {
    Position { line: mark.line as usize + 1, column: mark.column as usize + 1 }
}
