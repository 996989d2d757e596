//! Events from saphyr, a parser of YAML 1.2.

use saphyr_parser::{Event as Raw, Marker, Parser, ScalarStyle, ScanError};

use crate::error::{Error, ErrorKind};
use crate::event::{Event, EventKind, Position, Span};

pub(crate) fn events(text: &str) -> impl Iterator<Item = Result<Event, Error>> {
    Parser::new_from_str(text).filter_map(|next| next.map(convert).map_err(error).transpose())
}

fn convert((event, span): (Raw<'_>, saphyr_parser::Span)) -> Option<Event> {
    let (kind, anchor, tag) = match event {
        Raw::DocumentStart(_) => (EventKind::DocumentStart, 0, None),
        Raw::DocumentEnd => (EventKind::DocumentEnd, 0, None),
        Raw::Scalar(text, style, anchor, tag) => {
            (EventKind::Scalar { text: text.into_owned(), plain: style == ScalarStyle::Plain }, anchor, tag)
        }
        Raw::Alias(anchor) => (EventKind::Alias(anchor.to_string()), 0, None),
        Raw::SequenceStart(anchor, tag) => (EventKind::ListStart, anchor, tag),
        Raw::MappingStart(anchor, tag) => (EventKind::MapStart, anchor, tag),
        Raw::SequenceEnd | Raw::MappingEnd => (EventKind::CollectionEnd, 0, None),
        _ => return None,
    };
    Some(Event {
        kind,
        span: Span { start: position(&span.start), end: position(&span.end) },
        // The parser numbers anchors from 1.
        anchor: (anchor != 0).then(|| anchor.to_string()),
        tag: tag.map(|tag| format!("{}{}", tag.handle, tag.suffix)),
    })
}

fn error(error: ScanError) -> Error {
    // The parser has a depth limit of its own, which it can reach while it looks ahead.
    let is_too_deep = error.info().contains("recursion limit");
    let kind = if is_too_deep { ErrorKind::TooDeep } else { ErrorKind::Syntax(error.info().into()) };
    Error::new(Span::at(position(error.marker())), kind)
}

fn position(marker: &Marker) -> Position {
    Position { line: marker.line(), column: marker.col() + 1 }
}
