//! The value of one key at which a configuration stops being safe, or begins to be.

use std::process::ExitCode;

use duress_report::html::Page;
use duress_scenario::format_duration;
use serde_json::json;

use super::{Came, Trial, Trials, ValidateArgs, finish};
use crate::args::ScenarioArgs;
use crate::exit::Failure;
use crate::options;

/// Looks for it until the range is this much narrower.
const NARROW: i128 = 64;

/// A range of whole numbers, or of durations in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Range {
    from: i128,
    to: i128,
    timed: bool,
}

impl Range {
    fn parse(text: &str) -> Option<Range> {
        let (from, to) = text.split_once("..")?;
        if let (Ok(from), Ok(to)) = (from.parse(), to.parse()) {
            return Some(Range { from, to, timed: false });
        }
        let nanos = |text: &str| duress_core::plugin::duration::read(text).ok().map(|value| value.as_nanos() as i128);
        Some(Range { from: nanos(from)?, to: nanos(to)?, timed: true })
    }

    fn words(self, value: i128) -> String {
        match self.timed {
            true => format_duration(std::time::Duration::from_nanos(u64::try_from(value).unwrap_or(u64::MAX))),
            false => value.to_string(),
        }
    }

    /// Values that are told apart.
    fn step(self) -> i128 {
        let step = ((self.to - self.from).abs() / NARROW).max(1);
        // Whole milliseconds read well, and nothing here depends on less.
        if self.timed { (step + 999_999) / 1_000_000 * 1_000_000 } else { step }
    }
}

/// Every value is tried with the same seed.
pub(super) fn boundary(
    args: &ValidateArgs,
    seed: Option<u64>,
    asked: &str,
    trials: &Trials,
) -> Result<ExitCode, Failure> {
    let parts = asked.split_once('=').and_then(|(key, range)| Some((key, Range::parse(range)?)));
    let Some((key, range)) = parts.filter(|(_, range)| range.from < range.to) else {
        return Err(Failure::Usage(format!("--minimize {asked}: say KEY=FROM..TO, such as target.lease=50ms..2s")));
    };
    let with = |value: i128| {
        let mut set = args.asked.set.clone();
        set.push(format!("{key}={}", range.words(value)));
        options::scenario(&ScenarioArgs { set, seed, ..args.asked.clone() }, None)
    };
    let mut tried: Vec<(i128, Trial)> = Vec::new();
    let mut is_safe = |value: i128| -> Result<bool, Failure> {
        let trial = trials.try_out(&with(value)?, &range.words(value), false)?;
        if !args.asked.json {
            println!("{key}={:<10} {}", range.words(value), trial.came().word());
        }
        let came = trial.came();
        tried.push((value, trial));
        match came {
            Came::Unknown => Err(Failure::Interrupted(format!("{key}={} can't be told", range.words(value)))),
            came => Ok(came == Came::Safe),
        }
    };
    let ends = (is_safe(range.from)?, is_safe(range.to)?);
    let (mut low, mut high) = (range.from, range.to);
    while ends.0 != ends.1 && high - low > range.step() {
        let middle = low + ((high - low) / 2 / range.step()).max(1) * range.step();
        if is_safe(middle)? == ends.0 { low = middle } else { high = middle }
    }
    let (safe, broken) = if ends.0 { (low, high) } else { (high, low) };
    let (came, words) = match ends {
        (true, true) => (Came::Safe, format!("SAFE from {} to {}.", range.words(low), range.words(high))),
        (false, false) => (Came::Unsafe, format!("UNSAFE at {} and at {}.", range.words(low), range.words(high))),
        _ => {
            let side = if ends.0 { "largest" } else { "smallest" };
            let found = format!("The {side} safe {key} is {}", range.words(safe));
            (Came::Safe, format!("{found}; at {} it breaks.", range.words(broken)))
        }
    };
    let scenario = with(broken)?;
    tried.sort_by_key(|(value, _)| *value);
    let steps: Vec<_> =
        tried.iter().map(|(value, trial)| json!({ "value": range.words(*value), "trial": trial.json() })).collect();
    let known = ends.0 != ends.1;
    let result = json!({
        "key": key,
        "safe": known.then(|| range.words(safe)),
        "broken": known.then(|| range.words(broken)),
        "tried": steps,
    });
    let story = tried.iter().find(|(value, _)| *value == broken && !(ends.0 && ends.1)).map(|(_, trial)| trial);
    if let Some(trial) = story.filter(|_| !args.asked.json) {
        println!("\n{key}={}:\n{}", range.words(broken), trial.in_words());
    }
    let findings = story.into_iter().flat_map(|trial| trial.kept.iter().map(|one| one.finding(trial.hunted.runs)));
    let page = Page {
        name: &scenario.name,
        verdict: words.clone(),
        outcome: Some(came.verdict()),
        subject: options::describe(&scenario),
        findings: findings.collect(),
        facts: tried.iter().map(|(value, trial)| (range.words(*value), trial.came().word().to_owned())).collect(),
        scenario: scenario.to_yaml(),
        ..Page::default()
    };
    finish(args, &scenario, &trials.directory, came, &words, page, &[], result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_have_units() {
        let range = Range::parse("50ms..2s").unwrap();
        assert_eq!((range.from, range.to, range.timed), (50_000_000, 2_000_000_000, true));
        assert_eq!((range.words(range.from), range.step()), ("50ms".into(), 31_000_000));
        assert_eq!(Range::parse("1..9"), Some(Range { from: 1, to: 9, timed: false }));
        assert_eq!((Range::parse("1..2s"), Range::parse("1")), (None, None));
    }
}
