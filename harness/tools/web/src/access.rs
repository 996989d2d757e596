//! Access control and security headers.

use std::net::IpAddr;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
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

/// Authorizes a request. A loopback server requires a loopback `Host` header, and any other requires the token.
pub(crate) async fn authorize(State(state): SharedState, request: Request, next: Next) -> Response {
    let headers = request.headers();
    if !state.requires_token && !has_loopback_host(headers) {
        return (StatusCode::FORBIDDEN, "Unexpected Host header. Use the URL that the server printed.").into_response();
    }
    let cookie = format!("duress={}", state.secret);
    let text = |name: header::HeaderName| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let has_cookie = text(header::COOKIE).split("; ").any(|one| one == cookie);
    if state.requires_token && !has_cookie {
        if !request.uri().query().unwrap_or_default().split('&').any(|one| one == format!("token={}", state.secret)) {
            return (StatusCode::FORBIDDEN, "Missing or wrong token. Use the URL that the server printed.")
                .into_response();
        }
        let mut response = Redirect::to("/").into_response();
        // Not `Strict`: a link from one sandboxed report to another counts as cross-site.
        if let Ok(value) = HeaderValue::from_str(&format!("{cookie}; HttpOnly; SameSite=Lax; Path=/")) {
            response.headers_mut().insert(header::SET_COOKIE, value);
        }
        return response;
    }
    let policy = if request.uri().path().starts_with("/runs/") { STORED_FILE_POLICY } else { OWN_PAGE_POLICY };
    let mut response = next.run(request).await;
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response.headers_mut().insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    response
}

/// Whether the `Host` header names loopback. Rejecting other names prevents DNS rebinding.
fn has_loopback_host(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let Some(host) = format!("http://{host}").parse::<Uri>().ok().and_then(|uri| uri.host().map(str::to_owned)) else {
        return false;
    };
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_loopback_hosts() {
        let named = |host: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, HeaderValue::from_str(host).unwrap());
            has_loopback_host(&headers)
        };
        assert!(named("127.0.0.1:8080") && named("localhost") && named("[::1]:80"));
        assert!(!named("evil.example:8080") && !named("127.0.0.1.evil.example") && !named("") && !named("10.0.0.1"));
    }
}
