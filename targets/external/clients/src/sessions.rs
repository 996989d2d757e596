//! The part that all built-in clients share: connection pools, timeouts and redirects.
//!
//! An operation is never retried. It is sent a second time only after a redirect, which proves that the first server
//! did not execute it.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_node_runtime::tasks::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::answer::ClientReply;
use crate::call::Call;
use crate::config::Config;
use crate::endpoint::{Endpoint, Nodes};
use crate::failure::Failure;
use crate::outcome::{Success, completion};
use crate::subscription::{Poll, Subscriber, Subscription};
use crate::tls::Tls;

/// The maximum number of redirects that one operation follows.
const MAX_REDIRECTS: usize = 5;
/// The maximum number of idle connections to one server.
const MAX_IDLE: usize = 256;
/// How many operations of each name are written to the client host's log, with their requests and replies. Probes
/// are counted separately, and an entry that repeats the one before it is left out.
const LOGGED_CALLS: usize = 8;

/// A connection that speaks one protocol.
pub(crate) trait Session: Sized + Send + 'static {
    /// The scenario's description of one operation.
    type Template: Sync;

    /// Connects and logs in.
    fn open(endpoint: &Endpoint<'_>) -> impl Future<Output = io::Result<Self>> + Send;

    /// Executes the call's operation and returns its result.
    fn run(&mut self, call: &mut Call<'_, Self::Template>) -> impl Future<Output = Result<Success, Failure>> + Send;

    /// Sends the request of a `watch` operation, and dedicates the connection to its events.
    fn subscribe(self, _: &mut Call<'_, Self::Template>) -> impl Future<Output = Result<Subscription, Failure>> + Send {
        async { Err(Failure::unsendable("this client cannot subscribe")) }
    }

    /// The server at the other end. It differs from `requested` if the client chooses its own server.
    fn peer(&self, requested: IpAddr) -> Option<IpAddr> {
        Some(requested)
    }

    /// Whether the server is known to have closed this idle connection.
    fn is_closed(&mut self) -> bool {
        false
    }
}

/// A [`Session`] with templates of type `T`, as a trait object, so that protocols share the code of the pool.
trait AnySession<T>: Send {
    fn run<'a>(&'a mut self, call: &'a mut Call<'_, T>) -> BoxFuture<'a, Result<Success, Failure>>;
    fn subscribe<'a>(self: Box<Self>, call: &'a mut Call<'_, T>) -> BoxFuture<'a, Result<Subscription, Failure>>;
    fn peer(&self, requested: IpAddr) -> Option<IpAddr>;
    fn is_closed(&mut self) -> bool;
}

impl<S: Session> AnySession<S::Template> for S {
    fn run<'a>(&'a mut self, call: &'a mut Call<'_, S::Template>) -> BoxFuture<'a, Result<Success, Failure>> {
        Box::pin(Session::run(self, call))
    }

    fn subscribe<'a>(
        self: Box<Self>,
        call: &'a mut Call<'_, S::Template>,
    ) -> BoxFuture<'a, Result<Subscription, Failure>> {
        Box::pin(Session::subscribe(*self, call))
    }

    fn peer(&self, requested: IpAddr) -> Option<IpAddr> {
        Session::peer(self, requested)
    }

    fn is_closed(&mut self) -> bool {
        Session::is_closed(self)
    }
}

/// The time limit for all pages of one list.
pub const MAX_PAGING_TIME: Duration = Duration::from_secs(120);

type Connection<T> = Box<dyn AnySession<T>>;

