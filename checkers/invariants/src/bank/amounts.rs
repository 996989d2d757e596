//! Exact arithmetic on decimal amounts, as whole numbers of the smallest unit that a history uses.

use duress_core::history::Value;

/// The most decimal places that an amount may have.
const MAX_PLACES: u32 = 18;

/// The most units that an amount may have, so that billions of amounts can be summed in an `i128`.
const MAX_UNITS: u128 = 10u128.pow(28);

/// A unit of ten to the power of minus `places`.
#[derive(Clone, Copy)]
pub(super) struct Unit {
    places: u32,
}

/// The digits and the decimal places of a number such as `5`, `5.25M` or `5e-2`.
fn decimal(value: &Value) -> Option<(i128, u32)> {
    let text = match value {
        Value::Int(whole) => return Some((i128::from(*whole), 0)),
        Value::Number(text) => text.trim_end_matches('M'),
        _ => return None,
    };
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = fraction.trim_end_matches('0');
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let places = fraction.len() as i64 - i64::from(exponent.parse::<i32>().ok()?);
    match u32::try_from(places) {
        Ok(places) => (places <= MAX_PLACES).then_some((digits, places)),
        Err(_) => Some((digits.checked_mul(10i128.checked_pow(u32::try_from(-places).ok()?)?)?, 0)),
    }
}

impl Unit {
    /// The unit for these amounts, or maps and vectors of amounts.
    pub(super) fn for_amounts<'v>(values: impl Iterator<Item = &'v Value>) -> Unit {
        let places = |value: &Value| decimal(value).map_or(0, |(_, places)| places);
        let finest = values.filter_map(|value| match value {
            Value::Map(entries) => entries.iter().map(|(_, amount)| places(amount)).max(),
            Value::Vector(amounts) => amounts.iter().map(places).max(),
            amount => Some(places(amount)),
        });
        Unit { places: finest.max().unwrap_or(0) }
    }

    /// An amount in this unit.
    pub(super) fn count(self, amount: &Value) -> Result<i128, String> {
        let scale = |(digits, places): (i128, u32)| digits.checked_mul(10i128.pow(self.places.checked_sub(places)?));
        decimal(amount).and_then(scale).filter(|units| units.unsigned_abs() < MAX_UNITS).ok_or_else(|| {
            format!("{amount} is not a decimal number of at most 28 digits, {MAX_PLACES} of them after the point")
        })
    }

    /// A count of this unit as a decimal number.
    pub(super) fn show(self, units: i128) -> String {
        let one = 10u128.pow(self.places);
        let width = self.places as usize;
        let sign = if units < 0 { "-" } else { "" };
        let size = units.unsigned_abs();
        if width == 0 { units.to_string() } else { format!("{sign}{}.{:0width$}", size / one, size % one) }
    }
}
