//! Service-level objectives such as `availability >= 99.9%`, `p99 < 300ms` and `recovery < 5s`, measured in
//! runs under the scenario's faults.

use std::str::FromStr;
use std::time::Duration;

use duress_checker_api::{Checker, Run, Settings, text};
use duress_core::history::Outcome;
use duress_engine::{Engine, Failure};
use duress_health::stats::Stats;
use duress_machine_sim::SimRun;
use duress_scenario::Scenario;

use crate::sample::Sampler;

/// A service-level objective, parsed from text such as `availability >= 99.9%`, `p99 < 300ms` or `recovery < 5s`.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceLevelObjective {
    text: String,
    objective: Objective,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Objective {
    /// The minimum fraction of time in which the service responds.
    Availability(f64),
    /// An upper bound on a latency percentile.
    Latency { percent: f64, max: Duration },
    /// An upper bound on the time from a heal to the next successful operation.
    Recovery(Duration),
}

/// The number of runs that are measured.
const RUNS: u16 = 60;

/// The measurement of one service level.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LevelMeasurement {
    /// The service level as the user wrote it.
    pub level: String,
    /// Whether the level was met. `None` if there is too little data.
    pub met: Option<bool>,
    /// A description of the measurement.
    pub summary: String,
}

/// A service-level objective or a percentage that cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ObjectiveError {
    /// The metric or the comparison is unknown.
    #[error("expected an objective such as 'availability >= 99.9%', 'p99 < 300ms' or 'recovery < 5s'")]
    Syntax,
    /// This bound is not a percentage above 0 and up to 100.
    #[error("{0}: expected a percentage such as 99.9%")]
    Percentage(String),
    /// This bound is not a duration.
    #[error("{0}: {1}")]
    Duration(String, #[source] Box<dyn std::error::Error + Send + Sync>),
}

impl FromStr for ServiceLevelObjective {
    type Err = ObjectiveError;

    fn from_str(text: &str) -> Result<ServiceLevelObjective, ObjectiveError> {
        let at = text.find(['<', '>', '≥', '≤']).ok_or(ObjectiveError::Syntax)?;
        let name = text[..at].trim();
        let bound = text[at..].trim_start_matches(['<', '>', '=', '≥', '≤']).trim();
        let max =
            || duress_core::plugin::duration::read(bound).map_err(|e| ObjectiveError::Duration(bound.into(), e.into()));
        let below = text[at..].starts_with(['<', '≤']);
        let objective = match name {
            "availability" if !below => Objective::Availability(share(bound)?),
            "recovery" if below => Objective::Recovery(max()?),
            _ if below => {
                let percent: f64 =
                    name.strip_prefix('p').and_then(|rest| rest.parse().ok()).ok_or(ObjectiveError::Syntax)?;
                if !(percent > 0.0 && percent < 100.0) {
                    return Err(ObjectiveError::Syntax);
                }
                Objective::Latency { percent, max: max()? }
            }
            _ => return Err(ObjectiveError::Syntax),
        };
        Ok(ServiceLevelObjective { text: text.to_owned(), objective })
    }
}

/// Parses a percentage such as `99.95%` into a fraction.
pub fn share(text: &str) -> Result<f64, ObjectiveError> {
    let percent: Option<f64> = text.strip_suffix('%').and_then(|number| number.trim().parse().ok());
    let percent = percent.filter(|percent| *percent > 0.0 && *percent <= 100.0);
    percent.map(|percent| percent / 100.0).ok_or_else(|| ObjectiveError::Percentage(text.into()))
}

/// The measurements from one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct LevelSample {
    availability: Option<f64>,
    /// The latencies of successful operations, in nanoseconds.
    latencies: Vec<u64>,
    /// The time from each heal to the next success; `None` if there was none.
    recoveries: Vec<Option<u64>>,
}

/// Measures service levels. `needs` are the availabilities of the target's dependencies; the target is available only
/// while all of them are.
pub(crate) fn measure(
    engine: &Engine,
    jobs: Option<usize>,
    scenario: &Scenario,
    levels: &[ServiceLevelObjective],
    needs: &[f64],
) -> Result<Vec<LevelMeasurement>, Failure> {
    if levels.is_empty() {
        return Ok(Vec::new());
    }
    let sample = |run: &SimRun| Run::new(&run.events, false).map(|run| sample_run(&run)).unwrap_or_default();
    let samples = Sampler { engine, runs: RUNS, jobs }.measure(scenario, None, &sample)?;
    Ok(levels.iter().map(|level| level.evaluate(&samples, needs)).collect())
}

