//! Averages the quantities that nodes measure, and compares them with theory.
//!
//! A node reports a sample as a `measures` fact, whose value is a map:
//!
//! | key | meaning |
//! |---|---|
//! | `name`, `value` | the quantity and the sample |
//! | `expected` or `at-most` | optional: the mean or the upper bound that theory predicts |
//! | `sum-of` or `max-of` | optional: a subject whose reports, from any nodes, combine into one sample |

use std::collections::BTreeMap;

use duress_checker_api::text::MEASUREMENT_FACT;
use duress_checker_api::{RunView, Table};
use duress_core::history::{EventKind, Value};
use smol_str::{SmolStr, format_smolstr};

/// The title of the table of measurements in the report of `stats`.
pub const MEASUREMENTS: &str = "Measurements";

/// The quantile of the normal distribution for a two-sided 99 % interval.
const Z_99: f64 = 2.575_829;

#[derive(Clone, Copy)]
struct Sample {
    value: f64,
    theory: Option<f64>,
}

#[derive(Default)]
struct Quantity<'a> {
    samples: Vec<Sample>,
    /// The index of each subject's sample.
    subjects: BTreeMap<&'a Value, usize>,
    /// Whether theory gives an upper bound instead of a mean.
    is_bounded: bool,
}

fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Int(number) => Some(*number as f64),
        Value::Number(digits) => digits.parse().ok().filter(|number: &f64| number.is_finite()),
        _ => None,
    }
}

impl<'a> Quantity<'a> {
    fn add(&mut self, value: f64, report: &'a Value) {
        self.is_bounded |= report.get("at-most").is_some();
        let sample = Sample { value, theory: report.get("expected").or(report.get("at-most")).and_then(number) };
        let Some(subject) = report.get("sum-of").or(report.get("max-of")) else { return self.samples.push(sample) };
        let index = *self.subjects.entry(subject).or_insert(self.samples.len());
        match self.samples.get_mut(index) {
            None => self.samples.push(sample),
            Some(total) if report.get("sum-of").is_some() => total.value += value,
            Some(largest) if value > largest.value => *largest = sample,
            Some(_) => {}
        }
    }

    fn row(&self, name: &str, metrics: &mut BTreeMap<SmolStr, f64>) -> Vec<String> {
        let count = self.samples.len() as f64;
        let values = || self.samples.iter().map(|sample| sample.value);
        let mean = values().sum::<f64>() / count;
        let squares: f64 = values().map(|value| (value - mean).powi(2)).sum();
        let margin = (count > 1.0).then(|| Z_99 * (squares / (count - 1.0) / count).sqrt());
        let max = values().fold(f64::MIN, f64::max);
        let theory = self.samples.iter().map(|sample| sample.theory).sum::<Option<f64>>().map(|sum| sum / count);
        let statistics = [
            ("samples", Some(count)),
            ("mean", Some(mean)),
            ("margin", margin),
            ("max", Some(max)),
            ("theory", theory),
        ];
        for (suffix, metric) in statistics {
            let metric = metric.filter(|metric| metric.is_finite());
            metrics.extend(metric.map(|metric| (format_smolstr!("measured.{name}.{suffix}"), metric)));
        }
        let margin = margin.map_or("-".into(), |margin| format!("± {}", significant(margin)));
        let relation = if self.is_bounded { "≤ " } else { "" };
        let theory = theory.map_or("-".into(), |theory| format!("{relation}{}", significant(theory)));
        vec![name.into(), count.to_string(), significant(mean), margin, significant(max), theory]
    }
}

/// Formats an integer exactly, and any other number with three significant digits.
fn significant(number: f64) -> String {
    let decimals = if number.fract() == 0.0 { 0.0 } else { (2.0 - number.abs().log10().floor()).clamp(0.0, 6.0) };
    format!("{number:.*}", decimals as usize)
}

/// The table of measurements, if a node reported any. Adds its figures to `metrics`.
pub(crate) fn table(run: &RunView<'_>, metrics: &mut BTreeMap<SmolStr, f64>) -> Option<Table> {
    let mut quantities: BTreeMap<&str, Quantity<'_>> = BTreeMap::new();
    for event in run.events {
        if let EventKind::Fact(fact) = &event.kind
            && fact.what == MEASUREMENT_FACT
            && let Some(name) = fact.value.get("name").and_then(Value::as_text)
            && let Some(value) = fact.value.get("value").and_then(number)
        {
            quantities.entry(name).or_default().add(value, &fact.value);
        }
    }
    (!quantities.is_empty()).then(|| Table {
        title: MEASUREMENTS.into(),
        columns: ["quantity", "samples", "mean", "99 % interval", "max", "theory"].map(Into::into).into(),
        rows: quantities.iter().map(|(name, quantity)| quantity.row(name, metrics)).collect(),
    })
}
