//! Real servers on loopback addresses, and clients of them, for tests.

use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use duress_core::history::{Function, Op, Value};
use duress_target_api::Reply;
use duress_target_api::client::Disposition;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::call::Templates;
use crate::config::{Config, TlsOptions};
use crate::endpoint::{Endpoint, Nodes};
use crate::sessions::{Session, SessionPool};

/// Texts that a careless client would change, misread or execute.
pub(crate) const TEXTS: &[&str] = &[
    "nil",
    "6*7",
    "007",
    "it's",
    r#"{"a":1}"#,
    "",
    " ",
    "7",
    " 7 ",
    "+7",
    "null",
    "NULL",
    "true",
    "f",
    "[1]",
    "{1,2}",
    r#""quoted""#,
    r"back\slash\",
    r"\'); DROP TABLE t; --",
    "a\r\nb",
    "$$ {key} %2F ?a=b&c",
    "ü ✓ 🦀",
    r##"{"#edn":"1"}"##,
    r#"{"error":"mine"}"#,
];

/// A server whose process group is killed on drop.
pub(crate) struct Server {
    child: Option<Child>,
    pub(crate) address: SocketAddr,
}

impl Server {
    /// Starts a server on a free port, and waits until it accepts connections.
    pub(crate) fn start(command: impl FnOnce(u16) -> Command) -> Server {
        let address = free_address();
        Server::start_at(address, command(address.port()))
    }

    /// Starts a server that listens at `address`, and waits until it accepts connections.
    pub(crate) fn start_at(address: SocketAddr, mut command: Command) -> Server {
        let log = tempfile::NamedTempFile::new().unwrap();
        let output = || log.as_file().try_clone().unwrap();
        // Debian installs some servers where only root's `PATH` leads.
        command.env("PATH", format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap()));
        let child = command.process_group(0).stdout(output()).stderr(output()).spawn().expect("the server starts");
        let mut server = Server { child: Some(child), address };
        // RabbitMQ can take more than two minutes to start beside the other tests.
        let until = Instant::now() + Duration::from_secs(300);
        while TcpStream::connect(address).is_err() {
            if Instant::now() > until
                || server
                    .child
                    .as_mut()
                    .and_then(|child| child.try_wait().unwrap())
                    .is_some_and(|status| !status.success())
            {
                let logged = std::fs::read(log.path()).unwrap();
                panic!("{command:?} does not listen at {address}:\n{}", String::from_utf8_lossy(&logged));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        server
    }

    /// A node that is down.
    pub(crate) fn absent(address: SocketAddr) -> Server {
        Server { child: None, address }
    }

    /// Opens one connection.
    pub(crate) async fn open<S: Session>(&self, login: &str) -> std::io::Result<S> {
        let nodes = &nodes(&[self]);
        S::open(&Endpoint { node: 0, address: self.address, nodes, login, tls: None, sentinel: None, keepalive: false })
            .await
    }
}

/// Reserves a free loopback TCP port, and the next three for servers that need several.
///
/// A server takes seconds to start listening, so the port is below the kernel's ephemeral range. A UDP socket with
/// the same number stays open until the process exits, which keeps concurrent test processes from choosing it too.
pub(crate) fn free_address() -> SocketAddr {
    let reserve = |attempt: u32| {
        let port = 10_000 + (std::process::id() * 196 + attempt * 4) % 10_000;
        let address = SocketAddr::from(([127, 0, 0, 1], port as u16));
        std::mem::forget(UdpSocket::bind(address).ok()?);
        TcpStream::connect(address).is_err().then_some(address)
    };
    (0..500).find_map(reserve).expect("a free port")
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = killpg(Pid::from_raw(child.id() as i32), Signal::SIGKILL);
            let _ = child.wait();
        }
    }
}

/// Runs a future on a new runtime, with a timeout.
pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        tokio::time::timeout(Duration::from_secs(120), work).await.expect("the test finishes in time")
    })
}

/// Polls until `attempt` succeeds. After 30 seconds it fails with the last error.
pub(crate) async fn eventually<T, E: std::fmt::Debug>(mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "the last attempt gave {error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) fn json(text: &str) -> Value {
    Value::from_json(text).unwrap_or_else(|| panic!("{text} is not JSON"))
}

