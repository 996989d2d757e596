//! Times as histories spell them: whole numbers, decimals (as Python's `time.time()`), or ISO 8601.
//!
//! Decimals are parsed from their digits, never through floating point. All times of a history are counted in one
//! unit. The first fraction makes that unit finer, and earlier times are counted again.

use std::fmt;

use duress_core::history::Value;
use duress_core::history::syntax::number;

/// Decimal places that a [`ParsedTimestamp::Fractional`] keeps.
const PLACES: u32 = 18;
const ONE: i128 = 10_i128.pow(PLACES);

/// A time in the unit of its text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum ParsedTimestamp {
    Whole(i64),
    /// A time with a fraction, in units of 10^-18. Its whole part fits an `i64`.
    Fractional(i128),
}

impl ParsedTimestamp {
    /// The time that a value spells. Dates are in seconds since 1970.
    pub(crate) fn from_value(value: &Value) -> Option<ParsedTimestamp> {
        match value {
            Value::Int(time) => Some(ParsedTimestamp::Whole(*time)),
            Value::Number(digits) => decimal(digits),
            Value::Text(text) => {
                decimal(text).or_else(|| iso_8601(text)).or_else(|| number(text)?.as_int().map(ParsedTimestamp::Whole))
            }
            Value::Tagged(tag, text) if tag == "inst" => iso_8601(text.as_text()?),
            _ => None,
        }
    }

    /// Whether `other` is later.
    pub(crate) fn is_before(self, other: ParsedTimestamp) -> bool {
        self.scaled() < other.scaled()
    }

    /// The time in units of 10^-18.
    pub(crate) fn scaled(self) -> i128 {
        match self {
            ParsedTimestamp::Whole(time) => i128::from(time) * ONE,
            ParsedTimestamp::Fractional(scaled) => scaled,
        }
    }

    fn from_scaled(scaled: i128) -> Option<ParsedTimestamp> {
        i64::try_from(scaled / ONE).is_ok().then_some(ParsedTimestamp::Fractional(scaled))
    }
}

/// Parses `-12.5`, `1.25e9` or Clojure's `12.5M`.
fn decimal(text: &str) -> Option<ParsedTimestamp> {
    let text = text.strip_suffix('M').unwrap_or(text);
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = || whole.bytes().chain(fraction.bytes());
    if digits().next().is_none() || !digits().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let kept = whole.len() as i64 + i64::from(exponent.parse::<i16>().ok()?) + i64::from(PLACES);
    let mut padded = digits().chain(std::iter::repeat(b'0')).take(usize::try_from(kept).unwrap_or(0));
    let scaled = padded.try_fold(0_i128, |sum, digit| sum.checked_mul(10)?.checked_add(i128::from(digit - b'0')))?;
    match ParsedTimestamp::from_scaled(sign * scaled)? {
        ParsedTimestamp::Fractional(scaled) if scaled % ONE == 0 => Some(ParsedTimestamp::Whole((scaled / ONE) as i64)),
        stamp => Some(stamp),
    }
}

