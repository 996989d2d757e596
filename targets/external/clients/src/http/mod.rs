//! The HTTP/1.1 client, which sends the request that the scenario declares for each operation.

mod lists;
mod pages;
mod request;
mod response;
#[cfg(test)]
mod tests;
mod watch;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::history::syntax::from_exact_json;
use duress_node_runtime::tasks;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{HOST, HeaderValue, LOCATION};
use hyper::http::response::Parts;
use hyper::{Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub(crate) use self::request::Request;
use self::watch::EventStream;
use crate::call::Call;
use crate::endpoint::{Endpoint, Nodes};
use crate::failure::{Failure, Redirect, with_causes};
use crate::net::MAX_REPLY;
use crate::outcome::Success;
use crate::sessions::Session;
use crate::subscription::Subscription;
use crate::template::Saved;
use crate::tls::Tls;
use crate::values::ResultShape;

/// The time limit of the TCP handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A keep-alive connection.
pub(crate) struct Http {
    sender: SendRequest<Full<Bytes>>,
    /// The task that drives the connection.
    task: JoinHandle<()>,
    host: HeaderValue,
    /// The server, for an operation of several requests on a connection that is not kept alive.
    server: (SocketAddr, Nodes, Option<Tls>),
    /// Whether the current operation has sent a request.
    has_sent: bool,
}

/// A whole response, with the path and query of its request.
struct Reply {
    uri: Uri,
    head: Parts,
    body: String,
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
        let server = (endpoint.address, endpoint.nodes.clone(), endpoint.tls.cloned());
        Ok(Http { sender, task, host, server, has_sent: false })
    }

    async fn run(&mut self, call: &mut Call<'_, Request>) -> Result<Success, Failure> {
        self.has_sent = false;
        if call.is_ping() {
            return self.ping(call).await;
        }
        let op = call.op;
        let template = call.template(call.op)?;
        let saved = self.run_steps(call).await?;
        let has_effects = call.may_take_effect;
        let path = call.redirect.as_ref().and_then(|to| to.path.clone());
        let reply = self.exchange(call, template, &saved, path.as_deref(), true).await?;
        let head = &reply.head;
        let status = reply.head.status.as_u16();
        let body = &reply.body;
        if !template.fields.is_empty() {
            call.fields = template.fields.extract(&from_exact_json(body).unwrap_or_default());
        }
        let is_read = !op.is_probe() && (op.f.is_read() || op.name() == "pending");
        match redirect(&reply, op.f.is_read()).filter(|_| !template.rules.is_rejection(status, body)) {
            Some(redirect) => {
                let message = format!("status-{status}: redirect to {}", redirect.host);
                let failure = Failure { redirect: Some(Box::new(redirect)), ..Failure::definite(message) };
                Err(failure.after_effects(has_effects))
            }
            None if is_read && call.shape(op) == ResultShape::List => self.read_list(call, &saved, reply).await,
            None if op.f.is_read() && !op.is_probe() && (is_partial(head) || template.pages != pages::Pages::Link) => {
                Err(Failure::indeterminate("incomplete: only a list can have pages; request the whole result"))
            }
            None => call.classify(template.rules.evidence(op, call.shape(op), status, body)?),
        }
    }

    async fn subscribe(mut self, call: &mut Call<'_, Request>) -> Result<Subscription, Failure> {
        let template = call.template(call.op)?;
        let saved = self.run_steps(call).await?;
        let (head, body) = self.send(call, template, &saved, None, true).await?.1.into_parts();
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
    /// Probes a service that has no template for the probe, with the first request of its `read` if that is harmless.
    /// Any status but a server's error shows that it serves, so that the self-test can explain a wrong path.
    async fn ping(&mut self, call: &mut Call<'_, Request>) -> Result<Success, Failure> {
        let root = Request { method: "HEAD".into(), path: "/".into(), ..Request::default() };
        let read = call.declared("read").map(|read| read.before.first().map_or(read, |step| &step.request));
        let request = read.filter(|read| read.method == "GET").unwrap_or(&root);
        let Reply { head, body, .. } = self.exchange(call, request, &[], None, false).await?;
        match head.status.is_server_error() && head.status != StatusCode::NOT_IMPLEMENTED {
            true => Err(Failure::definite(format_args!("status-{}: {body}", head.status.as_u16()))),
            false => Ok(Success::ping()),
        }
    }

    /// Sends the requests under `before`, and returns the values that they save.
    async fn run_steps(&mut self, call: &mut Call<'_, Request>) -> Result<Vec<(String, Value)>, Failure> {
        let mut saved = Vec::new();
        for step in &call.template(call.op)?.before {
            let reply = self.exchange(call, &step.request, &saved, None, step.may_take_effect()).await?;
            let values = step.read(call.op, &saved, &reply.head, &reply.body);
            saved.extend(values.map_err(|failure| failure.after_effects(call.may_take_effect))?);
        }
        Ok(saved)
    }

    /// Like [`Http::send`], and reads the whole response.
    async fn exchange(
        &mut self,
        call: &mut Call<'_, Request>,
        template: &Request,
        saved: &Saved,
        path: Option<&str>,
        may_take_effect: bool,
    ) -> Result<Reply, Failure> {
        let has_effects = call.may_take_effect;
        let sent = self.send(call, template, saved, path, may_take_effect).await;
        let (uri, response) = sent.map_err(|failure| failure.after_effects(has_effects))?;
        let (head, body) = response.into_parts();
        let body = read_body(body).await?;
        call.log_reply(format_args!("{} {body}", head.status.as_u16()));
        Ok(Reply { uri, head, body })
    }

    /// Sends one request, to `path` if that replaces the template's, and waits for the head of the response.
    async fn send(
        &mut self,
        call: &mut Call<'_, Request>,
        template: &Request,
        saved: &Saved,
        path: Option<&str>,
        may_take_effect: bool,
    ) -> Result<(Uri, Response<Incoming>), Failure> {
        let mut request = template.build(call.op, saved).map_err(Failure::unsendable)?;
        if let Some(path) = path {
            *request.uri_mut() = path.parse().map_err(Failure::unsendable)?;
        }
        request.headers_mut().entry(HOST).or_insert_with(|| self.host.clone());
        let uri = request.uri().clone();
        if call.transcript.is_some() {
            let (body, _) = template.render_body(call.op, saved).unwrap_or_default();
            call.log_request(format_args!("{} {uri} {body}", request.method()));
        }
        if self.has_sent && self.sender.ready().await.is_err() {
            let (address, nodes, tls) = &self.server;
            let address = *address;
            let tls = tls.as_ref();
            let endpoint = Endpoint { node: 0, address, nodes, login: "", tls, sentinel: None, keepalive: false };
            *self = Http::open(&endpoint).await?;
        }
        self.sender.ready().await.map_err(|e| lost(&e))?;
        self.has_sent = true;
        call.may_take_effect |= may_take_effect;
        let response = self.sender.try_send_request(request).await.map_err(|mut error| {
            // hyper returns the request only if it has not written any of it.
            Failure { definite: error.take_message().is_some(), ..lost(&error.into_error()) }
        });
        Ok((uri, response?))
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
    head.status == StatusCode::PARTIAL_CONTENT || (head.status.is_success() && pages::next_link(head).is_some())
}

/// The redirect in a response, if it is safe to follow. Only 307 and 308 promise that a change was not executed.
fn redirect(Reply { uri, head, .. }: &Reply, read_only: bool) -> Option<Redirect> {
    match head.status {
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => {}
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND if read_only => {}
        _ => return None,
    }
    let reference = head.headers.get(LOCATION)?.to_str().ok()?;
    let location: Uri = match reference.strip_prefix("//") {
        Some(_) => format!("http:{reference}").parse().ok()?,
        None if reference.split(['/', '?']).next()?.ends_with(':') => reference.parse().ok()?,
        None => pages::resolve(uri, reference).parse().ok()?,
    };
    let default_port = location.scheme_str().map(|scheme| if scheme == "https" { 443 } else { 80 });
    Some(Redirect {
        host: location.host().unwrap_or_default().into(),
        port: location.port_u16().or(default_port),
        asking: false,
        path: Some(location.path_and_query()?.to_string()),
    })
}
