//! Parses and formats durations: `30s`, `500ms`, `1.5s`, `2m`, `1s 500ms`.
//!
//! Scenarios, scripts, repro files, Compose files and the command line share this grammar: one or more numbers, each
//! with a unit. It includes the grammars of Go and of the humantime crate.

use std::time::Duration;

/// Names, and their length in nanoseconds.
type Unit = (&'static [&'static str], u64);

const SECOND: u64 = 1_000_000_000;

/// The units that are written, longest first. The first name of each is written.
const UNITS: &[Unit] = &[
    (&["d", "day", "days"], 86_400 * SECOND),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600 * SECOND),
    (&["m", "min", "mins", "minute", "minutes"], 60 * SECOND),
    (&["s", "sec", "secs", "second", "seconds"], SECOND),
    (&["ms", "msec", "millis"], 1_000_000),
    (&["us", "µs", "usec", "micros"], 1_000),
    (&["ns", "nsec", "nanos"], 1),
];

/// The units that are only read. A year has 365.25 days, and a month 30.44.
const CALENDAR_UNITS: &[Unit] = &[
    (&["y", "yr", "yrs", "year", "years"], 31_557_600 * SECOND),
    (&["M", "month", "months"], 2_630_016 * SECOND),
    (&["w", "wk", "wks", "week", "weeks"], 604_800 * SECOND),
];

/// Further decimals of the longest unit are less than a nanosecond.
const MAX_DECIMALS: usize = 19;

/// Reads a duration: numbers, which may have decimals, each with a unit. Only `0` needs no unit.
///
/// The result saturates at 2^64 nanoseconds, or 584 years, so that it can be added to any clock reading.
pub fn parse(text: &str) -> Option<Duration> {
    let mut rest = if text == "0" { "0s" } else { text };
    let mut nanos: u64 = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, after) = after.split_at(after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len()));
        nanos = nanos.saturating_add(part(&number.replace(char::is_whitespace, ""), unit)?);
        rest = after.trim_start();
        if rest.is_empty() {
            return Some(Duration::from_nanos(nanos));
        }
    }
}

/// Converts a number and its unit to nanoseconds.
fn part(number: &str, unit: &str) -> Option<u64> {
    let (_, scale) = UNITS.iter().chain(CALENDAR_UNITS).find(|(names, _)| names.contains(&unit))?;
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(whole) || !is_digits(decimals) || whole.len() + decimals.len() == 0 {
        return None;
    }
    let value = |digits: &str| if digits.is_empty() { Some(0) } else { digits.parse::<u64>().ok() };
    let decimals = &decimals[..decimals.len().min(MAX_DECIMALS)];
    let fraction = u128::from(value(decimals)?) * u128::from(*scale) / 10u128.pow(decimals.len() as u32);
    Some(value(whole)?.saturating_mul(*scale).saturating_add(fraction as u64))
}

/// A text is not a duration. Holds its printable start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a duration; expected a value such as 30s, 500ms or 2m")]
pub struct DurationError(String);

/// Parses a duration from the command line.
pub fn read(text: &str) -> Result<Duration, DurationError> {
    parse(text.trim()).ok_or_else(|| DurationError(text.chars().filter(|c| !c.is_control()).take(40).collect()))
}

/// Writes a duration the way scenarios do (`30s`, `2500ms`), to the microsecond.
pub fn format(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let exact = |(_, scale): &&Unit| nanos.is_multiple_of(u128::from(*scale));
    // Prefer seconds below ten minutes, and never use days.
    let is_preferred = |(names, scale): &&Unit| match names[0] {
        "d" | "ns" => false,
        "m" => nanos >= 10 * u128::from(*scale),
        _ => true,
    };
    match UNITS.iter().filter(is_preferred).find(exact) {
        _ if nanos == 0 => "0s".into(),
        Some((names, scale)) => format!("{}{}", nanos / u128::from(*scale), names[0]),
        None => format!("{}us", nanos / 1_000),
    }
}

