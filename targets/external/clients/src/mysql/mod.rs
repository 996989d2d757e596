//! The client for MySQL and MariaDB, which uses the text protocol
//! (<https://dev.mysql.com/doc/dev/mysql-server/latest/PAGE_PROTOCOL.html>).

mod login;
mod packets;
mod rsa;
#[cfg(test)]
mod tests;

use std::io;

use duress_core::history::Value;

pub(crate) use self::login::Account;
use self::packets::{EOF, ERROR, Fields, OK, Packets, ServerError};
use crate::call::Call;
use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::net::{self, Budget, Stream};
use crate::outcome::Success;
use crate::sessions::Session;
use crate::sql::{self, Batch, Database, Dialect, Rows};

/// The error numbers and SQLSTATE prefixes after which the server has undone the statement. The tests provoke each one.
const DEFINITE_NUMBERS: &[u64] = &[1047, 1205, 1290];
const DEFINITE_STATES: &[&str] = &["22", "23", "25", "40001", "42"];

/// Warnings that a value was cut or changed: by `GROUP_CONCAT`, to fit its column, or by `max_allowed_packet`.
const TRUNCATIONS: &[&str] = &["1260", "1264", "1265", "1301", "1366", "1406"];

/// The lexical rules of a server with default settings.
pub(crate) const DIALECT: Dialect = Dialect { mysql: true, backslash_escapes: true };

const COM_QUERY: u8 = 3;

/// Status flags.
const IN_TRANSACTION: u64 = 1;
const MORE_RESULTS: u64 = 1 << 3;
const NO_BACKSLASH_ESCAPES: u64 = 1 << 9;

/// A connection to MySQL or a compatible server.
pub(crate) struct Mysql {
    packets: Packets,
    /// The status flags of the last result.
    status: u64,
}

/// The fields with which a result ends.
struct ResultTrailer {
    count: u64,
    status: u64,
    warnings: u64,
}

impl ResultTrailer {
    fn from_ok(packet: &[u8]) -> io::Result<ResultTrailer> {
        let mut fields = Fields(&packet[1..]);
        let count = fields.length()?.unwrap_or_default();
        let _last_insert_id = fields.length()?;
        Ok(ResultTrailer { count, status: fields.integer(2)?, warnings: fields.integer(2)? })
    }

    fn from_eof(packet: &[u8], count: usize) -> io::Result<ResultTrailer> {
        let mut fields = Fields(&packet[1..]);
        Ok(ResultTrailer { count: count as u64, warnings: fields.integer(2)?, status: fields.integer(2)? })
    }
}

fn is_eof(packet: &[u8]) -> bool {
    packet.first() == Some(&EOF) && packet.len() < 9
}

fn parse_row(packet: &[u8], budget: &mut Budget) -> io::Result<Vec<Value>> {
    let mut fields = Fields(packet);
    let mut cells = Vec::new();
    while !fields.0.is_empty() {
        budget.charge(0)?;
        cells.push(match fields.length()? {
            Some(length) => String::from_utf8_lossy(fields.bytes(length as usize)?).as_ref().into(),
            None => Value::Nil,
        });
    }
    Ok(cells)
}

fn failure(packet: &[u8]) -> io::Result<Failure> {
    let error = ServerError::parse(packet)?;
    let undone =
        DEFINITE_NUMBERS.contains(&error.number) || DEFINITE_STATES.iter().any(|state| error.state.starts_with(state));
    Ok(Failure::from_server(error, undone))
}

impl Mysql {
    /// Logs in on a new connection.
    pub(crate) async fn start(stream: Stream, endpoint: &Endpoint<'_>) -> io::Result<Mysql> {
        let (packets, ok) = login::log_in(stream, endpoint).await?;
        Ok(Mysql { packets, status: ResultTrailer::from_ok(&ok)?.status })
    }

    async fn receive(&mut self, budget: &mut Budget) -> io::Result<Vec<u8>> {
        let packet = self.packets.receive().await?;
        budget.charge(packet.len()).map(|()| packet)
    }

