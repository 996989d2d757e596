//! The HTTP interface.

use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch::Receiver;

use crate::{Cluster, Command, Registers, Status};

const PORT: u16 = 8000;
const TIMEOUT: Duration = Duration::from_secs(1);

/// A node of a Raft library.
pub trait Replica: Clone + Send + Sync + 'static {
    /// The leader, as far as this node knows.
    fn leader(&self) -> Option<u64>;
    /// Commits a command, and returns its index and result. After an error, the command may still be committed.
    fn propose(&self, command: Command) -> impl Future<Output = Result<(u64, Status)>> + Send;
    /// Answers another node's call. The request and the response are JSON.
    fn receive(&self, method: &str, request: &str) -> impl Future<Output = Result<String>> + Send;
}

enum Response {
    Value(String),
    Status(u16),
    Redirect(u64, String),
}

struct Session<R> {
    cluster: Cluster,
    replica: R,
    registers: Receiver<Registers>,
}

/// Answers clients. It returns only after an error.
pub async fn serve_clients(cluster: &Cluster, replica: impl Replica, registers: Receiver<Registers>) -> Result<()> {
    let listener = TcpListener::bind((cluster.address(cluster.id), PORT)).await?;
    loop {
        let session = Session { cluster: cluster.clone(), replica: replica.clone(), registers: registers.clone() };
        tokio::spawn(session.serve(BufReader::new(listener.accept().await?.0)));
    }
}

impl<R: Replica> Session<R> {
    async fn serve(mut self, mut connection: BufReader<TcpStream>) -> Result<()> {
        loop {
            let mut request = String::new();
            while !request.ends_with("\r\n\r\n") {
                anyhow::ensure!(connection.read_line(&mut request).await? > 0, "the connection was closed");
            }
            let path = request.split(' ').nth(1).unwrap_or_default();
            let (status, header, body) = match tokio::time::timeout(TIMEOUT, self.handle(path.into())).await {
                Ok(Ok(Response::Value(value))) => (200, String::new(), value),
                Ok(Ok(Response::Status(status))) => (status, String::new(), String::new()),
                Ok(Ok(Response::Redirect(node, path))) => {
                    (307, format!("Location: http://{}:{PORT}{path}\r\n", self.cluster.address(node)), String::new())
                }
                Ok(Err(error)) => (500, String::new(), error.to_string()),
                Err(timeout) => (500, String::new(), timeout.to_string()),
            };
            let response = format!("HTTP/1.1 {status} \r\n{header}Content-Length: {}\r\n\r\n{body}", body.len());
            connection.write_all(response.as_bytes()).await?;
        }
    }

    async fn handle(&mut self, mut path: String) -> Result<Response> {
        match path.split('/').collect::<Vec<_>>()[..] {
            ["", "local", key, index] => return self.read(key, index.parse()?).await,
            ["", "read", _] => path += &format!("/{}", self.cluster.id),
            ["", "read" | "write", _, _] | ["", "cas", _, _, _] => {}
            _ => return Ok(Response::Status(400)),
        }
        match self.replica.leader() {
            None => return Ok(Response::Status(409)),
            Some(leader) if leader != self.cluster.id => return Ok(Response::Redirect(leader, path)),
            Some(_) => {}
        }
        let (index, Status(status)) = self.replica.propose(Command(path.clone())).await?;
        match path.split('/').collect::<Vec<_>>()[..] {
            ["", "read", key, origin] if origin.parse() == Ok(self.cluster.id) => self.read(key, index).await,
            ["", "read", key, origin] => Ok(Response::Redirect(origin.parse()?, format!("/local/{key}/{index}"))),
            _ => Ok(Response::Status(status)),
        }
    }

    async fn read(&mut self, key: &str, index: u64) -> Result<Response> {
        let registers = self.registers.wait_for(|registers| registers.applied >= index).await?;
        Ok(registers.values.get(key).cloned().map_or(Response::Status(404), Response::Value))
    }
}