/// Writes a duration to the nanosecond, unit by unit: `1s 500ms`.
pub fn exact(duration: Duration) -> String {
    let mut nanos = duration.as_nanos();
    let mut parts = Vec::new();
    for (names, scale) in UNITS {
        let count = nanos / u128::from(*scale);
        nanos %= u128::from(*scale);
        match names[0] {
            _ if count == 0 => {}
            // Repro files use this spelling.
            "d" => parts.push(format!("{count}{}", if count == 1 { "day" } else { "days" })),
            unit => parts.push(format!("{count}{unit}")),
        }
    }
    if parts.is_empty() { "0s".into() } else { parts.join(" ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read() {
        let ms = Duration::from_millis;
        for (text, wanted) in [
            ("30s", Some(ms(30_000))),
            ("500ms", Some(ms(500))),
            ("1.5s", Some(ms(1_500))),
            ("2m", Some(ms(120_000))),
            ("1h", Some(ms(3_600_000))),
            ("250us", Some(Duration::from_micros(250))),
            ("7ns", Some(Duration::from_nanos(7))),
            ("0s", Some(ms(0))),
            ("2 s", Some(ms(2_000))),
            ("1s 500ms", Some(ms(1_500))),
            ("1m30s", Some(ms(90_000))),
            ("1day 2h", Some(ms(26 * 3_600_000))),
            ("2min", Some(ms(120_000))),
            ("1.s", Some(ms(1_000))),
            (".5s", Some(ms(500))),
            ("9999999999999h", Some(Duration::from_nanos(u64::MAX))),
            ("30", None),
            ("1s 30", None),
            ("s", None),
            ("-1s", None),
            ("1e3s", None),
            ("5 parsecs", None),
            (".s", None),
            ("1.2.3s", None),
            ("+1s", None),
            ("1s, 2ms", None),
            ("99999999999999999999s", None),
            ("", None),
        ] {
            assert_eq!(parse(text), wanted, "{text}");
        }
        assert!(read("30").unwrap_err().to_string().contains("such as 30s"));
    }

    #[test]
    fn every_duration_of_humantime_has_the_same_meaning() {
        let numbers = ["0", "7", " 007", "1 000", "1.5", "2 . 25 ", "0.000000001", "1.5000000000", "1.", "", "-1"];
        let units = "ns nsec nanos us µs usec ms msec millis s sec secs second seconds m min mins minute minutes h hr \
                     hrs hour hours d day days w wk wks week weeks M month months y yr yrs year years S";
        let mut texts = vec!["0".to_owned()];
        for (number, unit) in numbers.iter().flat_map(|number| units.split(' ').map(move |unit| (number, unit))) {
            texts.extend(["", " ", "3s", " 4 ms "].map(|rest| format!("{number}{unit}{rest}")));
        }
        let accepted: Vec<_> =
            texts.iter().filter_map(|text| Some((text, humantime::parse_duration(text).ok()?))).collect();
        assert!(accepted.len() > 1_000, "{}", accepted.len());
        for (text, expected) in accepted {
            assert_eq!(parse(text), Some(expected.min(Duration::from_nanos(u64::MAX))), "{text}");
        }
    }

    #[test]
    fn formatted_durations_round_trip() {
        for us in [0, 1, 250, 1_000, 1_500, 999_999, 1_000_000, 90_000_000, 600_000_000, 3_600_000_000, 86_400_000_000]
        {
            let duration = Duration::from_micros(us);
            assert_eq!(parse(&format(duration)), Some(duration), "{}", format(duration));
            let odd = duration + Duration::from_nanos(7);
            assert_eq!(parse(&exact(odd)), Some(odd), "{}", exact(odd));
        }
        assert_eq!(format(Duration::from_secs(120)), "120s");
        assert_eq!(format(Duration::from_secs(900)), "15m");
        assert_eq!(format(Duration::from_millis(2_500)), "2500ms");
        assert_eq!(format(Duration::from_secs(48 * 3600)), "48h");
        assert_eq!(exact(Duration::from_micros(1_500_250)), "1s 500ms 250us");
        assert_eq!(exact(Duration::from_secs(86_400)), "1day");
        assert_eq!(exact(Duration::ZERO), "0s");
    }
}