    /// Receives the result of one statement.
    async fn result(&mut self, budget: &mut Budget) -> io::Result<Result<(Rows, ResultTrailer), Failure>> {
        let first = self.receive(budget).await?;
        match first.first() {
            Some(&ERROR) => return failure(&first).map(Err),
            Some(&OK) => {
                // The packet ends with a text such as `Rows matched: 1  Changed: 0  Warnings: 0`.
                let is_unchanged = String::from_utf8_lossy(&first).contains("  Changed: 0 ");
                let end = ResultTrailer::from_ok(&first)?;
                return Ok(Ok((Rows { table: None, count: end.count, is_unchanged }, end)));
            }
            _ => {}
        }
        // The column definitions.
        while !is_eof(&self.receive(budget).await?) {}
        let mut table = Vec::new();
        loop {
            let packet = self.receive(budget).await?;
            if packet.first() == Some(&ERROR) {
                return failure(&packet).map(Err);
            }
            if is_eof(&packet) {
                let end = ResultTrailer::from_eof(&packet, table.len())?;
                return Ok(Ok((Rows { table: Some(table), count: end.count, is_unchanged: false }, end)));
            }
            table.push(parse_row(&packet, budget)?);
        }
    }

    /// Executes a batch. Also returns whether a result set that is not the last result had warnings.
    async fn exchange(&mut self, sql: &str) -> io::Result<(Batch, bool)> {
        self.packets.sequence = 0;
        self.packets.send(&[&[COM_QUERY], sql.as_bytes()].concat()).await?;
        let mut batch = Batch::default();
        let mut budget = Budget::new();
        let mut earlier_warnings = false;
        loop {
            match self.result(&mut budget).await? {
                Err(failure) => batch.error = Some(failure),
                Ok((rows, end)) => {
                    let more = end.status & MORE_RESULTS != 0;
                    earlier_warnings |= more && end.warnings > 0 && rows.table.is_some();
                    self.status = end.status;
                    batch.warned |= end.warnings > 0;
                    batch.in_transaction = Some(end.status & IN_TRANSACTION != 0);
                    batch.results.push(rows);
                    if more {
                        continue;
                    }
                }
            }
            return Ok((batch, earlier_warnings));
        }
    }

    /// Finds a warning about a truncated value. The server keeps only the warnings of its latest statements.
    async fn truncation(&mut self, earlier_warnings: bool) -> io::Result<Option<String>> {
        let (shown, _) = self.exchange("SHOW WARNINGS").await?;
        let warnings: Vec<Vec<Value>> = shown.results.into_iter().filter_map(|rows| rows.table).flatten().collect();
        if warnings.is_empty() && earlier_warnings {
            return Ok(Some("a result set had a warning, which a later statement cleared".into()));
        }
        Ok(warnings.iter().find_map(|warning| match &warning[..] {
            [_, Value::Text(code), Value::Text(text)] if TRUNCATIONS.contains(&code.as_str()) => {
                Some(format!("{code}: {text}"))
            }
            _ => None,
        }))
    }
}

impl Database for Mysql {
    fn dialect(&self) -> Dialect {
        Dialect { backslash_escapes: self.status & NO_BACKSLASH_ESCAPES == 0, ..DIALECT }
    }

    async fn query(&mut self, sql: &str) -> Result<Batch, Failure> {
        let (mut batch, earlier_warnings) = self.exchange(sql).await?;
        if batch.warned && batch.error.is_none() {
            batch.truncation = self.truncation(earlier_warnings).await?;
        }
        Ok(batch)
    }
}

impl Session for Mysql {
    type Template = String;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Mysql> {
        Mysql::start(endpoint.connect_plain().await?, endpoint).await
    }

    async fn run(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        sql::run(self, call).await
    }

    fn is_closed(&mut self) -> bool {
        net::is_closed(&mut self.packets.stream)
    }
}
