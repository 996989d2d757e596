//! Tests the log under SIGKILL. A child process appends, rewrites and prints its durable position, and is killed at a
//! random point.

use std::io::{BufRead, BufReader};
use std::path::Path;

use duress_core::seed::Seed;
use duress_node_runtime::log::Log;

use crate::support::{Process, child};

/// A sequence number and a payload of varying length.
type Record = (u64, Vec<u8>);

fn record(i: u64) -> Record {
    (i, vec![i as u8; (i * 37 % 500) as usize])
}

/// The child's entry point. Appends forever, continuing the recovered log, and prints each number once it is durable.
/// Periodically compacts the log to its last records.
#[test]
fn child_writer() {
    let Some(directory) = child() else { return };
    let (mut log, recovered) = Log::open::<Record>(Path::new(&directory)).unwrap();
    let mut next = recovered.last().map_or(0, |(i, _)| i + 1);
    for round in 0_u64.. {
        for _ in 0..=round % 7 {
            log.append(&record(next)).unwrap();
            next += 1;
        }
        if round % 40 == 39 {
            log.rewrite(&[&record(next - 2), &record(next - 1)]).unwrap();
        } else {
            log.sync().unwrap();
        }
        println!("durable {}", next - 1);
    }
}

#[test]
fn nothing_durable_is_lost_to_sigkill() {
    let directory = tempfile::tempdir().unwrap();
    let mut durable = None;
    for incarnation in 0..25 {
        let mut writer = Process::reexec("wal_kill::child_writer", directory.path().to_str().unwrap(), None);
        // Kill the child after a random number of lines.
        let lines = Seed(5).decide(&[incarnation]).below(120);
        let mut output = BufReader::new(writer.0.stdout.take().unwrap()).lines().map_while(Result::ok);
        let mut record_line = |line: String| {
            if let Some((_, number)) = line.split_once("durable ") {
                durable = durable.max(number.trim().parse::<u64>().ok());
            }
        };
        output.by_ref().take(5 + lines as usize).for_each(&mut record_line);
        writer.kill();
        // Read the remaining output. A truncated last line cannot overstate the durable position.
        output.for_each(&mut record_line);

        let (log, found) = Log::open::<Record>(directory.path()).unwrap();
        drop(log);
        let first = found.first().map_or(0, |(i, _)| *i);
        let expected: Vec<Record> = (first..first + found.len() as u64).map(record).collect();
        assert_eq!(found, expected, "incarnation {incarnation}");
        let last = found.last().map(|(i, _)| *i);
        assert!(last >= durable, "incarnation {incarnation}: {durable:?} was durable, {last:?} is the last");
    }
    assert!(durable > Some(500), "the writer made too little progress: {durable:?}");
}
