//! An excerpt of a linearizable history is never reported as invalid.

use duress_checker_api::{Initial, Run, Settings, Verdict};
use duress_core::seed::Seed;
use duress_formats::{Format, Imported, Options, read, write};
use duress_synth::models;

use super::fuzz::count;
use super::oracle;
use super::tiny::{self, Draws};

/// Parses the suffix that starts at `entry` as a standalone excerpt.
fn excerpt_from(history: &Imported, entry: usize) -> Imported {
    let mut text = Vec::new();
    write(history, Format::Edn, &mut text).expect("writing to memory cannot fail");
    let text = String::from_utf8(text).expect("EDN is UTF-8");
    // The first line may say what its reads of nil mean.
    let (comments, entries): (Vec<&str>, Vec<&str>) = text.lines().partition(|line| line.starts_with(';'));
    let part = [&comments[..], &entries[entry.min(entries.len())..]].concat().join("\n");
    read(part.as_bytes(), &Options { excerpt: true, ..Options::default() }).unwrap_or_else(|e| panic!("{e}: {part}"))
}

#[test]
fn no_part_of_a_valid_history_is_invalid() {
    for model in models() {
        let checker = super::named(model).expect("the model exists");
        let mut valid = 0;
        let mut parts = 0;
        // Even seeds are uncorrupted. Corrupted histories may fail to parse.
        for seed in (3_000_000..3_000_000 + (count() / 150).clamp(200, 20_000)).step_by(2) {
            let history = tiny::history(model, Seed(seed));
            if !oracle::is_linearizable(model, &history, &None) {
                continue;
            }
            let part = excerpt_from(&history, 1 + Draws(Seed(seed)).below(&[60], history.entries) as usize);
            let settings = Settings { initial: Initial::Any, ..Settings::default() };
            let report = checker.check(&Run::imported(&part), &settings);
            assert_ne!(report.verdict, Verdict::Invalid, "{model} seed {seed}: {report:#?} {part:#?}");
            valid += u32::from(report.verdict == Verdict::Valid);
            parts += 1;
        }
        println!("{model}: {valid} of {parts} valid");
    }
}
