//! Finds the value of one key at which a configuration changes between safe and unsafe.

use duress_engine::Failure;
use duress_scenario::{Scenario, format_duration};

use crate::RealRun;
use crate::trial::{LoadVariant, SafetyVerdict, Trial, TrialRunner};

/// The search stops once the range has shrunk by this factor.
const RESOLUTION: i128 = 64;
/// The maximum number of trials: both ends, and the bisection of up to twice as many steps as the resolution.
const MAX_TRIALS: u32 = 3 + RESOLUTION.ilog2();

/// A range of whole numbers, or of durations in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Range {
    from: i128,
    to: i128,
    is_duration: bool,
}

impl Range {
    fn parse(text: &str) -> Option<Range> {
        let (from, to) = text.split_once("..")?;
        if let (Ok(from), Ok(to)) = (from.parse(), to.parse()) {
            return Some(Range { from, to, is_duration: false });
        }
        let nanos = |text: &str| duress_core::plugin::duration::read(text).ok().map(|value| value.as_nanos() as i128);
        Some(Range { from: nanos(from)?, to: nanos(to)?, is_duration: true })
    }

    fn format_value(self, value: i128) -> String {
        match self.is_duration {
            true => format_duration(std::time::Duration::from_nanos(u64::try_from(value).unwrap_or(u64::MAX))),
            false => value.to_string(),
        }
    }

    /// The resolution of the search.
    fn step(self) -> i128 {
        let step = ((self.to - self.from).abs() / RESOLUTION).max(1);
        // Whole milliseconds read well, and nothing here depends on less.
        if self.is_duration { (step + 999_999) / 1_000_000 * 1_000_000 } else { step }
    }
}

/// The result of a boundary search.
pub struct Boundary {
    /// The scenario key that was varied.
    pub key: String,
    /// Unsafe if both ends of the range are unsafe, and otherwise safe.
    pub safety: SafetyVerdict,
    /// The result in one sentence.
    pub summary: String,
    /// The safe value closest to the boundary. `None` if both ends of the range have the same verdict.
    pub safe: Option<String>,
    /// The unsafe value closest to the boundary. `None` if both ends of the range have the same verdict.
    pub unsafe_value: Option<String>,
    /// Each tested value with its hunt, in ascending order.
    pub tried: Vec<(String, Trial)>,
    /// The index in `tried` of the violation to show.
    pub counterexample: Option<usize>,
    /// The scenario of that violation, or of the range's upper end if all values are safe.
    pub scenario: Scenario,
}

/// An upper bound on the number of trials that [`search`] needs for `spec`.
pub fn max_trials(spec: &str) -> usize {
    let range = spec.split_once('=').and_then(|(_, range)| Range::parse(range));
    let steps = range.map_or(1, |range| range.to.abs_diff(range.from).div_ceil(range.step().unsigned_abs()));
    (2 + steps.next_power_of_two().ilog2()).min(MAX_TRIALS) as usize
}

/// Bisects the range `KEY=FROM..TO`. `on_trial` receives the key, the value and the verdict of each step.
pub fn search(
    spec: &str,
    load: &LoadVariant<'_>,
    trials: &TrialRunner,
    on_trial: &dyn Fn(&str, &str, SafetyVerdict),
) -> Result<Boundary, Failure> {
    let parts = spec.split_once('=').and_then(|(key, range)| Some((key, Range::parse(range)?)));
    let Some((key, range)) = parts.filter(|(_, range)| range.from < range.to) else {
        return Err(Failure::Usage(format!(
            "--minimize {spec}: expected KEY=FROM..TO with FROM below TO, such as target.lease=50ms..2s"
        )));
    };
    let load_with = |value: i128| load(vec![format!("{key}={}", range.format_value(value))]);
    let mut tried: Vec<(i128, Trial)> = Vec::new();
    let mut is_safe = |value: i128| -> Result<bool, Failure> {
        let trial = trials.run(&load_with(value)?, &range.format_value(value), false)?;
        let safety = trial.safety();
        on_trial(key, &range.format_value(value), safety);
        let doubt = trial.doubt.clone().or_else(|| trial.worst_run().map(RealRun::summary)).unwrap_or_default();
        tried.push((value, trial));
        match safety {
            SafetyVerdict::Unknown => Err(Failure::Interrupted(format!(
                "the runs with {key}={} were inconclusive: {doubt}",
                range.format_value(value)
            ))),
            safety => Ok(safety == SafetyVerdict::Safe),
        }
    };
    let ends = (is_safe(range.from)?, is_safe(range.to)?);
    let mut low = range.from;
    let mut high = range.to;
    while ends.0 != ends.1 && high - low > range.step() {
        let middle = low + ((high - low) / 2 / range.step()).max(1) * range.step();
        if is_safe(middle)? == ends.0 { low = middle } else { high = middle }
    }
    let (safe, unsafe_value) = if ends.0 { (low, high) } else { (high, low) };
    let (safety, summary) = match ends {
        (true, true) => {
            (SafetyVerdict::Safe, format!("SAFE from {} to {}.", range.format_value(low), range.format_value(high)))
        }
        (false, false) => (
            SafetyVerdict::Unsafe,
            format!("UNSAFE at {} and at {}.", range.format_value(low), range.format_value(high)),
        ),
        _ => {
            let side = if ends.0 { "largest" } else { "smallest" };
            let found = format!("The {side} safe {key} is {}", range.format_value(safe));
            (SafetyVerdict::Safe, format!("{found}; {} is unsafe.", range.format_value(unsafe_value)))
        }
    };
    let scenario = load_with(unsafe_value)?;
    tried.sort_by_key(|(value, _)| *value);
    let known = ends.0 != ends.1;
    Ok(Boundary {
        key: key.to_owned(),
        safety,
        summary,
        safe: known.then(|| range.format_value(safe)),
        unsafe_value: known.then(|| range.format_value(unsafe_value)),
        counterexample: tried.iter().position(|(value, _)| *value == unsafe_value && !(ends.0 && ends.1)),
        tried: tried.into_iter().map(|(value, trial)| (range.format_value(value), trial)).collect(),
        scenario,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_have_units() {
        let range = Range::parse("50ms..2s").unwrap();
        assert_eq!((range.from, range.to, range.is_duration), (50_000_000, 2_000_000_000, true));
        assert_eq!((range.format_value(range.from), range.step()), ("50ms".into(), 31_000_000));
        assert_eq!(Range::parse("1..9"), Some(Range { from: 1, to: 9, is_duration: false }));
        assert_eq!((Range::parse("1..2s"), Range::parse("1")), (None, None));
    }
}
