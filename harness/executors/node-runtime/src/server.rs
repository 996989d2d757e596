//! A pool of HTTP connections to one server.
//!
//! The pool distinguishes requests that were definitely not sent from those that may have been. In doubt, it reports
//! the latter.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Bytes;
use duress_target_api::client::Event;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::SendRequest;
use hyper::header::{HOST, HeaderValue};
use hyper::http::response::Parts;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use crate::tasks;

/// The time limit for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum number of idle connections to one server.
const MAX_IDLE: usize = 64;

/// Maximum response size, in bytes. Sized for a full scan.
const MAX_RESPONSE: usize = 64 << 20;

/// An HTTP request with a buffered body.
pub type Request = hyper::Request<Full<Bytes>>;

/// Keep-alive connections to one server. Each request in flight has its own connection. Requires a tokio runtime with
/// time and IO enabled.
#[derive(Debug)]
pub struct HttpPool {
    server: Mutex<ServerAddress>,
    idle: Mutex<Vec<Connection>>,
}

/// The address of a server.
#[derive(Clone, Debug)]
struct ServerAddress {
    address: SocketAddr,
    /// The `Host` header.
    host: HeaderValue,
}

impl ServerAddress {
    fn new(address: SocketAddr) -> ServerAddress {
        let host = HeaderValue::from_str(&address.to_string()).unwrap_or(HeaderValue::from_static("node"));
        ServerAddress { address, host }
    }
}

impl HttpPool {
    /// Creates an empty pool. Connections are opened on demand.
    pub fn new(address: SocketAddr) -> HttpPool {
        HttpPool { server: Mutex::new(ServerAddress::new(address)), idle: Mutex::default() }
    }

    /// Updates the server's address. Requests in flight to the old address are not redirected.
    pub fn set_address(&self, address: SocketAddr) {
        *self.server.lock() = ServerAddress::new(address);
        self.idle.lock().clear();
    }

    /// Sends one request, adding its `Host` header, and decodes the response with `read`. If decoding fails, the
    /// outcome is indeterminate.
    pub async fn send<T>(
        &self,
        request: impl Fn() -> Request,
        time_limit: Duration,
        read: impl Fn(&Parts, &Bytes) -> Option<T>,
    ) -> Event<T> {
        let deadline = Instant::now() + time_limit;
        loop {
            let ServerAddress { address, host } = self.server.lock().clone();
            // The most recently used connection is the most likely to be alive.
            let idle = self.idle.lock().pop();
            let reused = idle.is_some();
            let mut connection = match idle {
                Some(connection) => connection,
                None => match timeout(time_limit.min(CONNECT_TIMEOUT), Connection::open(address)).await {
                    Ok(Ok(connection)) => connection,
                    Ok(Err(_)) | Err(_) => return Event::NotSent,
                },
            };
            let mut request = request();
            request.headers_mut().insert(HOST, host);
            match timeout_at(deadline, connection.exchange(request)).await {
                Ok(Exchange::Answered(head, body)) => {
                    let Some(answer) = read(&head, &body) else { return Event::Lost };
                    let mut idle = self.idle.lock();
                    if idle.len() < MAX_IDLE {
                        idle.push(connection);
                    }
                    return Event::Answered(answer);
                }
                // The pooled connection was stale. Try the next one.
                Ok(Exchange::NotSent) if reused => {}
                Ok(Exchange::NotSent) => return Event::NotSent,
                // A host that has lost power has forgotten the older connections too, and each would cost a request.
                Ok(Exchange::Lost) if reused => {
                    self.idle.lock().clear();
                    return Event::Lost;
                }
                Ok(Exchange::Lost) | Err(_) => return Event::Lost,
            }
        }
    }
}

/// The outcome of one request on one connection.
enum Exchange {
    Answered(Parts, Bytes),
    NotSent,
    Lost,
}

/// A connection, closed when dropped.
#[derive(Debug)]
struct Connection {
    sender: SendRequest<Full<Bytes>>,
    task: JoinHandle<()>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Connection {
    async fn open(address: SocketAddr) -> Result<Connection, Box<dyn std::error::Error + Send + Sync>> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let task = tasks::spawn(async move {
            // The request in flight reports any connection error.
            let _ = connection.await;
        });
        Ok(Connection { sender, task })
    }

    async fn exchange(&mut self, request: Request) -> Exchange {
        if self.sender.ready().await.is_err() {
            return Exchange::NotSent;
        }
        let response = match self.sender.try_send_request(request).await {
            Ok(response) => response,
            // hyper returns the request only if none of it was written.
            Err(mut error) => return if error.take_message().is_some() { Exchange::NotSent } else { Exchange::Lost },
        };
        let (head, body) = response.into_parts();
        match Limited::new(body, MAX_RESPONSE).collect().await {
            Ok(body) => Exchange::Answered(head, body.to_bytes()),
            // The body is incomplete.
            Err(_) => Exchange::Lost,
        }
    }
}
