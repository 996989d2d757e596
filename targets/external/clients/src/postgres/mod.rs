//! The PostgreSQL client, which uses the simple query protocol through tokio-postgres.

#[cfg(test)]
mod tests;
mod tls;

use std::io;
use std::net::IpAddr;
use std::pin::pin;

use duress_core::history::Value;
use duress_node_runtime::tasks;
use futures_util::StreamExt;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, SimpleQueryMessage};

use self::tls::Connector;
use crate::call::Call;
use crate::config::TlsOptions;
use crate::endpoint::Endpoint;
use crate::failure::{Failure, with_causes};
use crate::net::MAX_REPLY;
use crate::outcome::Success;
use crate::sessions::Session;
use crate::sql::{self, Batch, Database, Dialect, Rows};
use crate::tls::Tls;

/// Prefixes of the SQLSTATE codes after which the server has undone the statement. The tests provoke each one.
const DEFINITE: &[&str] = &["22", "23", "25", "40001", "40P01", "42", "55P03", "P0"];

/// The lexical rules of a server with default settings.
pub(crate) const DIALECT: Dialect = Dialect { mysql: false, backslash_escapes: false };

/// A connection to PostgreSQL or a compatible server.
#[derive(Debug)]
pub(crate) struct Postgres {
    client: Client,
    dialect: Dialect,
    peer: Option<IpAddr>,
    /// Whether the server was chosen because it accepts writes.
    wants_primary: bool,
}

/// Parses `client.login`, a libpq connection string. `tls` says whether the scenario has `client.tls`.
pub(crate) fn config(login: &str, tls: bool) -> Result<Config, String> {
    let hint = if login.contains("ssl") { "; certificates and their verification belong in `client.tls`" } else { "" };
    let mut config: Config = login.parse().map_err(|e| format!("{}{hint}", with_causes(&e)))?;
    match (config.get_ssl_mode(), tls) {
        (SslMode::Disable, true) => return Err("`sslmode=disable` contradicts `client.tls`".into()),
        (_, true) => config.ssl_mode(SslMode::Require),
        (SslMode::Prefer, false) => config.ssl_mode(SslMode::Disable),
        (_, false) => &mut config,
    };
    Ok(config)
}

/// Completes a connection string with the node's address and the scenario's port.
fn complete(config: &mut Config, endpoint: &Endpoint<'_>) {
    if config.get_hosts().is_empty() {
        let mut addresses = config.get_hostaddrs().to_vec();
        if addresses.is_empty() {
            addresses.push(endpoint.address.ip());
        }
        for address in addresses {
            config.host(address.to_string());
        }
    }
    if config.get_ports().is_empty() {
        config.port(endpoint.address.port());
    }
}

impl Session for Postgres {
    type Template = String;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Postgres> {
        let mut config = config(endpoint.login, endpoint.tls.is_some()).map_err(io::Error::other)?;
        complete(&mut config, endpoint);
        // As in libpq, `sslmode=require` alone encrypts without verifying the server.
        let tls = endpoint.tls.cloned().map_or_else(|| Tls::load(&TlsOptions::default()), Ok)?;
        let connector = Connector::new(tls, endpoint.nodes.clone());
        let connected = config.connect(connector.clone()).await;
        let (client, connection) = connected.map_err(|e| io::Error::other(describe(&e)))?;
        let backslash_escapes = connection.parameter("standard_conforming_strings") == Some("off");
        // The task ends when the client is dropped, and reports its errors through the client.
        tasks::spawn(connection);
        Ok(Postgres {
            client,
            dialect: Dialect { backslash_escapes, ..DIALECT },
            peer: endpoint.nodes.resolve(&connector.last_host()).await,
            wants_primary: config.get_target_session_attrs() == TargetSessionAttrs::ReadWrite,
        })
    }

    async fn run(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        sql::run(self, call).await
    }

    fn peer(&self, _requested: IpAddr) -> Option<IpAddr> {
        self.peer
    }

    fn is_closed(&mut self) -> bool {
        self.client.is_closed()
    }
}

impl Database for Postgres {
    fn dialect(&self) -> Dialect {
        self.dialect
    }

    async fn query(&mut self, sql: &str) -> Result<Batch, Failure> {
        let lost = |error| Failure::connection(describe(&error));
        let mut messages = pin!(self.client.simple_query_raw(sql).await.map_err(lost)?);
        let mut batch = Batch::default();
        let mut table = None;
        let mut size = 0;
        while let Some(message) = messages.next().await {
            match message {
                Ok(SimpleQueryMessage::RowDescription(_)) => table = Some(Vec::new()),
                Ok(SimpleQueryMessage::Row(row)) => {
                    let mut cells = Vec::new();
                    for column in 0..row.len() {
                        let cell = row.try_get(column).map_err(lost)?;
                        size += size_of::<Value>() + cell.map_or(0, str::len);
                        cells.push(cell.map(Value::from).unwrap_or_default());
                    }
                    if size > MAX_REPLY {
                        return Err(Failure::connection("the reply is too large"));
                    }
                    table.get_or_insert_default().push(cells);
                }
                Ok(SimpleQueryMessage::CommandComplete(count)) => {
                    batch.results.push(Rows { table: table.take(), count, is_unchanged: false })
                }
                Ok(_) => {}
                Err(error) => {
                    let Some(code) = error.code() else { return Err(lost(error)) };
                    let undone = DEFINITE.iter().any(|prefix| code.code().starts_with(prefix));
                    let demoted = self.wants_primary && *code == SqlState::READ_ONLY_SQL_TRANSACTION;
                    batch.error =
                        Some(Failure { reusable: !demoted, ..Failure::from_server(describe(&error), undone) });
                    break;
                }
            }
        }
        Ok(batch)
    }
}

/// The SQLSTATE and message of a server's error, or the causes of any other error.
fn describe(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(error) => format!("{}: {}", error.code().code(), error.message()),
        None => with_causes(error),
    }
}
