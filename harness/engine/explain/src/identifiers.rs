//! Follows an ID or a file that a failure names, for a violation without operations.

use std::collections::BTreeSet;

use duress_stream::{Detail, Message, Payload};

use crate::selection::Selection;

const MAX_EVENTS: usize = 4;
/// A shorter word occurs by chance.
const MIN_ID_LENGTH: usize = 12;
/// Each candidate costs a search of the stream.
const MAX_CANDIDATES: usize = 8;

/// Adds the earlier events of the first identifier that has any, going back from the last line that has been chosen.
pub(crate) fn follow(selection: &mut Selection<'_>) {
    let mut candidates = Vec::new();
    for position in selection.positions().into_iter().rev() {
        if let Detail::Log { text, .. } | Detail::TestOutput { text, .. } = &selection.stream.events()[position].detail
        {
            candidates.extend(identifiers(text).map(|identifier| (position, identifier)));
        }
    }
    for (position, identifier) in candidates.into_iter().take(MAX_CANDIDATES) {
        let found = first_uses(selection, identifier, position);
        if !found.is_empty() {
            for position in found {
                selection.add(position);
            }
            return;
        }
    }
}

/// The absolute paths in a line, and its long words of hexadecimal digits, such as UUIDs.
fn identifiers(line: &str) -> impl Iterator<Item = &str> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    let is_id = |word: &str| word.len() >= MIN_ID_LENGTH && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    let words = line.split(move |c| !is_part(c)).map(|word| word.trim_end_matches('.'));
    words.filter(move |word| word.starts_with('/') || (is_id(word) && word.contains(char::is_numeric)))
}

/// The positions of each host's first call on the file, or of the first message with the ID on each link.
fn first_uses(selection: &Selection<'_>, identifier: &str, before: usize) -> Vec<usize> {
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    for (position, event) in selection.at(0..before) {
        let receiver = match &event.detail {
            Detail::Disk { call, .. } if call.path == identifier => None,
            Detail::Message(Message { to, payload: Payload::Data(data), .. })
                if !identifier.starts_with('/') && data.contains(identifier) =>
            {
                Some(to)
            }
            _ => continue,
        };
        if seen.insert((&event.host, receiver)) {
            found.push(position);
        }
        if found.len() == MAX_EVENTS {
            break;
        }
    }
    found
}
