//! The fuzzers' entry points. Each accepts any bytes, so a panic is a bug. `checkers/tests/it/catalog/corpus.rs` runs
//! the stored corpus through them.

use duress_catalog::models;
use duress_checker_api::{Budget, Run, Settings};
use duress_core::history::{Outcome, operations};
use duress_formats::{Format, Imported, Keys, Options, read, write};

/// The maximum number of operations to check, because the searches may be exponential.
const MAX_CHECKED: usize = 16;

/// Detects the format and the compression.
pub fn any(bytes: &[u8]) {
    read_as(None, bytes);
}

/// EDN, Porcupine's text included.
pub fn edn(bytes: &[u8]) {
    read_as(Some(Format::Edn), bytes);
    read_as(Some(Format::Porcupine), bytes);
}

/// Operation maps in JSON.
pub fn json(bytes: &[u8]) {
    read_as(Some(Format::Json), bytes);
}

/// Jepsen's log and `history.txt`.
pub fn columns(bytes: &[u8]) {
    read_as(Some(Format::JepsenLog), bytes);
    read_as(Some(Format::HistoryText), bytes);
}

/// Records, calls and transactions by session.
pub fn records(bytes: &[u8]) {
    for format in [Format::Records, Format::Csv, Format::Calls, Format::Intervals, Format::Plume, Format::Sessions] {
        read_as(Some(format), bytes);
    }
}

/// The formats that are recognized by their first bytes. Mutations rarely keep those, so each is put in front.
pub fn binary(bytes: &[u8]) {
    const PREFIXES: [&[u8]; 6] = [
        // xz: a stream header without checks, and a block header.
        b"\xfd7zXZ\0\0\0\xff\x12\xd9\x41\x02\0\x21\x01\x0c\0\0\0\x8f\x98\x41\x9c",
        // UTF-16 in both byte orders.
        b"\xff\xfe",
        b"\xfe\xff",
        // Cobra's log, dbcop's bincode and dbcop's JSON.
        b"S\0\0\0\0\0\0\0\x01",
        b"S\0\0\0\0\0\0\0\x02\0",
        b"[[{\"events\":",
    ];
    for prefix in PREFIXES {
        match read(&[prefix, bytes].concat(), &Options { max_bytes: 1 << 20, ..Options::default() }) {
            Ok(history) => assert_round_trips(&history),
            Err(error) => assert!(!error.message.is_empty()),
        }
    }
}

/// Our own events.
pub fn own(bytes: &[u8]) {
    read_as(Some(Format::JsonLines), bytes);
}

/// All models, on a small history in any format.
pub fn models(bytes: &[u8]) {
    let options = Options { max_bytes: 1 << 20, ..Options::default() };
    let Ok(history) = read(bytes, &options) else { return };
    if history.operations.len() > MAX_CHECKED {
        return;
    }
    let budget = Budget { time: std::time::Duration::from_secs(2), memory_bytes: 16 << 20 };
    let run = Run::imported(&history);
    for model in models::all() {
        let quick = model.check(&run, &Settings { budget, ..Settings::default() });
        let sure = model.check(&run, &Settings { budget, certify: true, ..Settings::default() });
        assert_eq!(quick.verdict, sure.verdict, "{}: {} but {}", model.name(), quick.summary, sure.summary);
        assert!(quick.core.iter().all(|at| *at < history.operations.len()), "{}", model.name());
    }
}

fn read_as(format: Option<Format>, bytes: &[u8]) {
    for keys in [Keys::Auto, Keys::Single, Keys::Independent] {
        let options = Options { format, keys, max_bytes: 1 << 20, ..Options::default() };
        match read(bytes, &options) {
            Ok(history) => assert_round_trips(&history),
            Err(error) => assert!(!error.message.is_empty()),
        }
    }
}

/// Asserts that a parsed history converts to events, can be written in every format, and reads back with the same
/// number of operations unless the writer reported a grave loss.
fn assert_round_trips(history: &Imported) {
    operations(&history.events().events).expect("converted events are well-formed");
    for format in Format::ALL {
        let mut text = Vec::new();
        let lost = write(history, format, &mut text).expect("writing to memory cannot fail");
        // These formats deliberately omit operations that carry no information.
        let whole = match format {
            Format::JsonLines | Format::Porcupine => false,
            // These drop transactions without effect, and Plume has one line for each aborted write.
            Format::Plume | Format::Sessions | Format::DbCop => history.operations.iter().all(|operation| {
                let steps = operation.result.as_ref().unwrap_or(&operation.op.value).as_sequence();
                operation.outcome == Outcome::Ok && steps.is_some_and(|steps| !steps.is_empty())
            }),
            _ => true,
        };
        if whole && lost.iter().all(|loss| !loss.grave) {
            let keys = if history.independent { Keys::Independent } else { Keys::Single };
            let keyed_columns = matches!(format, Format::JepsenLog | Format::HistoryText)
                && history.operations.iter().all(|operation| operation.op.key.is_some());
            let keys = if keyed_columns { Keys::Independent } else { keys };
            let options = Options { format: Some(format), keys, ..Options::default() };
            let again = match read(&text, &options) {
                Ok(again) => again,
                Err(error) => panic!("{format:?}: {error}\n{}", String::from_utf8_lossy(&text)),
            };
            assert_eq!(again.operations.len(), history.operations.len(), "{format:?}");
        }
    }
}