/// Parses `2024-05-01T10:00:00.001Z`, also with a space for the `T`, a decimal comma, an offset, or no zone (UTC).
fn iso_8601(text: &str) -> Option<ParsedTimestamp> {
    let field = |text: &str, max: i64| {
        let digits = text.bytes().all(|digit| digit.is_ascii_digit());
        text.parse::<i64>().ok().filter(|number| digits && *number <= max)
    };
    let bytes = text.as_bytes();
    if !matches!(bytes, [_, _, _, _, b'-', _, _, b'-', _, _, b'T' | b't' | b' ', _, _, b':', _, _, b':', _, _, ..]) {
        return None;
    }
    let at = |from: usize, to: usize, max: i64| field(text.get(from..to)?, max);
    let year = at(0, 4, 9999)?;
    let month = at(5, 7, 12)?;
    let day = at(8, 10, 31)?;
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let lengths = [31, 28 + i64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let earlier_months = usize::try_from(month - 1).ok()?;
    if day == 0 || day > lengths[earlier_months] {
        return None;
    }
    let leap_days_before = |year: i64| (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400;
    let days = (year - 1970) * 365 + leap_days_before(year) - leap_days_before(1970)
        + lengths[..earlier_months].iter().sum::<i64>()
        + (day - 1);
    let seconds = days * 86_400 + at(11, 13, 23)? * 3600 + at(14, 16, 59)? * 60 + at(17, 19, 60)?;
    let rest = text.get(19..)?;
    let (fraction, zone) = match rest.strip_prefix(['.', ',']) {
        Some(rest) => rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count()),
        None => ("", rest),
    };
    // Go prints the zone's name after its offset.
    let offset = match zone.split_whitespace().next().unwrap_or("Z") {
        "Z" | "z" | "UTC" | "GMT" => 0,
        zone => {
            let digits = zone.strip_prefix(['+', '-'])?.replace(':', "");
            let (hours, minutes) = digits.split_at_checked(2)?;
            let minutes = if minutes.is_empty() { 0 } else { field(minutes, 59)? };
            (field(hours, 23)? * 3600 + minutes * 60) * if zone.starts_with('-') { -1 } else { 1 }
        }
    };
    ParsedTimestamp::from_scaled(i128::from(seconds - offset) * ONE + decimal(&format!("0.{fraction}"))?.scaled())
}

impl fmt::Display for ParsedTimestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.scaled() < 0 { "-" } else { "" };
        let size = self.scaled().abs();
        let text = format!("{sign}{}.{:018}", size / ONE, size % ONE);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

/// The time resolution: the input's unit divided by 1000 this many times. Seconds become nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimeResolution(pub(crate) u32);

impl TimeResolution {
    /// The finest resolution that represents times of this size, with headroom for later ones.
    fn finest(size: f64) -> TimeResolution {
        let fits = |resolution: &u32| size * (TimeResolution(*resolution).parts() as f64) < i64::MAX as f64 / 4.0;
        TimeResolution((0..=3).rev().find(fits).unwrap_or(0))
    }

    fn parts(self) -> i64 {
        1000_i64.pow(self.0)
    }

    /// The resolution needed for `time`, refined only while still at the coarsest. `latest` is the greatest time so
    /// far.
    pub(crate) fn needed(self, time: ParsedTimestamp, latest: i64) -> TimeResolution {
        match time {
            ParsedTimestamp::Fractional(scaled) if self.0 == 0 => {
                TimeResolution::finest((scaled / ONE).abs().max(i128::from(latest).abs()) as f64)
            }
            _ => self,
        }
    }

    /// Converts a time to this resolution. `None` on overflow.
    pub(crate) fn count(self, time: ParsedTimestamp) -> Option<i64> {
        match time {
            ParsedTimestamp::Whole(time) => time.checked_mul(self.parts()),
            ParsedTimestamp::Fractional(..) => {
                (time.scaled() + self.tick() / 2).div_euclid(self.tick()).try_into().ok()
            }
        }
    }

    /// Whether [`TimeResolution::count`] has to round a time.
    pub(crate) fn rounds(self, time: ParsedTimestamp) -> bool {
        matches!(time, ParsedTimestamp::Fractional(..)) && time.scaled() % self.tick() != 0
    }

    /// The unit, in 10^-18 of the text's unit.
    fn tick(self) -> i128 {
        ONE / i128::from(self.parts())
    }

    /// The multiplier that converts times from resolution `from`.
    pub(crate) fn factor(self, from: TimeResolution) -> i64 {
        self.parts() / from.parts()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fractions_are_kept_where_there_is_room() {
        for (text, latest, resolution, counted) in [
            ("1.5", 0, 3, 1_500_000_000),
            ("1700000000.25", 0, 3, 1_700_000_000_250_000_000),
            ("1700000000000.5", 0, 2, 1_700_000_000_000_500_000),
            ("1.5", 1_700_000_000_000_000_000, 0, 2),
            ("2.0", 0, 0, 2),
        ] {
            let time = ParsedTimestamp::from_value(&Value::Number(text.into())).unwrap();
            let needed = TimeResolution::default().needed(time, latest);
            assert_eq!((needed.0, needed.count(time)), (resolution, Some(counted)), "{text}");
        }
        assert_eq!(TimeResolution(3).factor(TimeResolution(1)), 1_000_000);
        assert_eq!(TimeResolution(3).count(ParsedTimestamp::Whole(i64::MAX)), None);
        assert_eq!(ParsedTimestamp::from_value(&Value::Number("1e999".into())), None);
    }
}
