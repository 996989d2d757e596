//! The HTTP/1.1 client, which sends the request that the scenario declares for each operation.

mod request;
mod response;
#[cfg(test)]
mod tests;
mod watch;

use std::io;
use std::time::Duration;

use duress_core::history::syntax::from_exact_json;
use duress_node_runtime::tasks;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{HOST, HeaderValue, LINK, LOCATION};
use hyper::http::response::Parts;
use hyper::{Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub(crate) use self::request::Request;
use self::watch::EventStream;
use crate::call::Call;
use crate::endpoint::Endpoint;
use crate::failure::{Failure, Redirect, with_causes};
use crate::net::MAX_REPLY;
use crate::outcome::Success;
use crate::sessions::Session;
use crate::subscription::Subscription;

/// The time limit of the TCP handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A keep-alive connection.
pub(crate) struct Http {
    sender: SendRequest<Full<Bytes>>,
    /// The task that drives the connection.
    task: JoinHandle<()>,
    host: HeaderValue,
}

impl Drop for Http {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Session for Http {
    type Template = Request;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Http> {
        let stream = endpoint.secure(timeout(CONNECT_TIMEOUT, endpoint.connect_plain()).await??).await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        // The request in progress reports any error of the connection.
        let task = tasks::spawn(connection);
        let host = HeaderValue::from_str(&endpoint.address.to_string()).map_err(io::Error::other)?;
        Ok(Http { sender, task, host })
    }

    async fn run(&mut self, call: &mut Call<'_, Request>) -> Result<Success, Failure> {
        let (op, template) = (call.op, call.template(call.op)?);
        let (head, body) = self.send(call).await?.into_parts();
        let (status, body) = (head.status.as_u16(), read_body(body).await?);
        if !template.fields.is_empty() {
            call.fields = template.fields.extract(&from_exact_json(&body).unwrap_or_default());
        }
        call.log_reply(format_args!("{status} {body}"));
        match redirect(&head, op.f.is_read()).filter(|_| !template.rules.fails.contains(&status)) {
            Some(redirect) => {
                let message = format!("status-{status}: redirect to {}", redirect.host);
                Err(Failure { redirect: Some(Box::new(redirect)), ..Failure::definite(message) })
            }
            None if op.f.is_read() && !op.is_probe() && is_partial(&head) => {
                Err(Failure::indeterminate("incomplete: the reply is one page of the result; request all of it"))
            }
            None => call.classify(template.rules.evidence(op, call.shape(op), status, &body)?),
        }
    }

    async fn subscribe(mut self, call: &mut Call<'_, Request>) -> Result<Subscription, Failure> {
        let (head, body) = self.send(call).await?.into_parts();
        let status = head.status.as_u16();
        call.log_reply(status);
        if !head.status.is_success() {
            let body = read_body(body).await?;
            return Err(Failure::definite(format_args!("status-{status}: {body}")));
        }
        Ok(Subscription::start(EventStream::new(self, body, call.template(call.op)?.events.clone())))
    }

    fn is_closed(&mut self) -> bool {
        self.sender.is_closed()
    }
}

impl Http {
    /// Sends the call's request and waits for the head of the response.
    async fn send(&mut self, call: &mut Call<'_, Request>) -> Result<Response<Incoming>, Failure> {
        let (op, template) = (call.op, call.template(call.op)?);
        let mut request = template.build(op).map_err(Failure::unsendable)?;
        if let Some(path) = call.redirect.as_ref().and_then(|redirect| redirect.path.as_ref()) {
            *request.uri_mut() = path.parse().map_err(Failure::unsendable)?;
        }
        request.headers_mut().entry(HOST).or_insert_with(|| self.host.clone());
        if call.transcript.is_some() {
            let (body, _) = template.render_body(op).unwrap_or_default();
            call.log_request(format_args!("{} {} {body}", request.method(), request.uri()));
        }
        self.sender.ready().await.map_err(|e| lost(&e))?;
        call.may_take_effect = true;
        self.sender.try_send_request(request).await.map_err(|mut error| {
            // hyper returns the request only if it has not written any of it.
            Failure { definite: error.take_message().is_some(), ..lost(&error.into_error()) }
        })
    }
}

fn lost(error: &dyn std::error::Error) -> Failure {
    Failure::indeterminate(format_args!("connection-lost: {}", with_causes(error))).closing()
}

async fn read_body(body: Incoming) -> Result<String, Failure> {
    let body = Limited::new(body, MAX_REPLY).collect().await.map_err(|e| lost(&*e))?;
    Ok(String::from_utf8_lossy(&body.to_bytes()).into_owned())
}

/// Whether a response holds only a part of the result: a range, or a page with a link to the next one (RFC 8288).
fn is_partial(head: &Parts) -> bool {
    let links = head.headers.get_all(LINK).iter().filter_map(|links| links.to_str().ok());
    let relations = links.flat_map(|links| links.split([';', ','])).filter_map(|part| part.trim().strip_prefix("rel="));
    let has_next = relations.flat_map(|names| names.trim_matches('"').split(' ')).any(|name| name == "next");
    head.status == StatusCode::PARTIAL_CONTENT || (head.status.is_success() && has_next)
}

/// The redirect in a response, if it is safe to follow. Only 307 and 308 promise that a change was not executed.
fn redirect(head: &Parts, read_only: bool) -> Option<Redirect> {
    match head.status {
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => {}
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND if read_only => {}
        _ => return None,
    }
    let location: Uri = head.headers.get(LOCATION)?.to_str().ok()?.parse().ok()?;
    let default_port = location.scheme_str().map(|scheme| if scheme == "https" { 443 } else { 80 });
    Some(Redirect {
        host: location.host().unwrap_or_default().into(),
        port: location.port_u16().or(default_port),
        asking: false,
        path: Some(location.path_and_query()?.to_string()),
    })
}
