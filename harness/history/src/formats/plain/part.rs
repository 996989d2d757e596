//! A part of a plain history once more, to tell all that there is to say of it: the operations on some keys.

use std::io::{BufRead, BufReader, Read};

use super::{Imported, Options, Plain};

/// What has to be known of an entry to pass over it unread: the number of its key, twice, and one more if it invokes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Indexed(u32);

impl Indexed {
    /// One of no client.
    pub(super) const OTHER: Indexed = Indexed::completion(u32::MAX >> 1);

    pub(super) const fn invocation(key: u32) -> Indexed {
        Indexed(key << 1 | 1)
    }

    pub(super) const fn completion(key: u32) -> Indexed {
        Indexed(key << 1)
    }
}

/// Some of a history's operations.
#[derive(Debug)]
pub struct Part {
    /// They, as they would have been read otherwise, at their own lines.
    pub history: Imported,
    /// Which operation of the whole history each is.
    pub numbers: Vec<usize>,
}

/// Reads the operations on some keys of a history of registers that [`read`](super::read) took, whose text is here
/// again. `keys` are their numbers in it. `None`: it has no keys, has several entries on a line, or is another
/// text by now.
pub fn on_keys(from: impl Read, options: &Options, plain: &Plain, keys: &[u32]) -> Option<Part> {
    let mut wanted = vec![false; plain.keys];
    for key in keys {
        *wanted.get_mut(*key as usize)? = true;
    }
    let text = crate::formats::open(from, options).ok()?.take(options.max_bytes);
    let mut text = BufReader::with_capacity(super::BLOCK / 4, text);
    let (mut kept, mut numbers, mut count) = (Vec::new(), Vec::new(), 0);
    let mut entries = plain.index.iter();
    loop {
        let start = kept.len();
        if text.read_until(b'\n', &mut kept).ok()? == 0 {
            break;
        }
        if kept[start..].iter().all(|byte| matches!(byte, b'\n' | b'\r' | b' ')) {
            continue;
        }
        let Indexed(entry) = entries.next()?;
        let invokes = entry & 1 == 1;
        if wanted.get((entry >> 1) as usize) == Some(&true) {
            numbers.extend(invokes.then_some(count));
        } else {
            // The others stay at their lines.
            kept.truncate(start);
            kept.push(b'\n');
        }
        count += usize::from(invokes);
    }
    let options = Options { format: Some(plain.examples.format), ..options.clone() };
    let history = crate::formats::read(&kept[..], &options).ok()?;
    (entries.len() == 0 && history.operations.len() == numbers.len()).then_some(Part { history, numbers })
}
