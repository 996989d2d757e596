//! The order of observed values: integers, hexadecimal numbers, decimal fractions and numbers of several parts.

/// The characters between the parts of a number, as in `3.10`, `0/16B3748`, `1526919030474-55` and `7:12`.
const SEPARATORS: [char; 4] = ['.', '/', '-', ':'];
/// A decimal fraction is compared to this many places.
const DECIMAL_PLACES: usize = 18;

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

/// The parts of a number, the most significant first. Invariant: only the first may be a trailing zero.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Number(Vec<i128>);

impl Number {
    pub(super) fn parse(text: &str, notation: Notation) -> Option<Number> {
        let text = text.trim();
        let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
        let mut parts = match notation {
            Notation::Decimal => vec![fixed_point(text)?],
            Notation::Hex => parts(text, 16)?,
            // Prometheus prints large integers with an exponent.
            Notation::Dotted => parts(text, 10).or_else(|| {
                let whole = |number: &f64| number.fract() == 0.0 && (0.0..1e30).contains(number);
                Some(vec![text.parse::<f64>().ok().filter(whole)? as i128])
            })?,
        };
        while parts.len() > 1 && parts.last() == Some(&0) {
            parts.pop();
        }
        (sign > 0 || parts.len() == 1).then(|| Number(parts.into_iter().map(|part| part * sign).collect()))
    }

    pub(super) fn is_zero(&self) -> bool {
        self.0 == [0]
    }

    /// The number with its first part reduced by one.
    pub(super) fn predecessor(&self) -> Number {
        Number(self.0.iter().enumerate().map(|(at, part)| part - i128::from(at == 0)).collect())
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

fn fixed_point(text: &str) -> Option<i128> {
    let scale = 10_i128.pow(DECIMAL_PLACES as u32);
    let exact = match text.split_once('.') {
        None => integer(text, 10).and_then(|whole| whole.checked_mul(scale)),
        Some((whole, fraction)) if fraction.bytes().all(|byte| byte.is_ascii_digit()) => {
            integer(&format!("{whole}{fraction:0<DECIMAL_PLACES$.DECIMAL_PLACES$}"), 10)
        }
        Some(_) => None,
    };
    exact.or_else(|| {
        // Printing yields the shortest digits that identify the number, without an exponent.
        let number = text.parse::<f64>().ok().filter(|number| (0.0..1e20).contains(number))?;
        fixed_point(&number.abs().to_string())
    })
}
