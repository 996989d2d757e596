//! The order of observed values: integers, hexadecimal numbers, decimal fractions and numbers of several parts.

use std::cmp::Ordering;

/// The characters between the parts of a number, as in `3.10`, `0/16B3748`, `1526919030474-55` and `7:12`.
const SEPARATORS: [char; 4] = ['.', '/', '-', ':'];
/// The number of decimal places in each part of a fraction.
const PLACES_PER_PART: usize = 36;
/// The largest exponent of a decimal number. A 64-bit float needs 324.
const MAX_EXPONENT: u16 = 400;

/// How to read a number. The prefix `0x` always means hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notation {
    /// Decimal integers, compared part by part: 3.9 < 3.10.
    Dotted,
    /// Like `Dotted`, with hexadecimal parts.
    Hex,
    /// Decimal fractions: 3.10 < 3.9.
    Decimal,
}

/// The parts of a number, the most significant first. An integer has one part in every notation.
///
/// Invariant: all parts have the same sign, and only the first may be a trailing zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Number(Vec<i128>);

impl Number {
    pub(super) fn parse(text: &str, notation: Notation) -> Option<Number> {
        let text = text.trim();
        let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
        let mut parts = match notation {
            Notation::Decimal => integer(text, 10).map(|whole| vec![whole]).or_else(|| fraction(text))?,
            Notation::Hex => parts(text, 16)?,
            // Prometheus prints large integers with an exponent.
            Notation::Dotted => {
                parts(text, 10).or_else(|| fraction(text).filter(|parts| parts[1..].iter().all(|part| *part == 0)))?
            }
        };
        while parts.len() > 1 && parts.last() == Some(&0) {
            parts.pop();
        }
        let has_sign = notation == Notation::Decimal || parts.len() == 1;
        (sign > 0 || has_sign).then(|| Number(parts.into_iter().map(|part| part * sign).collect()))
    }

    pub(super) fn is_zero(&self) -> bool {
        self.0 == [0]
    }

    /// The number with its first part reduced by one.
    pub(super) fn predecessor(&self) -> Number {
        Number(self.0.iter().enumerate().map(|(at, part)| part - i128::from(at == 0)).collect())
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Number) -> Ordering {
        let part = |number: &Number, at: usize| number.0.get(at).copied().unwrap_or(0);
        let orders = (0..self.0.len().max(other.0.len())).map(|at| part(self, at).cmp(&part(other, at)));
        orders.fold(Ordering::Equal, Ordering::then)
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Number) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

fn parts(text: &str, radix: u32) -> Option<Vec<i128>> {
    text.split(SEPARATORS).map(|part| integer(part, radix)).collect()
}

/// Parses an integer without a sign.
fn integer(text: &str, radix: u32) -> Option<i128> {
    let (digits, radix) = text.strip_prefix("0x").or(text.strip_prefix("0X")).map_or((text, radix), |hex| (hex, 16));
    u128::from_str_radix(digits, radix).ok()?.try_into().ok()
}

/// Parses a decimal number without a sign, exactly: its integer part, and then groups of decimal places.
fn fraction(text: &str) -> Option<Vec<i128>> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent = exponent.parse::<i16>().ok().filter(|exponent| exponent.unsigned_abs() <= MAX_EXPONENT)?;
    let (whole, places) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.len() + places.len() == 0 || !whole.bytes().chain(places.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let zeros = "0".repeat(exponent.unsigned_abs().into());
    let digits = format!("0{zeros}{whole}{places}{zeros}");
    let (whole, places) = digits.split_at((1 + zeros.len() + whole.len()).checked_add_signed(exponent.into())?);
    let group = |digits: &[u8]| format!("{:0<PLACES_PER_PART$}", String::from_utf8_lossy(digits)).parse().ok();
    std::iter::once(whole.parse().ok()).chain(places.as_bytes().chunks(PLACES_PER_PART).map(group)).collect()
}
