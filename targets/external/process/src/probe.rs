//! Probes a program from outside, by TCP connection, HTTP request, log pattern or command.

use std::io::{Read, Seek, SeekFrom};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use duress_logs::{Line, Splitter};
use duress_node_runtime::server::HttpPool;
use duress_target_api::client::Event;
use http_body_util::Full;
use hyper::body::Bytes;
use regex_lite::Regex;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::plan::ProbeMethod;
use crate::step::{Call, Environment, http_request};

/// The timeout of one probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of bytes read from a log at a time.
const MAX_READ_BYTES: u64 = 1 << 20;

/// Probes one node repeatedly with one method.
pub(crate) struct NodeProber {
    state: ProberState,
}

enum ProberState {
    Tcp(SocketAddr),
    Http(HttpPool, hyper::Request<Full<Bytes>>),
    Log(LogFollower, Regex),
    Call(Call, Environment),
}

impl NodeProber {
    /// `log` follows the node's log from the start of this incarnation.
    pub(crate) fn new(
        probe: &ProbeMethod,
        address: Ipv4Addr,
        log: LogFollower,
        environment: &Environment,
    ) -> Result<NodeProber, regex_lite::Error> {
        let state = match probe {
            ProbeMethod::Tcp(port) => ProberState::Tcp((address, *port).into()),
            ProbeMethod::Http { server, path } => {
                let call = Call::Http {
                    server: server.clone(),
                    method: "GET".into(),
                    path: path.clone(),
                    body: String::new(),
                };
                return Ok(NodeProber::of_call(call, environment));
            }
            ProbeMethod::Log(pattern) => ProberState::Log(log, Regex::new(pattern)?),
            ProbeMethod::Command(command) => ProberState::Call(Call::Command(command.clone()), environment.clone()),
        };
        Ok(NodeProber { state })
    }

    /// Repeats a call. Plain HTTP reuses its connection.
    pub(crate) fn of_call(call: Call, environment: &Environment) -> NodeProber {
        let state = match &call {
            Call::Http { server, method, path, body } if !server.uses_tls() => {
                ProberState::Http(HttpPool::new(server.address), http_request(method, path, body).unwrap_or_default())
            }
            _ => ProberState::Call(call, environment.clone()),
        };
        NodeProber { state }
    }

    /// Returns the response body, the command's output or a matching line. `None` if the probe failed.
    pub(crate) async fn probe(&mut self) -> Option<String> {
        match &mut self.state {
            ProberState::Tcp(address) => {
                timeout(PROBE_TIMEOUT, TcpStream::connect(*address)).await.ok()?.ok().map(|_| String::new())
            }
            ProberState::Http(server, request) => {
                let read = |head: &hyper::http::response::Parts, body: &Bytes| {
                    Some(head.status.is_success().then(|| String::from_utf8_lossy(body).into_owned()))
                };
                match server.send(|| request.clone(), PROBE_TIMEOUT, read).await {
                    Event::Answered(body) => body,
                    _ => None,
                }
            }
            ProberState::Log(log, pattern) => {
                log.new_lines().iter().flat_map(Line::forms).find(|text| pattern.is_match(text)).map(String::from)
            }
            ProberState::Call(call, environment) => {
                let result = call.execute(environment, PROBE_TIMEOUT).await;
                result.is_success().then_some(result.value)
            }
        }
    }
}

/// Follows the lines appended to a file.
#[derive(Clone, Debug)]
pub(crate) struct LogFollower {
    path: PathBuf,
    offset: u64,
    splitter: Splitter,
}

impl LogFollower {
    pub(crate) fn new(path: PathBuf, from: u64) -> LogFollower {
        LogFollower { path, offset: from, splitter: Splitter::default() }
    }

    /// The lines completed since the previous call.
    pub(crate) fn new_lines(&mut self) -> Vec<Line> {
        let read = || {
            let mut file = std::fs::File::open(&self.path)?;
            file.seek(SeekFrom::Start(self.offset))?;
            let mut appended = Vec::new();
            file.take(MAX_READ_BYTES).read_to_end(&mut appended)?;
            Ok::<_, std::io::Error>(appended)
        };
        // The log may not exist yet.
        let appended = read().unwrap_or_default();
        self.offset += appended.len() as u64;
        self.splitter.push(&appended)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn lines_are_seen_once_and_whole() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut log = LogFollower::new(path.clone(), 4);
        assert!(log.new_lines().is_empty());
        let mut file = std::fs::File::create(path).unwrap();
        file.write_all(b"old\nnew\nhal").unwrap();
        assert_eq!(log.new_lines().iter().map(Line::raw).collect::<Vec<_>>(), ["new"]);
        file.write_all(b"f\n").unwrap();
        assert_eq!(log.new_lines().iter().map(Line::raw).collect::<Vec<_>>(), ["half"]);
        assert!(log.new_lines().is_empty());
    }
}
