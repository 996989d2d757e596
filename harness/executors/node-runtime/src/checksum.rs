//! Checksums of HTTP bodies.
//!
//! A faulty router, or our fabric, can corrupt data without invalidating the TCP checksum. Requests to `POST /ask` and
//! `POST /rpc` and their responses therefore carry a CRC-32 of the body in a header. A message with a missing or wrong
//! checksum is rejected.

use axum::http::{HeaderMap, HeaderName, HeaderValue};

/// The header: eight hexadecimal digits.
pub(crate) const CHECKSUM: HeaderName = HeaderName::from_static("duress-checksum");

/// The header's value for a body.
pub(crate) fn compute(body: &[u8]) -> HeaderValue {
    let digits = format!("{:08x}", crc32fast::hash(body));
    HeaderValue::from_str(&digits).unwrap_or(HeaderValue::from_static("none"))
}

/// Whether `body` matches the checksum in `headers`.
pub(crate) fn matches(headers: &HeaderMap, body: &[u8]) -> bool {
    headers.get(CHECKSUM).is_some_and(|found| *found == compute(body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_body_matches() {
        let mut headers = HeaderMap::new();
        assert!(!matches(&headers, b""));
        headers.insert(CHECKSUM, compute(b"123456789"));
        // The check value of CRC-32.
        assert_eq!(headers[CHECKSUM], "cbf43926");
        assert!(matches(&headers, b"123456789") && !matches(&headers, b"123456788"));
    }
}
