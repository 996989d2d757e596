//! Parser events with their positions, within limits.

use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScanError, Span};

use crate::{Exceeded, Limits, MAX_DEPTH, Size, without_bom};

/// Why [`events`] stopped early.
#[derive(Debug)]
pub enum EventError {
    /// The text is not YAML. Holds the parser's message.
    Syntax(Span, String),
    /// The text exceeds a limit.
    Limit(Span, Exceeded),
}

impl From<ScanError> for EventError {
    fn from(error: ScanError) -> EventError {
        let span = Span::empty(*error.marker());
        // The parser has a depth limit of its own, which it can reach while it looks ahead.
        match error.info().contains("recursion limit") {
            true => EventError::Limit(span, Exceeded::Depth),
            false => EventError::Syntax(span, error.info().into()),
        }
    }
}

/// The events of `text`, ending with the first error. Aliases are counted in full but not expanded.
pub fn events(text: &str, limits: Limits) -> impl Iterator<Item = Result<(Event<'_>, Span), EventError>> {
    let mut meter = Meter::default();
    let checked = Parser::new_from_str(without_bom(text)).map(move |next| {
        let (event, span) = next?;
        let admitted = meter.count(&event).and_then(|()| limits.admit(meter.total));
        admitted.map(|()| (event, span)).map_err(|exceeded| EventError::Limit(span, exceeded))
    });
    checked.scan(false, |failed, next| (!std::mem::replace(failed, next.is_err())).then_some(next)).fuse()
}

/// A list or map that has not ended yet.
struct Open {
    anchor: usize,
    /// The total before its start.
    before: Size,
    /// The levels of nesting in its deepest item so far.
    item_depth: usize,
}

/// The expanded size of the events seen so far.
#[derive(Default)]
struct Meter {
    total: Size,
    open: Vec<Open>,
    /// The size and levels of nesting of each complete anchored value.
    anchors: HashMap<usize, (Size, usize)>,
}

impl Meter {
    fn count(&mut self, event: &Event<'_>) -> Result<(), Exceeded> {
        let before = self.total;
        match event {
            Event::Scalar(text, _, anchor, _) => {
                self.add(Size { values: 1, bytes: text.len() }, 0)?;
                self.complete(*anchor, before, 0);
            }
            Event::Alias(anchor) => {
                let (size, depth) = *self.anchors.get(anchor).ok_or(Exceeded::Cycle)?;
                self.add(size, depth)?;
                self.complete(0, before, depth);
            }
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                self.add(Size { values: 1, bytes: 0 }, 1)?;
                self.open.push(Open { anchor: *anchor, before, item_depth: 0 });
            }
            Event::SequenceEnd | Event::MappingEnd => {
                if let Some(open) = self.open.pop() {
                    self.complete(open.anchor, open.before, open.item_depth + 1);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn add(&mut self, size: Size, depth: usize) -> Result<(), Exceeded> {
        self.total = Size { values: self.total.values + size.values, bytes: self.total.bytes + size.bytes };
        if self.open.len() + depth > MAX_DEPTH { Err(Exceeded::Depth) } else { Ok(()) }
    }

    /// Records the end of a value. Anchor 0 means none.
    fn complete(&mut self, anchor: usize, before: Size, depth: usize) {
        if anchor != 0 {
            let size = Size { values: self.total.values - before.values, bytes: self.total.bytes - before.bytes };
            self.anchors.insert(anchor, (size, depth));
        }
        if let Some(parent) = self.open.last_mut() {
            parent.item_depth = parent.item_depth.max(depth);
        }
    }
}
