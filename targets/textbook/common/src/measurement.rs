//! Samples of a quantity, in the form that the `stats` checker reads.

use duress_core::history::Value;
use duress_target_api::Observation;
use smol_str::{SmolStr, format_smolstr};

/// One sample. Pass it to [`Context::measure`](crate::Context::measure).
#[derive(Clone, Debug)]
#[must_use]
pub struct Measurement(Vec<(Value, Value)>);

fn number(number: f64) -> Value {
    match number.fract() == 0.0 || !number.is_finite() {
        true => Value::Int(number as i64),
        false => Value::Number(format_smolstr!("{number}")),
    }
}

impl Measurement {
    /// A sample of the quantity `name`.
    pub fn new(name: &'static str, value: f64) -> Measurement {
        Measurement(Vec::new()).with("name", SmolStr::new_static(name).into()).with("value", number(value))
    }

    /// Adds the mean that theory predicts, if it predicts one.
    pub fn expected(self, mean: impl Into<Option<f64>>) -> Measurement {
        mean.into().into_iter().fold(self, |sample, mean| sample.with("expected", number(mean)))
    }

    /// Adds the upper bound that theory predicts.
    pub fn at_most(self, bound: f64) -> Measurement {
        self.with("at-most", number(bound))
    }

    /// Makes this a summand of one sample, which all reports about `subject` add up to.
    pub fn sum_of(self, subject: u64) -> Measurement {
        self.with("sum-of", subject.into())
    }

    /// Makes only the largest report about `subject` a sample.
    pub fn max_of(self, subject: u64) -> Measurement {
        self.with("max-of", subject.into())
    }

    fn with(mut self, key: &'static str, value: Value) -> Measurement {
        self.0.push((Value::keyword(key), value));
        self
    }

    pub(crate) fn into_observation(mut self) -> Observation {
        self.0.sort();
        Observation::Fact { what: SmolStr::new_static("measures"), value: Value::Map(self.0) }
    }
}
