//! Numbers of EDN: whole, big, ratio, floating point, decimal. Other spellings that Clojure reads
//! (octal, radix) are refused rather than guessed at; hexadecimal occurs in printed objects.

use smol_str::{SmolStr, format_smolstr};

use super::Value;

/// Parses a token as a number.
pub fn number(token: &str) -> Option<Value> {
    let (negative, digits) = match token.as_bytes() {
        [b'-', ..] => (true, &token[1..]),
        [b'+', ..] => (false, &token[1..]),
        _ => (false, token),
    };
    // Fast path for short integers.
    if digits.len() < 19 && is_integer(digits) {
        let value = digits.bytes().fold(0, |value, digit| value * 10 + i64::from(digit - b'0'));
        return Some(Value::Int(if negative { -value } else { value }));
    }
    if let Some(hex) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        // `from_str_radix` would take a second sign.
        return hex
            .bytes()
            .all(|b| b.is_ascii_hexdigit())
            .then(|| i64::from_str_radix(hex, 16).ok())?
            .map(|n| Value::Int(if negative { -n } else { n }));
    }
    if let Some((numerator, denominator)) = digits.split_once('/') {
        let zero = denominator.bytes().all(|b| b == b'0');
        return (is_integer(numerator) && is_integer(denominator) && !zero)
            .then(|| Value::Number(format_smolstr!("{}{numerator}/{denominator}", sign(negative))));
    }
    let unsuffixed = digits.strip_suffix('N').unwrap_or(digits);
    if is_integer(unsuffixed) {
        return Some(integer(negative, unsuffixed));
    }
    if let Some(decimal) = digits.strip_suffix('M') {
        return (is_integer(decimal) || is_float(decimal))
            .then(|| Value::Number(format_smolstr!("{}{digits}", sign(negative))));
    }
    if is_float(digits) {
        let value: f64 = token.parse().ok()?;
        return Some(Value::Number(format_smolstr!("{value:?}")));
    }
    None
}

fn sign(negative: bool) -> &'static str {
    if negative { "-" } else { "" }
}

/// Whether `digits` is an integer without leading zeros.
fn is_integer(digits: &str) -> bool {
    !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit()) && (digits.len() == 1 || !digits.starts_with('0'))
}

/// Whether `digits` is an integer followed by a fraction, an exponent or both. Stricter than `f64::from_str`.
fn is_float(digits: &str) -> bool {
    let (mantissa, exponent) = match digits.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (digits, None),
    };
    let (before, after) = match mantissa.split_once('.') {
        Some((before, after)) => (before, Some(after)),
        None => (mantissa, None),
    };
    let all_digits = |text: &str| text.bytes().all(|b| b.is_ascii_digit());
    is_integer(before)
        && after.is_none_or(all_digits)
        && exponent.is_none_or(|e| {
            let e = e.strip_prefix(['+', '-']).unwrap_or(e);
            !e.is_empty() && all_digits(e)
        })
        && (after.is_some() || exponent.is_some())
}

fn integer(negative: bool, digits: &str) -> Value {
    let mut value: i64 = 0;
    for digit in digits.bytes().map(|b| i64::from(b - b'0')) {
        let next =
            value.checked_mul(10).and_then(|v| if negative { v.checked_sub(digit) } else { v.checked_add(digit) });
        match next {
            Some(next) => value = next,
            None => return Value::Number(SmolStr::from(format!("{}{digits}", sign(negative)))),
        }
    }
    Value::Int(value)
}
