//! Service-level objectives such as `availability >= 99.9%`, `p99 < 300ms` and `recovery < 5s`, measured in simulated
//! runs under the scenario's faults.

use std::time::Duration;

use duress_checker_api::{Judge, Run, Settings};
use duress_core::history::Outcome;
use duress_engine::Engine;
use duress_engine::simulation::simulator;
use duress_health::stats::Stats;
use duress_hunt::{Case, Simulator};
use duress_scenario::Scenario;
use rayon::prelude::*;

/// A service-level objective.
#[derive(Clone, Debug, PartialEq)]
pub struct Level {
    text: String,
    what: What,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum What {
    /// The minimum fraction of time in which the service responds.
    Availability(f64),
    /// An upper bound on a latency percentile.
    Latency { percent: f64, most: Duration },
    /// An upper bound on the time from a heal to the next successful operation.
    Recovery(Duration),
}

/// The number of runs that are measured.
const RUNS: u16 = 60;

/// The measurement of one service level.
#[derive(Clone, Debug)]
pub struct Measured {
    /// The service level as the user wrote it.
    pub level: String,
    /// Whether the level was met. `None` if there is too little data.
    pub kept: Option<bool>,
    /// A description of the measurement.
    pub words: String,
}

/// Parses a service level from the command line.
pub fn level(text: &str) -> Result<Level, String> {
    let wrong = || "say availability >= 99.9%, p99 < 300ms or recovery < 5s".to_owned();
    let at = text.find(['<', '>', '≥', '≤']).ok_or_else(wrong)?;
    let (name, bound) = (text[..at].trim(), text[at..].trim_start_matches(['<', '>', '=', '≥', '≤']).trim());
    let most = || duress_core::plugin::duration::read(bound).map_err(|e| format!("{bound}: {e}"));
    let below = text[at..].starts_with(['<', '≤']);
    let what = match name {
        "availability" if !below => What::Availability(share(bound)?),
        "recovery" if below => What::Recovery(most()?),
        _ if below => {
            let percent: f64 = name.strip_prefix('p').and_then(|rest| rest.parse().ok()).ok_or_else(wrong)?;
            if !(percent > 0.0 && percent < 100.0) {
                return Err(wrong());
            }
            What::Latency { percent, most: most()? }
        }
        _ => return Err(wrong()),
    };
    Ok(Level { text: text.to_owned(), what })
}

/// Parses a percentage such as `99.95%` into a fraction.
pub fn share(text: &str) -> Result<f64, String> {
    let percent: Option<f64> = text.strip_suffix('%').and_then(|number| number.trim().parse().ok());
    let percent = percent.filter(|percent| *percent > 0.0 && *percent <= 100.0);
    percent.map(|percent| percent / 100.0).ok_or_else(|| format!("{text}: say a share such as 99.9%"))
}

/// The measurements from one run.
#[derive(Clone, Debug, Default)]
struct Seen {
    availability: Option<f64>,
    /// The latencies of successful operations, in nanoseconds.
    latencies: Vec<u64>,
    /// The time from each heal to the next success; `None` if there was none.
    recoveries: Vec<Option<u64>>,
}

/// Measures service levels. `needs` are the availabilities of the target's dependencies; the target is available only
/// while all of them are.
pub(crate) fn measure(engine: &Engine, scenario: &Scenario, levels: &[Level], needs: &[f64]) -> Vec<Measured> {
    if levels.is_empty() {
        return Vec::new();
    }
    let base = scenario.seed.unwrap_or_default();
    let one = |simulator: &mut Box<dyn Simulator>, number: u16| {
        let scenario = Scenario { seed: Some(base.wrapping_add(number.into())), ..scenario.clone() };
        let run = simulator.simulate(&Case::of(&scenario));
        let seen = Run::new(&run.events, false).map(|run| see(&run)).unwrap_or_default();
        simulator.recycle(run);
        seen
    };
    let seen: Vec<Seen> = (0..RUNS).into_par_iter().map_init(|| simulator(engine), one).collect();
    levels.iter().map(|level| level.of(&seen, needs)).collect()
}

fn see(run: &Run<'_>) -> Seen {
    let stats = Stats { min_ok: 0 }.judge(run, &Settings::default());
    let succeeded = || run.operations.iter().filter(|o| o.outcome == Outcome::Ok && !o.op.is_probe());
    let mut ends: Vec<u64> =
        run.operations.iter().filter(|o| o.outcome == Outcome::Ok).filter_map(|o| o.ended()).map(|t| t.0).collect();
    ends.sort_unstable();
    let next = |heal: u64| ends.get(ends.partition_point(|end| *end < heal)).map(|end| end - heal);
    Seen {
        availability: stats.figures.get("availability").copied(),
        latencies: succeeded().filter_map(|o| Some(o.ended()?.0 - o.began().0)).collect(),
        recoveries: run.faults.iter().filter_map(|fault| fault.end).map(|heal| next(heal.0)).collect(),
    }
}

impl Level {
    fn of(&self, seen: &[Seen], needs: &[f64]) -> Measured {
        let told = |kept, words| Measured { level: self.text.clone(), kept, words };
        let ms = |ns: u64| format!("{:.1} ms", ns as f64 / 1e6);
        match self.what {
            What::Availability(least) => {
                let known: Vec<f64> = seen.iter().filter_map(|run| run.availability).collect();
                if known.is_empty() {
                    return told(None, "no run tells how long it was available".into());
                }
                let own = known.iter().sum::<f64>() / known.len() as f64;
                let whole = needs.iter().fold(own, |share, other| share * other);
                let with = match needs.len() {
                    0 => String::new(),
                    n => format!(", and with the {n} that it needs {:.3} %", whole * 100.0),
                };
                told(Some(whole + 1e-9 >= least), format!("{:.3} % of the time under these faults{with}", own * 100.0))
            }
            What::Latency { percent, most } => {
                let mut all: Vec<u64> = seen.iter().flat_map(|run| run.latencies.iter().copied()).collect();
                all.sort_unstable();
                // The percentile is meaningful only if at least one sample lies above it.
                let beyond = (all.len() as f64 * (100.0 - percent) / 100.0 + 1e-6) as usize;
                if beyond == 0 {
                    return told(None, format!("{} operations are too few to tell", all.len()));
                }
                let took = all[all.len() - 1 - beyond.min(all.len() - 1)];
                told(Some(u128::from(took) < most.as_nanos()), format!("{} over {} operations", ms(took), all.len()))
            }
            What::Recovery(most) => {
                let all: Vec<Option<u64>> = seen.iter().flat_map(|run| run.recoveries.iter().copied()).collect();
                match all.iter().copied().collect::<Option<Vec<u64>>>().map(|all| all.into_iter().max()) {
                    Some(None) => told(None, "nothing was healed".into()),
                    Some(Some(worst)) => told(
                        Some(u128::from(worst) < most.as_nanos()),
                        format!("{} at most, of {} heals", ms(worst), all.len()),
                    ),
                    None => told(Some(false), "after some heal nothing succeeded any more".into()),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_read_as_people_write_them() {
        let what = |text| level(text).map(|level| level.what);
        let ms = Duration::from_millis;
        assert_eq!(what("p99.9 < 300ms"), Ok(What::Latency { percent: 99.9, most: ms(300) }));
        assert_eq!(
            what("availability >= 99.9%").map(|what| matches!(what, What::Availability(share) if share > 0.99)),
            Ok(true)
        );
        assert_eq!(what("recovery<5s"), Ok(What::Recovery(ms(5_000))));
        for wrong in ["p99", "p100 < 1ms", "availability < 99%", "recovery > 1s", "p99 < fast", "availability >= 120%"]
        {
            assert!(level(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn what_is_measured_decides() {
        let run = |recovery| Seen {
            availability: Some(0.999),
            latencies: (1..=1000).map(|n| n * 1_000_000).collect(),
            recoveries: vec![recovery],
        };
        let kept = |text, needs: &[f64], recovery| level(text).unwrap().of(&[run(recovery)], needs).kept;
        assert_eq!((kept("p99 < 991ms", &[], None), kept("p99 < 990ms", &[], None)), (Some(true), Some(false)));
        assert_eq!(kept("p99.99 < 1s", &[], None), None, "too few operations");
        assert_eq!(
            (kept("availability >= 99.9%", &[], None), kept("availability >= 99.9%", &[0.999], None)),
            (Some(true), Some(false))
        );
        assert_eq!((kept("recovery < 5s", &[], Some(1)), kept("recovery < 5s", &[], None)), (Some(true), Some(false)));
    }
}