/// Creates `ca.pem`, and `cert.pem` with `key.pem`, which it signs for the name `db.test`. Returns options that
/// verify that name and present the same certificate.
pub(crate) fn certificates(folder: &Path) -> TlsOptions {
    let script = "new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
        $new -subj /CN=ca -keyout ca-key.pem -out ca.pem
        $new -subj /CN=db -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca-key.pem \
            -addext subjectAltName=DNS:db.test -addext basicConstraints=critical,CA:FALSE";
    let output = Command::new("sh").args(["-ec", script]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let path = |name| folder.join(name).to_string_lossy().into_owned();
    TlsOptions {
        ca: Some(path("ca.pem")),
        identity: Some((path("cert.pem"), path("key.pem"))),
        names: vec!["db.test".into()],
    }
}

fn nodes(servers: &[&Server]) -> Nodes {
    let node = |(index, server): (usize, &&Server)| match server.address.ip() {
        IpAddr::V4(address) => (format!("n{}", index + 1).into(), address),
        IpAddr::V6(_) => unreachable!("test servers use IPv4"),
    };
    Nodes::new(servers.iter().enumerate().map(node))
}

/// The settings of a client of `server`.
pub(crate) fn config<T: Clone>(server: &Server, login: &str, templates: &[(&str, impl Into<T> + Clone)]) -> Config<T> {
    let templates = templates.iter().map(|(name, template)| ((*name).to_owned(), template.clone().into())).collect();
    let logins = vec![login.to_owned(); 4];
    Config {
        port: server.address.port(),
        node_ports: Vec::new(),
        logins,
        tls: None,
        sentinel: None,
        templates: Templates(templates),
    }
}

/// A built-in client that sends every operation to the first node, and the name of its workload.
pub(crate) struct Client<S: Session>(SessionPool<S::Template>, String);

impl<S: Session<Template = String>> Client<S> {
    pub(crate) fn new(server: &Server, login: &str, workload: &str, templates: &[(&str, &str)]) -> Client<S> {
        Client::with_config(&[server], workload, config(server, login, templates))
    }
}

impl<S: Session> Client<S> {
    pub(crate) fn with_config(servers: &[&Server], workload: &str, config: Config<S::Template>) -> Client<S> {
        Client(SessionPool::new::<S>(config, nodes(servers), Duration::from_secs(30)), workload.into())
    }

    /// Executes an operation in the notation of [`parse_op`], and checks its outcome with [`compare`].
    pub(crate) async fn attempt(&self, op: &str, expected: &str) -> Result<Reply, String> {
        let reply = self.0.invoke(0, &parse_op(op), &self.1, 0).await.reply;
        if compare(&reply, expected) { Ok(reply) } else { Err(format!("{op}: expected {expected}, got {reply:?}")) }
    }

    /// Like [`Client::attempt`], but panics on another outcome. Returns the index of the node that answered.
    pub(crate) async fn check(&self, op: &str, expected: &str) -> Option<u16> {
        let reply = self.attempt(op, expected).await.unwrap_or_else(|mismatch| panic!("{mismatch}"));
        reply.node.map(|node| node.0)
    }

    /// Runs the rows of these objects in the table that all clients share.
    pub(crate) async fn check_table(&self, objects: &[&str]) {
        crate::test_table::check(objects, async |op| self.0.invoke(0, op, &self.1, 0).await.reply).await;
    }
}

/// Parses `NAME [KEY [JSON]]`, where the key `-` means none.
pub(crate) fn parse_op(op: &str) -> Op {
    let mut parts = op.splitn(3, ' ');
    let f = Function::named(parts.next().unwrap());
    let key = parts.next().filter(|key| *key != "-").map(Value::from);
    Op { f, key, value: parts.next().map(json).unwrap_or_default() }
}

/// Whether a reply is `ok [JSON]`, or `fail` or `info` and the start of the error.
pub(crate) fn compare(reply: &Reply, expected: &str) -> bool {
    let (outcome, detail) = expected.split_once(' ').unwrap_or((expected, ""));
    let has_error = reply.error.as_ref().is_some_and(|error| error.starts_with(detail));
    match (outcome, reply.disposition) {
        ("ok", Disposition::Ok) => reply.result == if detail.is_empty() { Value::Nil } else { json(detail) },
        ("fail", Disposition::Fail) | ("info", Disposition::Unknown) => has_error,
        _ => false,
    }
}