fn connect<S: Session>(endpoint: Endpoint<'_>) -> BoxFuture<'_, io::Result<Connection<S::Template>>> {
    Box::pin(async move { Ok(Box::new(S::open(&endpoint).await?) as Connection<S::Template>) })
}

/// The connections of one client host.
pub(crate) struct SessionPool<T> {
    connect: fn(Endpoint<'_>) -> BoxFuture<'_, io::Result<Connection<T>>>,
    config: Config<T>,
    nodes: Nodes,
    timeout: Duration,
    /// An error here fails every operation with the reason.
    tls: io::Result<Option<Tls>>,
    idle: Mutex<HashMap<SocketAddr, Vec<Connection<T>>>>,
    subscribers: Mutex<HashMap<u64, Subscriber>>,
    /// The entries in the log, by the name of the operation and whether it is a probe.
    logged: Mutex<HashMap<(String, bool), Vec<String>>>,
}

impl<T> std::fmt::Debug for SessionPool<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sessions").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

impl<T> SessionPool<T> {
    pub(crate) fn new<S: Session<Template = T>>(config: Config<T>, nodes: Nodes, timeout: Duration) -> SessionPool<T> {
        let tls = config.tls.as_ref().map(Tls::load).transpose();
        let (idle, subscribers, logged) = Default::default();
        SessionPool { connect: connect::<S>, config, nodes, timeout, tls, idle, subscribers, logged }
    }

    /// Executes an operation, starting at `node`. The answer names the node that handled it last.
    pub(crate) async fn invoke(&self, process: u64, op: &Op, workload: &str, node: usize) -> ClientReply {
        let claim = with_owner(op, process);
        let mut call = Call::new(claim.as_ref().unwrap_or(op), &self.config.templates, workload);
        call.transcript = self.should_log(op).then(Vec::new);
        let mut answered_by = Some(node);
        let result = match Poll::from_op(op) {
            Some(poll) => self.watch(&mut call, poll, node, &mut answered_by).await,
            None => {
                let page_read = call.page_read.clone();
                tokio::select! {
                    biased;
                    result = self.follow_redirects(&mut call, node, &mut answered_by) => result,
                    failure = self.overdue(&page_read) => Err(failure),
                }
            }
        };
        if let Some(transcript) = call.transcript.take().filter(|transcript| !transcript.is_empty()) {
            self.log(op, format!("{}\n  {}", super::failure::one_line(op), transcript.join("\n  ")));
        }
        completion(result, call.may_take_effect).answered_by(answered_by).with_fields(call.fields)
    }

    /// Waits until an operation, or one page of it, has taken too long.
    async fn overdue(&self, page_read: &Notify) -> Failure {
        let began = Instant::now();
        while timeout(self.timeout, page_read.notified()).await.is_ok() {
            if began.elapsed() > MAX_PAGING_TIME {
                return Failure::indeterminate(format_args!(
                    "incomplete: the pages took more than {MAX_PAGING_TIME:?}"
                ));
            }
        }
        Failure::indeterminate("timeout")
    }

    /// Whether there is a template for the operation.
    pub(crate) fn declares(&self, op: &Op, workload: &str) -> bool {
        self.config.templates.get(workload, op.name()).is_some()
    }

    fn should_log(&self, op: &Op) -> bool {
        self.logged.lock().get(&(op.name().to_owned(), op.is_probe())).is_none_or(|all| all.len() < LOGGED_CALLS)
    }

    fn log(&self, op: &Op, entry: String) {
        let mut logged = self.logged.lock();
        let all = logged.entry((op.name().to_owned(), op.is_probe())).or_default();
        if all.len() < LOGGED_CALLS && all.last() != Some(&entry) {
            eprintln!("{entry}");
            all.push(entry);
        }
    }

    fn port(&self, node: usize) -> u16 {
        self.config.node_ports.get(node).copied().unwrap_or(self.config.port)
    }

    /// Collects a subscriber's events, after subscribing if it has no stream.
    async fn watch(
        &self,
        call: &mut Call<'_, T>,
        poll: Poll,
        node: usize,
        answered_by: &mut Option<usize>,
    ) -> Result<Value, Failure> {
        let started = Instant::now();
        let mut subscriber = self.subscribers.lock().remove(&poll.subscriber).unwrap_or_default();
        let stream = match subscriber.resume(poll.from) {
            Some(stream) => Ok(Ok(stream)),
            None => timeout(self.timeout, self.subscribe(call, node, &mut subscriber)).await,
        };
        // The effect of the operation is to consume events.
        call.may_take_effect = matches!(stream, Ok(Ok(_)));
        let wait = poll.wait.min(self.timeout.saturating_sub(started.elapsed()));
        let result = match stream {
            Ok(Ok(stream)) => subscriber.poll(stream, Poll { wait, ..poll }).await,
            Ok(Err(failure)) => Err(failure),
            Err(_) => Err(Failure::definite("timeout")),
        };
        *answered_by = subscriber.node;
        self.subscribers.lock().insert(poll.subscriber, subscriber);
        result
    }

    async fn subscribe(
        &self,
        call: &mut Call<'_, T>,
        assigned: usize,
        subscriber: &mut Subscriber,
    ) -> Result<Subscription, Failure> {
        subscriber.node = self.nodes.successor(assigned, subscriber.attempts);
        subscriber.attempts += 1;
        let server = subscriber.node.and_then(|node| Some((node, self.nodes.address(node)?)));
        let (node, address) = server.ok_or_else(|| Failure::definite("no-such-node"))?;
        let session = self.open(node, SocketAddr::new(address, self.port(node)), true).await?;
        subscriber.node = session.peer(address).and_then(|peer| self.nodes.index(peer));
        session.subscribe(call).await
    }

    async fn follow_redirects(
        &self,
        call: &mut Call<'_, T>,
        mut node: usize,
        answered_by: &mut Option<usize>,
    ) -> Result<Value, Failure> {
        let mut port = self.port(node);
        for _ in 0..=MAX_REDIRECTS {
            *answered_by = Some(node);
            let address = self.nodes.address(node).ok_or_else(|| Failure::definite("no-such-node"))?;
            let address = SocketAddr::new(address, port);
            let mut session = self.check_out(node, address).await?;
            *answered_by = session.peer(address.ip()).and_then(|peer| self.nodes.index(peer));
            let result = session.run(call).await;
            if result.as_ref().err().is_none_or(|failure| failure.reusable) {
                self.check_in(address, session);
            }
            let Err(Failure { redirect: Some(redirect), message, .. }) = result else {
                return result.map(Success::into_value);
            };
            (call.may_take_effect, call.fields) = (false, Value::Nil);
            if !redirect.host.is_empty() {
                let target = self.nodes.resolve(&redirect.host).await.and_then(|address| self.nodes.index(address));
                node =
                    target.ok_or_else(|| Failure::definite(format_args!("{message} (not a node of the cluster)")))?;
            }
            port = redirect.port.unwrap_or(port);
            call.redirect = Some(*redirect);
        }
        Err(Failure::definite(format_args!("too-many-redirects: no result after {MAX_REDIRECTS} redirects")))
    }

    async fn check_out(&self, node: usize, address: SocketAddr) -> Result<Connection<T>, Failure> {
        while let Some(mut session) = self.pop_idle(address) {
            if !session.is_closed() {
                return Ok(session);
            }
        }
        self.open(node, address, false).await
    }

    async fn open(&self, node: usize, address: SocketAddr, keepalive: bool) -> Result<Connection<T>, Failure> {
        let endpoint = Endpoint {
            node,
            address,
            nodes: &self.nodes,
            login: self.config.logins.get(node).map_or("", String::as_str),
            tls: self.tls.as_ref().map_err(Failure::unsendable)?.as_ref(),
            sentinel: self.config.sentinel.as_ref(),
            keepalive,
        };
        (self.connect)(endpoint).await.map_err(|e| Failure::definite(format_args!("unreachable: {e}")))
    }

    fn pop_idle(&self, address: SocketAddr) -> Option<Connection<T>> {
        self.idle.lock().get_mut(&address)?.pop()
    }

    fn check_in(&self, address: SocketAddr, session: Connection<T>) {
        let mut idle = self.idle.lock();
        let pool = idle.entry(address).or_default();
        if pool.len() < MAX_IDLE {
            pool.push(session);
        }
    }
}

/// An `acquire` whose `{token}` is the process. That names the holder of a lock without fencing tokens.
fn with_owner(op: &Op, process: u64) -> Option<Op> {
    if op.f != Function::Acquire || !matches!(&op.value, Value::Map(fields) if fields.len() == 1) {
        return None;
    }
    let value = Value::record([("lease-ms", op.value.get("lease-ms")?.clone()), ("token", process.into())]);
    Some(Op { value, ..op.clone() })
}
