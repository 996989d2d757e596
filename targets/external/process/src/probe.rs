//! Probes a program from outside, by TCP connection, HTTP request, log pattern or command.

use std::io::{Read, Seek, SeekFrom};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use duress_runtime::server::Server;
use duress_target_api::client::Event;
use http_body_util::Full;
use hyper::body::Bytes;
use regex_lite::Regex;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use crate::plan::Look;

/// The timeout of one probe.
const PATIENCE: Duration = Duration::from_secs(1);
/// Maximum number of bytes read from a log at a time.
const BYTES: u64 = 1 << 20;

/// Variables that are added to the environment of a command.
pub(crate) type Environment = Vec<(String, String)>;

/// The result of a probe.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Seen {
    /// The probe failed or found no match.
    Nothing,
    /// The port accepted a connection.
    There,
    /// The HTTP response body or the command's output.
    Says(String),
    /// The role and term captured from a matching log line.
    Line { role: Option<String>, term: Option<String> },
}

/// Probes one node repeatedly with one method.
pub(crate) struct Looker {
    way: Way,
}

enum Way {
    Tcp(SocketAddr),
    Http(Server, String),
    Log(Follower, Regex),
    Command(Vec<String>, Environment),
}

impl Looker {
    /// `log` follows the node's log from the start of this incarnation.
    pub(crate) fn new(
        look: &Look,
        address: Ipv4Addr,
        log: Follower,
        environment: &Environment,
    ) -> Result<Looker, String> {
        let way = match look {
            Look::Tcp(port) => Way::Tcp((address, *port).into()),
            Look::Http { port, path } => Way::Http(Server::new((address, *port).into()), path.clone()),
            Look::Log(pattern) => Way::Log(log, Regex::new(pattern).map_err(|e| e.to_string())?),
            Look::Command(command) => Way::Command(command.clone(), environment.clone()),
        };
        Ok(Looker { way })
    }

    /// Whether the node's log is watched and has been read to its end, so that its last role line is current.
    pub(crate) fn is_caught_up(&self) -> bool {
        matches!(&self.way, Way::Log(log, _) if std::fs::metadata(&log.path).is_ok_and(|file| file.len() <= log.at))
    }

    pub(crate) async fn look(&mut self) -> Seen {
        match &mut self.way {
            Way::Tcp(address) => match timeout(PATIENCE, TcpStream::connect(*address)).await {
                Ok(Ok(_)) => Seen::There,
                _ => Seen::Nothing,
            },
            Way::Http(server, path) => {
                let request = || hyper::Request::get(path.as_str()).body(Full::<Bytes>::default()).unwrap_or_default();
                let read = |head: &hyper::http::response::Parts, body: &Bytes| {
                    Some(head.status.is_success().then(|| String::from_utf8_lossy(body).into_owned()))
                };
                match server.ask(request, PATIENCE, read).await {
                    Event::Answered(Some(body)) => Seen::Says(body),
                    _ => Seen::Nothing,
                }
            }
            Way::Log(log, pattern) => {
                let mut seen = Seen::Nothing;
                for line in log.news() {
                    if let Some(found) = pattern.captures(&line) {
                        let group = |name| found.name(name).map(|text| text.as_str().to_owned());
                        seen = Seen::Line { role: group("role"), term: group("term") };
                    }
                }
                seen
            }
            Way::Command(command, environment) => match run(command, environment, PATIENCE).await {
                Ok(said) => Seen::Says(said),
                Err(_) => Seen::Nothing,
            },
        }
    }
}

/// Runs a command to completion and returns its stdout.
///
/// # Errors
/// Fails if the command cannot start, exits unsuccessfully or times out. A timeout kills the command.
pub(crate) async fn run(command: &[String], environment: &Environment, within: Duration) -> Result<String, String> {
    let [program, args @ ..] = command else { return Err("there is no program".into()) };
    let mut command = Command::new(program);
    command.args(args).envs(environment.iter().cloned()).stdin(Stdio::null()).kill_on_drop(true);
    match timeout(within, command.output()).await {
        Err(_) => Err(format!("took more than {} ms", within.as_millis())),
        Ok(Err(e)) => Err(format!("can't be started: {e}")),
        Ok(Ok(output)) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(Ok(output)) => {
            let said = [output.stdout, output.stderr].concat();
            let said = String::from_utf8_lossy(&said).trim().chars().take(500).collect::<String>();
            Err(format!("ended with {}: {said}", output.status))
        }
    }
}

/// Follows the lines appended to a file.
#[derive(Clone, Debug)]
pub(crate) struct Follower {
    path: PathBuf,
    at: u64,
    /// The incomplete last line.
    begun: Vec<u8>,
}

impl Follower {
    pub(crate) fn new(path: PathBuf, from: u64) -> Follower {
        Follower { path, at: from, begun: Vec::new() }
    }

    /// The lines completed since the previous call.
    pub(crate) fn news(&mut self) -> Vec<String> {
        let read = || {
            let mut file = std::fs::File::open(&self.path)?;
            file.seek(SeekFrom::Start(self.at))?;
            let mut appended = Vec::new();
            file.take(BYTES).read_to_end(&mut appended)?;
            Ok::<_, std::io::Error>(appended)
        };
        // The log may not exist yet.
        let appended = read().unwrap_or_default();
        self.at += appended.len() as u64;
        self.begun.extend_from_slice(&appended);
        let Some(end) = self.begun.iter().rposition(|byte| *byte == b'\n') else {
            // Discard an overlong line to bound memory.
            if self.begun.len() as u64 > BYTES {
                self.begun.clear();
            }
            return Vec::new();
        };
        let rest = self.begun.split_off(end + 1);
        let lines = std::mem::replace(&mut self.begun, rest);
        String::from_utf8_lossy(&lines).lines().map(String::from).collect()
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
        let mut log = Follower::new(path.clone(), 4);
        assert!(log.news().is_empty());
        let mut file = std::fs::File::create(path).unwrap();
        file.write_all(b"old\nnew\nhal").unwrap();
        assert_eq!(log.news(), ["new"]);
        file.write_all(b"f\n").unwrap();
        assert_eq!(log.news(), ["half"]);
        assert!(log.news().is_empty());
    }
}