pub(crate) fn sample_run(run: &Run<'_>) -> LevelSample {
    let stats = Stats { min_ok: 0 }.check(run, &Settings::default());
    let succeeded = || run.operations.iter().filter(|o| o.outcome == Outcome::Ok && !o.op.is_probe());
    let mut ends: Vec<u64> = run
        .operations
        .iter()
        .filter(|o| o.outcome == Outcome::Ok)
        .filter_map(|o| o.completed_at())
        .map(|t| t.0)
        .collect();
    ends.sort_unstable();
    let next = |heal: u64| ends.get(ends.partition_point(|end| *end < heal)).map(|end| end - heal);
    LevelSample {
        availability: stats.metrics.get("availability").copied(),
        latencies: succeeded().filter_map(|o| Some(o.completed_at()?.0 - o.invoked_at().0)).collect(),
        recoveries: run.faults.iter().filter_map(|fault| fault.end).map(|heal| next(heal.0)).collect(),
    }
}

impl ServiceLevelObjective {
    pub(crate) fn evaluate(&self, samples: &[LevelSample], needs: &[f64]) -> LevelMeasurement {
        let measurement = |met, summary| LevelMeasurement { level: self.text.clone(), met, summary };
        let ms = |ns: u64| format!("{:.1} ms", ns as f64 / 1e6);
        match self.objective {
            Objective::Availability(min) => {
                let known: Vec<f64> = samples.iter().filter_map(|run| run.availability).collect();
                if known.is_empty() {
                    return measurement(None, "no run measured availability".into());
                }
                let own = known.iter().sum::<f64>() / known.len() as f64;
                let combined = needs.iter().fold(own, |share, other| share * other);
                let with = match needs.len() {
                    0 => String::new(),
                    n => format!(", {:.3} % including dependencies ({n})", combined * 100.0),
                };
                measurement(Some(combined + 1e-9 >= min), format!("{:.3} % available{with}", own * 100.0))
            }
            Objective::Latency { percent, max } => {
                let mut all: Vec<u64> = samples.iter().flat_map(|run| run.latencies.iter().copied()).collect();
                all.sort_unstable();
                // The percentile is meaningful only if at least one sample lies above it.
                let beyond = (all.len() as f64 * (100.0 - percent) / 100.0 + 1e-6) as usize;
                if beyond == 0 {
                    return measurement(
                        None,
                        format!(
                            "{} {} too few for this percentile",
                            text::count(all.len(), "operation"),
                            text::pluralize(all.len(), "is", "are")
                        ),
                    );
                }
                let latency = all[all.len() - 1 - beyond.min(all.len() - 1)];
                measurement(
                    Some(u128::from(latency) < max.as_nanos()),
                    format!("{} over {}", ms(latency), text::count(all.len(), "operation")),
                )
            }
            Objective::Recovery(max) => {
                let all: Vec<Option<u64>> = samples.iter().flat_map(|run| run.recoveries.iter().copied()).collect();
                match all.iter().copied().collect::<Option<Vec<u64>>>().map(|all| all.into_iter().max()) {
                    Some(None) => measurement(None, "not measured: no fault was healed".into()),
                    Some(Some(worst)) => measurement(
                        Some(u128::from(worst) < max.as_nanos()),
                        format!(
                            "{} in the worst of {} {}",
                            ms(worst),
                            all.len(),
                            text::pluralize(all.len(), "recovery", "recoveries")
                        ),
                    ),
                    None => measurement(Some(false), "no operation succeeded after a fault was healed".into()),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn level(text: &str) -> Result<ServiceLevelObjective, String> {
        text.parse().map_err(|error: ObjectiveError| error.to_string())
    }

    #[test]
    fn parses_service_levels() {
        let objective = |text| level(text).map(|level| level.objective);
        let ms = Duration::from_millis;
        assert_eq!(objective("p99.9 < 300ms"), Ok(Objective::Latency { percent: 99.9, max: ms(300) }));
        assert_eq!(
            objective("availability >= 99.9%")
                .map(|objective| matches!(objective, Objective::Availability(share) if share > 0.99)),
            Ok(true)
        );
        assert_eq!(objective("recovery<5s"), Ok(Objective::Recovery(ms(5_000))));
        for invalid in
            ["p99", "p100 < 1ms", "availability < 99%", "recovery > 1s", "p99 < fast", "availability >= 120%"]
        {
            assert!(level(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn compares_measurements_with_objectives() {
        let run = |recovery| LevelSample {
            availability: Some(0.999),
            latencies: (1..=1000).map(|n| n * 1_000_000).collect(),
            recoveries: vec![recovery],
        };
        let met = |text, needs: &[f64], recovery| level(text).unwrap().evaluate(&[run(recovery)], needs).met;
        assert_eq!((met("p99 < 991ms", &[], None), met("p99 < 990ms", &[], None)), (Some(true), Some(false)));
        assert_eq!(met("p99.99 < 1s", &[], None), None, "too few operations");
        assert_eq!(
            (met("availability >= 99.9%", &[], None), met("availability >= 99.9%", &[0.999], None)),
            (Some(true), Some(false))
        );
        assert_eq!((met("recovery < 5s", &[], Some(1)), met("recovery < 5s", &[], None)), (Some(true), Some(false)));
    }
}
