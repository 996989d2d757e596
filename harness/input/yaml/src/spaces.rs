//! Finds the spaces that web pages and word processors substitute for ordinary ones.
//!
//! YAML takes them for text, so the error that they cause is usually on another line.

use crate::error::{Error, ErrorKind};
use crate::event::{Dialect, EventKind, Limits, Position, Span, without_bom};
use crate::meter;

/// The first non-ASCII space outside scalars and comments. It is the likely cause if a text cannot be used.
pub fn misplaced_space(text: &str, dialect: Dialect) -> Option<Error> {
    text.find(is_unusual_space)?;
    let repaired = text.replace(is_unusual_space, " ");
    let events: Vec<_> = meter::events(&repaired, dialect, Limits::DEFAULT).map_while(Result::ok).collect();
    let last_line = events.last()?.span.end.line;
    let scalars = events.iter().filter(|event| matches!(event.kind, EventKind::Scalar { .. }));
    let mut scalars = scalars.map(|event| event.span).peekable();
    for (line, characters) in (1..=last_line).zip(without_bom(text).lines()) {
        for (column, character) in (1..).zip(characters.chars()) {
            let position = Position { line, column };
            while scalars.next_if(|scalar| scalar.end <= position).is_some() {}
            match character {
                _ if scalars.peek().is_some_and(|scalar| scalar.start <= position) => {}
                '#' => break,
                space if is_unusual_space(space) => {
                    return Some(Error::new(Span::at(position), ErrorKind::Space(space)));
                }
                _ => {}
            }
        }
    }
    None
}

fn is_unusual_space(character: char) -> bool {
    let is_line_break = matches!(character, '\u{85}' | '\u{2028}' | '\u{2029}');
    character.is_whitespace() && !character.is_ascii() && !is_line_break
}
