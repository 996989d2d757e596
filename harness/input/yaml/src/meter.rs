//! Measures the expanded size of a document while it is parsed.

use std::collections::HashMap;

use crate::error::{Error, ErrorKind};
use crate::event::{Dialect, Event, EventKind, Limits, MAX_DEPTH, without_bom};
use crate::{libyaml, saphyr};

pub(crate) type Events<'a> = Box<dyn Iterator<Item = Result<Event, Error>> + 'a>;

/// The events of `text`, ending with the first error. Aliases are counted in full but not expanded, and each refers to
/// a complete value.
pub(crate) fn events(text: &str, dialect: Dialect, limits: Limits) -> Events<'_> {
    let parsed: Events<'_> = match dialect {
        Dialect::Scenario => Box::new(saphyr::events(without_bom(text))),
        Dialect::Compose | Dialect::Config => Box::new(libyaml::Parser::new(without_bom(text))),
    };
    let mut meter = Meter { limits, total: Size::default(), open: Vec::new(), anchors: HashMap::new() };
    let checked = parsed.map(move |event| {
        let event = event?;
        meter.count(&event).map_err(|kind| Error::new(event.span, kind))?;
        Ok(event)
    });
    Box::new(checked.scan(false, |failed, next| (!std::mem::replace(failed, next.is_err())).then_some(next)).fuse())
}

/// The quantities that [`Limits`] bound.
#[derive(Clone, Copy, Default)]
struct Size {
    values: usize,
    bytes: usize,
}

/// A list or map that has not ended yet.
struct Open {
    anchor: Option<String>,
    /// The total before its start.
    before: Size,
    /// The levels of nesting in its deepest item so far.
    item_depth: usize,
}

struct Meter {
    limits: Limits,
    total: Size,
    open: Vec<Open>,
    /// The size and levels of nesting of each anchored value, or `None` until it is complete.
    anchors: HashMap<String, Option<(Size, usize)>>,
}

impl Meter {
    fn count(&mut self, event: &Event) -> Result<(), ErrorKind> {
        let before = self.total;
        let tag_bytes = event.tag.as_ref().map_or(0, String::len);
        match &event.kind {
            EventKind::DocumentStart | EventKind::DocumentEnd => self.anchors.clear(),
            EventKind::Scalar { text, .. } => {
                self.add(Size { values: 1, bytes: text.len() + tag_bytes }, 0)?;
                self.complete(event.anchor.clone(), before, 0);
            }
            EventKind::Alias(anchor) => {
                let known = self.anchors.get(anchor).ok_or_else(|| ErrorKind::Syntax("unknown anchor".into()))?;
                let (size, depth) = known.ok_or(ErrorKind::Cycle)?;
                self.add(size, depth)?;
                self.complete(None, before, depth);
            }
            EventKind::ListStart | EventKind::MapStart => {
                self.add(Size { values: 1, bytes: tag_bytes }, 1)?;
                self.anchors.extend(event.anchor.clone().map(|anchor| (anchor, None)));
                self.open.push(Open { anchor: event.anchor.clone(), before, item_depth: 0 });
            }
            EventKind::CollectionEnd => {
                if let Some(open) = self.open.pop() {
                    self.complete(open.anchor, open.before, open.item_depth + 1);
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, size: Size, depth: usize) -> Result<(), ErrorKind> {
        self.total = Size { values: self.total.values + size.values, bytes: self.total.bytes + size.bytes };
        if self.open.len() + depth > MAX_DEPTH {
            return Err(ErrorKind::TooDeep);
        }
        let fits = self.total.values <= self.limits.values && self.total.bytes <= self.limits.text_mib << 20;
        if fits { Ok(()) } else { Err(ErrorKind::TooLarge(self.limits)) }
    }

    /// Records the end of a value.
    fn complete(&mut self, anchor: Option<String>, before: Size, depth: usize) {
        let size = Size { values: self.total.values - before.values, bytes: self.total.bytes - before.bytes };
        self.anchors.extend(anchor.map(|anchor| (anchor, Some((size, depth)))));
        if let Some(parent) = self.open.last_mut() {
            parent.item_depth = parent.item_depth.max(depth);
        }
    }
}
