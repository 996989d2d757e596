//! Generates sequences of file operations, in the syntax of `steps.c`. The end-to-end tests compile this file too.

use std::fmt;
use std::ops::Range;

use duress_core::seed::Seed;
use nix::libc::{self, O_APPEND, O_DIRECT, O_DSYNC, O_SYNC, O_TRUNC};

/// Offsets and lengths count cells of 128 bytes.
pub(crate) const SECTOR: usize = 4;
pub(crate) const PAGE: usize = 32;

pub(crate) const KEEP_SIZE: i32 = libc::FALLOC_FL_KEEP_SIZE;
pub(crate) const PUNCH: i32 = libc::FALLOC_FL_PUNCH_HOLE | KEEP_SIZE;
const ZERO: i32 = libc::FALLOC_FL_ZERO_RANGE;

/// The place of a descriptor.
pub(crate) type Slot = usize;
pub(crate) type Path = &'static str;
/// Identifies a file or a directory, and is below 64. The root has 0.
pub(crate) type Id = usize;

#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Opens a file with additional flags, or creates it with this ID.
    Open(Slot, Path, i32, Id),
    Close(Slot),
    Write(Slot, Range<usize>, u8),
    /// Maps a file, stores into the first range and calls `msync` on the second.
    Store(Path, Range<usize>, u8, Range<usize>),
    Truncate(Slot, usize),
    Allocate(Slot, Range<usize>, i32),
    MakeDirectory(Path, Id),
    Remove(Path),
    Link(Path, Path),
    Rename(Path, Path),
    Exchange(Path, Path),
    Fsync(Slot),
    Fdatasync(Slot),
    SyncFileRange(Slot),
    SyncDirectory(Path),
    Syncfs(Slot),
    Sync,
    /// The device fails during this sync, or synchronous write.
    Failing(Box<Step>),
    /// Syncs, and leaves no free space from here on.
    Fill,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cells = |range: &Range<usize>| format!("{} {}", range.start, range.len());
        match self {
            Step::Open(slot, path, flags, id) => write!(f, "open {slot} {path} {flags} {id}"),
            Step::Close(slot) => write!(f, "close {slot}"),
            Step::Write(slot, range, value) => write!(f, "write {slot} {} {value}", cells(range)),
            Step::Store(path, range, value, sync) => write!(f, "store {path} {} {value} {}", cells(range), cells(sync)),
            Step::Truncate(slot, length) => write!(f, "truncate {slot} {length}"),
            Step::Allocate(slot, range, mode) => write!(f, "allocate {slot} {} {mode}", cells(range)),
            Step::MakeDirectory(path, id) => write!(f, "mkdir {path} {id}"),
            Step::Remove(path) => write!(f, "remove {path}"),
            Step::Link(from, to) => write!(f, "link {from} {to}"),
            Step::Rename(from, to) => write!(f, "rename {from} {to}"),
            Step::Exchange(one, other) => write!(f, "exchange {one} {other}"),
            Step::Fsync(slot) => write!(f, "fsync {slot}"),
            Step::Fdatasync(slot) => write!(f, "fdatasync {slot}"),
            Step::SyncFileRange(slot) => write!(f, "sync_file_range {slot}"),
            Step::SyncDirectory(path) => write!(f, "syncdir {path}"),
            Step::Syncfs(slot) => write!(f, "syncfs {slot}"),
            Step::Sync | Step::Fill => write!(f, "sync ."),
            Step::Failing(step) => step.fmt(f),
        }
    }
}

/// Precedes every sequence. It leaves three durable files, of which `a` is open twice.
pub(crate) const SET_UP: [Step; 11] = [
    Step::MakeDirectory("d", 1),
    Step::MakeDirectory("e", 2),
    Step::Open(0, "a", 0, 3),
    Step::Open(1, "b", 0, 4),
    Step::Open(2, "d/a", 0, 5),
    Step::Open(3, "a", O_DSYNC, 3),
    // Separate writes keep the pages out of one large folio, which would be written back as a whole.
    Step::Write(0, 0..PAGE, b'0'),
    Step::Write(0, PAGE..2 * PAGE, b'0'),
    Step::Write(0, 2 * PAGE..3 * PAGE - 6, b'0'),
    Step::Write(1, 0..10, b'0'),
    Step::Sync,
];

const FILES: [Path; 10] = ["a", "a", "b", "b", "c", "d/a", "d/b", "e/a", "f/a", "d/e/a"];
const DIRECTORIES: [Path; 7] = ["d", "d", "e", "e", "f", "d/e", "e/d"];

/// Up to 24 steps. A sequence favours either names or contents, and two in five have a fault.
pub(crate) fn generate(seed: Seed) -> Vec<Step> {
    let setting = |topic, bound| seed.derive("settings").decide(&[topic]).below(bound) as usize;
    let length = 4 + setting(0, 21);
    let name_share = [10, 30, 70][setting(1, 3)];
    let fault = setting(2, 5);
    let mut steps = Vec::new();
    while steps.len() < length {
        let number = steps.len();
        let below = |topic, bound: usize| seed.decide(&[number as u64, topic]).below(bound as u64) as usize;
        let file = |topic| FILES[below(topic, FILES.len())];
        let directory = |topic| DIRECTORIES[below(topic, DIRECTORIES.len())];
        let slot = below(0, 4);
        let id = 10 + number;
        let value = b'a' + number as u8;
        let unit = [1, 1, SECTOR, PAGE][below(1, 4)];
        let start = below(2, 4 * PAGE) / unit * unit;
        let range = start..start + (1 + below(3, [6, 2 * PAGE][below(4, 2)])).next_multiple_of(unit);
        let flags = [0, 0, 0, O_TRUNC, O_APPEND, O_DSYNC, O_SYNC, O_DIRECT, O_DIRECT | O_DSYNC, O_APPEND | O_DSYNC];
        let step = match (below(5, 100) < name_share, below(6, 20)) {
            _ if fault == 0 && number == length / 2 => Step::Fill,
            _ if fault == 1 && below(9, 6) == 0 => {
                let write = Step::Write(slot, range, value);
                steps.push(write.clone());
                Step::Failing(Box::new(if slot == 3 { write } else { Step::Fsync(slot) }))
            }
            (_, 0..2) => Step::Open(slot, file(7), flags[below(8, flags.len())], id),
            (_, 2) => Step::Fsync(slot),
            (_, 3) => Step::Fdatasync(slot),
            (true, 4..8) => Step::Rename(file(7), file(8)),
            (true, 8..11) => Step::Rename(directory(7), directory(8)),
            (true, 11) => Step::Exchange(file(7), [file(8), directory(8)][slot % 2]),
            (true, 12) => Step::Link(file(7), file(8)),
            (true, 13..15) => Step::Remove([file(7), directory(7)][slot % 2]),
            (true, 15) => Step::MakeDirectory(directory(7), id),
            (true, 16) => Step::Close(slot),
            (true, _) => Step::SyncDirectory(if slot == 0 { "." } else { directory(7) }),
            (false, 4..6) => Step::Truncate(slot, start),
            (false, 6..9) => Step::Allocate(slot, range, [0, KEEP_SIZE, PUNCH, ZERO, ZERO | KEEP_SIZE][below(7, 5)]),
            (false, 9..11) => Step::Store(file(7), range, value, slot * PAGE..(slot + below(8, 3)) * PAGE),
            (false, 11) => [Step::Sync, Step::Syncfs(slot), Step::SyncFileRange(slot)][below(7, 3)].clone(),
            (false, _) => Step::Write(slot, range, value),
        };
        steps.push(step);
    }
    steps
}
