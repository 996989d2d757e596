//! A part of a plain history once more, to tell all that there is to say of it: the operations on some keys.

use std::io::Read;

use super::{Feed, Imported, Options, Plain};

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
pub fn on_keys(from: &mut dyn Read, options: &Options, plain: &Plain, keys: &[u32]) -> Option<Part> {
    let mut wanted = vec![false; plain.keys];
    for key in keys {
        *wanted.get_mut(*key as usize)? = true;
    }
    let mut text = crate::formats::open(Box::new(from), options).ok()?;
    let mut feed = Feed::new(super::BLOCK, options, false);
    let (mut kept, mut numbers, mut count) = (Vec::new(), Vec::new(), 0);
    let mut entries = plain.index.iter();
    loop {
        let block = feed.next(&mut text)?;
        if block.is_empty() {
            break;
        }
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', &block).chain([block.len()]) {
            let line = &block[std::mem::replace(&mut start, end + 1)..end];
            if !line.iter().all(|byte| matches!(byte, b'\r' | b' ')) {
                let Indexed(entry) = entries.next()?;
                let invokes = entry & 1 == 1;
                if wanted.get((entry >> 1) as usize) == Some(&true) {
                    numbers.extend(invokes.then_some(count));
                    kept.extend_from_slice(line);
                }
                count += usize::from(invokes);
            }
            // Those that are kept stay at their lines.
            if end < block.len() {
                kept.push(b'\n');
            }
        }
    }
    let options = Options { format: Some(plain.examples.format), ..options.clone() };
    let history = crate::formats::read(&kept[..], &options).ok()?;
    (entries.len() == 0 && history.operations.len() == numbers.len()).then_some(Part { history, numbers })
}
