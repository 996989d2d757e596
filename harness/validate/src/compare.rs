//! Compares two configurations by simulating both with the same seeds.

use duress_engine::Engine;
use duress_engine::simulation::simulator;
use duress_hunt::{BUDGET, Case, judge};
use duress_scenario::Scenario;
use rayon::prelude::*;

use crate::metrics::{Figures, mean};

/// The result of comparing configuration A with configuration B.
#[derive(Debug)]
pub struct Comparison {
    /// The latency, outage and message metrics.
    pub metrics: [Difference; 4],
    /// The number of runs of A and of B that had a violation.
    pub violations: [u64; 2],
}

/// One metric of both configurations.
#[derive(Debug)]
pub struct Difference {
    /// The metric's name.
    pub name: &'static str,
    /// The metric's unit. Empty for counts.
    pub unit: &'static str,
    /// The mean over the runs of A.
    pub a: f64,
    /// The mean over the runs of B.
    pub b: f64,
    /// The mean of B minus A over the paired runs.
    pub difference: f64,
    /// The half-width of the difference's 95 % confidence interval.
    pub bound: f64,
}

/// A metric's name, unit and accessor.
type Row = (&'static str, &'static str, fn(&Figures) -> f64);

/// A run's metrics, and whether it had a violation.
type Seen = (Figures, bool);

/// Simulates each scenario `runs` times. Both must support simulation and have the same seed.
pub fn compare(engine: &Engine, a: &Scenario, b: &Scenario, runs: u16) -> Comparison {
    let (a, b) = (see(engine, a, runs), see(engine, b, runs));
    let rows: [Row; 4] = [
        ("read, median", "ms", |figures| figures.read_ms),
        ("write, median", "ms", |figures| figures.change_ms),
        ("longest outage", "ms", |figures| figures.outage_ms),
        ("messages per operation", "", |figures| figures.messages),
    ];
    let broke = |seen: &[Seen]| seen.iter().filter(|(_, broken)| *broken).count() as u64;
    let metrics = rows.map(|(name, unit, of)| {
        let values = |seen: &[Seen]| seen.iter().map(|(figures, _)| of(figures)).collect::<Vec<f64>>();
        let (a, b) = (values(&a), values(&b));
        // Pair runs by seed, so that randomness common to both cancels out.
        let apart: Vec<f64> = a.iter().zip(&b).map(|(a, b)| b - a).collect();
        let ((a, _), (b, _), (apart, bound)) = (mean(&a), mean(&b), mean(&apart));
        Difference { name, unit, a, b, difference: apart, bound }
    });
    Comparison { metrics, violations: [broke(&a), broke(&b)] }
}

/// Simulates a scenario once for each seed.
fn see(engine: &Engine, scenario: &Scenario, runs: u16) -> Vec<Seen> {
    let base = scenario.seed.unwrap_or_default();
    let one = |simulator: &mut Box<dyn duress_hunt::Simulator>, number: u16| {
        let scenario = Scenario { seed: Some(base.wrapping_add(number.into())), ..scenario.clone() };
        let run = simulator.simulate(&Case::of(&scenario));
        let judged = judge(&run, &simulator.checkers(&scenario), &BUDGET);
        let seen = (Figures::of(&run), !judged.violations.is_empty());
        simulator.recycle(run);
        seen
    };
    (0..runs).into_par_iter().map_init(|| simulator(engine), one).collect()
}
