//! Runs each row of the manual's table of durability on both models, and on ext4.

use duress_disk::{Model, PowerCut};
use libc::{O_DIRECT, O_TRUNC};

use super::PAUSE;
use super::real::{EXT4, RealFileSystem};
use super::reference::State;
use super::run::{Interpreter, Outcome};
use super::sequence::{KEEP_SIZE, PAGE, PUNCH, Step};

pub(super) fn text() -> String {
    std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/faults/disk-model.md")).unwrap()
}

/// "The file" is in slot 0, and "the directory" is the root.
fn steps(phrase: &str) -> Vec<Step> {
    use Step::*;
    let write = |slot, at: usize| Write(slot, at..at + 4, b'x');
    match phrase {
        "write" => vec![write(0, 0)],
        "`O_DIRECT` append" => vec![Open(0, "a", O_DIRECT, 9), write(0, 3 * PAGE)],
        "append within the last block" => vec![write(0, 3 * PAGE - 6)],
        "append a new block" => vec![write(2, 0)],
        "truncate" => vec![Truncate(0, PAGE)],
        "punch a hole" => vec![Allocate(0, 0..PAGE, PUNCH)],
        "create" => vec![Open(0, "c", 0, 9)],
        "rename" => vec![Rename("a", "c")],
        "move a directory" => vec![Rename("e", "d/e")],
        "write a new file, and rename it over an old one" => vec![Open(0, "c", 0, 9), write(0, 0), Rename("c", "a")],
        "truncate to zero, write and close" => vec![Open(0, "a", O_TRUNC, 9), write(0, 0), Close(0)],

        "nothing" => Vec::new(),
        "`fsync` of the file" => vec![Fsync(0)],
        "`fdatasync` of the file" => vec![Fdatasync(0)],
        "`fsync` of the directory" => vec![SyncDirectory(".")],
        "`O_DSYNC` write to the same page" => vec![write(3, 8)],
        "`O_DSYNC` write to another page" => vec![write(3, PAGE)],
        "`msync` of the same page" => vec![Store("a", 8..9, b'x', 0..PAGE)],
        "`msync` of another page" => vec![Store("a", PAGE..PAGE + 1, b'x', PAGE..2 * PAGE)],
        "failed `fsync`, then `fsync`" => vec![Failing(Box::new(Fsync(0))), Fsync(0)],
        "`syncfs`" => vec![Syncfs(1)],
        "append to another file, and `fdatasync`" => vec![write(1, 10), Fdatasync(1)],
        "overwrite in another file, and `fsync`" => vec![write(1, 0), Fsync(1)],
        "overwrite in another file, and `fdatasync`" => vec![write(1, 0), Fdatasync(1)],
        _ => panic!("no steps for {phrase:?}"),
    }
}

pub(crate) fn the_manual_describes_both_models_and_ext4_as_root() {
    let interpreter = Interpreter::compile();
    let manual = text();
    let mut real = RealFileSystem::new(interpreter.scratch(), EXT4);
    let table = manual.lines().skip_while(|line| !line.starts_with("| change | followed by")).skip(2);
    let rows: Vec<&str> = table.take_while(|line| !line.is_empty()).collect();
    assert!(rows.len() > 20);
    // The steps after a change sync their own writes, so any difference is a loss of the change. After a failed sync,
    // the cache may have dropped the change too.
    let fate = |outcome: Outcome| match outcome.left.unwrap() {
        left if State::parse(&left) == outcome.reference.visible() => "kept",
        left if left == outcome.seen.replace('x', ".") => "zeros",
        _ => "lost",
    };
    let mut wrong = Vec::new();
    for row in rows {
        let ["", change, then, ext4, posix, ""] = row.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
            panic!("{row}");
        };
        let steps = [steps(change), steps(then)].concat();
        let ours = |model, is_cached| fate(interpreter.run_on_disk(&steps, model, PowerCut::default(), is_cached));
        let found = [Model::Ext4, Model::Posix].map(|model| [ours(model, false), ours(model, true)]);
        let on_ext4 = fate(real.run(&interpreter, &steps, 20 * PAUSE));
        if (found, on_ext4) != ([[ext4; 2], [posix; 2]], ext4) {
            wrong.push(format!("{row} is {found:?} in the models, and {on_ext4} on ext4"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");

    // A full disk accepts writes into reserved space and into the last block, but not into a hole.
    let mut steps = vec![Step::Allocate(2, 0..PAGE, KEEP_SIZE), Step::Fill, Step::Truncate(1, 3 * PAGE)];
    steps.extend([(2, 0), (1, 10), (1, 2 * PAGE)].map(|(slot, at)| Step::Write(slot, at..at + 1, b'x')));
    for outcome in [
        real.run(&interpreter, &steps, PAUSE),
        interpreter.run_on_disk(&steps, Model::Ext4, PowerCut::default(), false),
    ] {
        let results: Vec<i64> = outcome.results.iter().map(|(_, result)| *result).collect();
        assert!(results.ends_with(&[0, 1, 1, -i64::from(libc::ENOSPC)]), "{results:?}");
    }
}
