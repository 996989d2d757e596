//! Calls between nodes: a line `METHOD JSON`, answered by a line of JSON.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::Result;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::{Cluster, Replica};

const PORT: u16 = 7000;
const TIMEOUT: Duration = Duration::from_secs(1);
const BACKOFF: Duration = Duration::from_millis(50);

/// The connections to the other nodes.
pub struct Peers {
    cluster: Cluster,
    idle: Mutex<BTreeMap<u64, BufReader<TcpStream>>>,
}

impl Peers {
    /// Connects on demand.
    pub fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone(), idle: Mutex::default() }
    }

    /// Calls a method on a node. A failure is delayed, because the libraries retry some calls at once.
    pub async fn call<R: DeserializeOwned>(&self, node: u64, method: &str, request: impl Serialize) -> Result<R> {
        let line = format!("{method} {}\n", serde_json::to_string(&request)?);
        match tokio::time::timeout(TIMEOUT, self.exchange(node, line)).await? {
            Ok(response) => Ok(serde_json::from_str(&response)?),
            Err(error) => {
                tokio::time::sleep(BACKOFF).await;
                Err(error)
            }
        }
    }

    /// A call that fails or is cancelled drops its connection, so no later call can receive its response.
    async fn exchange(&self, node: u64, request: String) -> Result<String> {
        let idle = self.idle.lock().unwrap().remove(&node);
        let mut connection = match idle {
            Some(connection) => connection,
            None => BufReader::new(TcpStream::connect((self.cluster.address(node), PORT)).await?),
        };
        let mut response = String::new();
        connection.write_all(request.as_bytes()).await?;
        connection.read_line(&mut response).await?;
        anyhow::ensure!(response.ends_with('\n'), "the connection was closed");
        self.idle.lock().unwrap().insert(node, connection);
        Ok(response)
    }
}

/// Answers the other nodes' calls. It returns only after an error.
pub async fn serve_peers(cluster: &Cluster, replica: impl Replica) -> Result<()> {
    let listener = TcpListener::bind((cluster.address(cluster.id), PORT)).await?;
    loop {
        tokio::spawn(serve(BufReader::new(listener.accept().await?.0), replica.clone()));
    }
}

async fn serve(mut connection: BufReader<TcpStream>, replica: impl Replica) -> Result<()> {
    loop {
        let mut line = String::new();
        connection.read_line(&mut line).await?;
        let Some((method, request)) = line.split_once(' ') else { return Ok(()) };
        let response = replica.receive(method, request).await? + "\n";
        connection.write_all(response.as_bytes()).await?;
    }
}
