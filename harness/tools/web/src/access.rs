//! Access control and security headers.

use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use duress_engine::Failure;

use crate::state::SharedState;

/// The content security policy of stored files. `sandbox` without `allow-same-origin` gives a report an opaque origin, and
/// the rest permits only what a self-contained report needs.
const STORED_FILE_POLICY: &str = "sandbox allow-scripts; default-src 'none'; style-src 'unsafe-inline'; \
    script-src 'unsafe-inline'; img-src data:; form-action 'none'; base-uri 'none'; frame-ancestors 'self'";
/// The policy of the server's own pages: no other page may frame their buttons.
const OWN_PAGE_POLICY: &str = "frame-ancestors 'none'";

/// A cryptographically random number.
pub(crate) fn random() -> Result<u64, Failure> {
    let mut bytes = [0; 8];
    let read =
        std::fs::File::open("/dev/urandom").and_then(|mut file| std::io::Read::read_exact(&mut file, &mut bytes));
    read.map(|()| u64::from_ne_bytes(bytes)).map_err(|e| Failure::infrastructure("cannot read /dev/urandom", e))
}

/// Requires the token, on loopback too: other users of the machine can connect there. The printed link has it in its
/// query, and a cookie then carries it.
pub(crate) async fn authorize(State(state): SharedState, request: Request, next: Next) -> Response {
    // A browser sends a cookie to all ports of a host, so each server has its own name.
    let cookie = format!("duress-{}={}", state.port, state.secret);
    let cookies = request.headers().get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let has_cookie = cookies.flat_map(|list| list.split("; ")).any(|one| is_same(one, &cookie));
    let parameter = format!("token={}", state.secret);
    if !has_cookie && !request.uri().query().unwrap_or_default().split('&').any(|one| is_same(one, &parameter)) {
        return (StatusCode::FORBIDDEN, "Missing or wrong token. Use the URL that the server printed.").into_response();
    }
    let policy = if request.uri().path().starts_with("/runs/") { STORED_FILE_POLICY } else { OWN_PAGE_POLICY };
    let mut response = next.run(request).await;
    // Not `Strict`: a link from one sandboxed report to another counts as cross-site.
    if !has_cookie && let Ok(value) = HeaderValue::from_str(&format!("{cookie}; HttpOnly; SameSite=Lax; Path=/")) {
        response.headers_mut().insert(header::SET_COOKIE, value);
    }
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response.headers_mut().insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    response
}

/// Compares in a time that does not depend on the place of the first difference.
fn is_same(given: &str, expected: &str) -> bool {
    let difference = given.bytes().zip(expected.bytes()).fold(0, |all, (one, other)| all | (one ^ other));
    given.len() == expected.len() && difference == 0
}
