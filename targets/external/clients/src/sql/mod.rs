//! Operations and transactions as SQL, for PostgreSQL and MySQL.
//!
//! A template may be a batch of several statements. An error is definite only if no part of the operation was
//! committed before it, and a connection never returns to the pool inside a transaction.

mod evidence;
mod syntax;
#[cfg(test)]
pub(crate) mod tests;

use duress_core::history::{Function, Op, Value};

pub(crate) use self::syntax::Dialect;
use self::syntax::Statement;
use crate::call::{Call, steps};
use crate::failure::Failure;
use crate::outcome::Success;
use crate::template::render;

/// PostgreSQL's `invalid_transaction_termination`: a procedure tried to commit inside a transaction block.
const PROCEDURE_COMMITS: &str = "2D000";

/// A connection to an SQL server.
pub(crate) trait Database: Send {
    fn dialect(&self) -> Dialect;

    /// Sends a batch of statements and collects the replies. The error is a failure of the connection.
    async fn query(&mut self, sql: &str) -> Result<Batch, Failure>;
}

/// The server's replies to a batch.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// The results of the statements that completed.
    pub(crate) results: Vec<Rows>,
    /// The error that ended the batch. It is definite if the server has undone the failing statement.
    pub(crate) error: Option<Failure>,
    /// A warning that the server truncated a value.
    pub(crate) truncation: Option<String>,
    /// Whether a transaction is open after the last result, if the protocol reports that.
    pub(crate) in_transaction: Option<bool>,
    /// Whether the server attached a warning to any result.
    pub(crate) warned: bool,
}

/// The result of one statement.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    /// The rows of its result set, if it has one. Each cell is text or nil.
    pub(crate) table: Option<Vec<Vec<Value>>>,
    /// The number of rows that it matched or returned.
    pub(crate) count: u64,
    /// Whether MySQL has reported that an `UPDATE` left all of them as they were.
    pub(crate) is_unchanged: bool,
}

impl std::fmt::Display for Batch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let results = self.results.iter().map(|rows| match &rows.table {
            Some(table) => Value::Vector(table.iter().cloned().map(Value::Vector).collect()).to_string(),
            None => format!("row count {}", rows.count),
        });
        let problems = self.error.iter().map(|error| error.message.clone()).chain(self.truncation.clone());
        f.write_str(&results.chain(problems).collect::<Vec<_>>().join("; "))
    }
}

/// Renders a template with its values escaped.
pub(crate) fn statement(template: &str, op: &Op, dialect: Dialect) -> Result<String, String> {
    render(template, op, &|argument, context| dialect.escape(argument, context))
}

/// Executes the call's operation.
pub(crate) async fn run(database: &mut impl Database, call: &mut Call<'_, String>) -> Result<Success, Failure> {
    let mut execution = Execution { database, call, in_transaction: false, committed: false, errored: false };
    match execution.operation().await {
        Err(failure) => Err(execution.roll_back(failure).await),
        result => result,
    }
}

/// One operation, and the state of its transaction.
struct Execution<'a, 'c, D> {
    database: &'a mut D,
    call: &'a mut Call<'c, String>,
    in_transaction: bool,
    /// Whether a statement that may have changed data may have been committed.
    committed: bool,
    /// Whether the server raised an error, after which it does not report whether a transaction is open.
    errored: bool,
}

impl<D: Database> Execution<'_, '_, D> {
    async fn operation(&mut self) -> Result<Success, Failure> {
        let op = self.call.op;
        if self.call.is_ping() {
            return self.send("SELECT 1").await.map(|_| Success::ping());
        }
        if op.f == Function::Txn && self.call.declared("txn").is_none() {
            return self.transaction().await;
        }
        let result = self.step(op).await?;
        // The template has no COMMIT, or the server does not commit automatically.
        if self.in_transaction {
            self.send("COMMIT").await?;
        }
        Ok(result)
    }

    async fn transaction(&mut self) -> Result<Success, Failure> {
        let op = self.call.op;
        let steps = steps(op)?;
        self.send(&self.render(self.call.control("begin", "BEGIN"), op)?).await?;
        let mut results = Vec::new();
        for step in &steps {
            results.push(self.step(step).await?);
        }
        self.send(&self.render(self.call.control("commit", "COMMIT"), op)?).await?;
        if self.in_transaction {
            return Err(Failure::indeterminate("uncommitted: the `commit` statement left the transaction open"));
        }
        Ok(Success::transaction(op, &steps, results))
    }

    fn render(&self, template: &str, op: &Op) -> Result<String, Failure> {
        statement(template, op, self.database.dialect()).map_err(Failure::unsendable)
    }

    async fn step(&mut self, op: &Op) -> Result<Success, Failure> {
        let sql = self.render(self.call.template(op)?, op)?;
        let dialect = self.database.dialect();
        let results = if !dialect.mysql && !self.in_transaction && dialect.statements(&sql) == [Statement::Call] {
            self.call_procedure(&sql).await?
        } else {
            self.send(&sql).await?
        };
        let shape = self.call.shape(op);
        let result = evidence::extract(op, shape, &dialect.keywords(&sql), &results, dialect)?.classify(op, shape);
        // A declined step proves nothing about the steps before it.
        result.map_err(|failure| failure.after_effects(self.call.op.f == Function::Txn))
    }

    /// Outside a transaction block, a PostgreSQL procedure may commit and then fail. Inside one, its errors are
    /// definite. A procedure that does commit is rolled back at that point, and is then called without the block.
    async fn call_procedure(&mut self, sql: &str) -> Result<Vec<(Statement, Rows)>, Failure> {
        match self.send(&format!("BEGIN; {sql}\n; COMMIT")).await {
            Err(failure) if failure.message.starts_with(PROCEDURE_COMMITS) => {
                self.send("ROLLBACK").await?;
                self.committed = true;
                self.send(sql).await
            }
            result => result,
        }
    }

    /// Sends a batch, tracks the transaction through it, and pairs each result with its statement.
    async fn send(&mut self, sql: &str) -> Result<Vec<(Statement, Rows)>, Failure> {
        let dialect = self.database.dialect();
        let mut statements = dialect.statements(sql);
        // A MySQL procedure returns any number of results, so later ones cannot be matched with statements.
        let opaque = |statement: &Statement| dialect.mysql && matches!(statement, Statement::Call | Statement::Other);
        if let Some(first) = statements.iter().position(opaque) {
            statements.truncate(first);
            statements.push(Statement::Other);
        }
        let nth = |index: usize| statements.get(index).copied().unwrap_or(Statement::Other);

        self.call.may_take_effect = self.committed || self.commits(&statements).0;
        self.call.log_request(sql);
        let batch = self.database.query(sql).await?;
        self.call.log_reply(&batch);

        let completed: Vec<Statement> = (0..batch.results.len()).map(nth).collect();
        let Some(error) = batch.error else {
            let (commits, in_transaction) = self.commits(&completed);
            self.committed |= commits;
            self.in_transaction = batch.in_transaction.unwrap_or(in_transaction);
            return match batch.truncation {
                Some(warning) => Err(Failure::indeterminate(format_args!("truncated: {warning}"))),
                None => Ok(completed.into_iter().zip(batch.results).collect()),
            };
        };
        self.errored = true;
        let failing = nth(completed.len());
        let (commits, in_transaction) = self.commits(&completed);
        // PostgreSQL runs a batch as one transaction, unless the batch commits explicitly.
        self.committed |= if dialect.mysql { commits } else { completed.contains(&Statement::Commit) };
        self.committed |= opaque(&failing);
        self.in_transaction = in_transaction;
        self.call.may_take_effect = self.committed || !in_transaction || failing == Statement::Commit;
        Err(error.after_effects(self.committed))
    }

    /// Whether running these statements may commit a change, and whether a transaction is open after them.
    fn commits(&self, statements: &[Statement]) -> (bool, bool) {
        let mysql = self.database.dialect().mysql;
        let mut commits = false;
        let mut open = self.in_transaction;
        for statement in statements {
            match statement {
                // In MySQL, BEGIN commits an open transaction, and so do DDL and possibly procedures.
                Statement::Begin => (commits, open) = (commits || (mysql && open), true),
                Statement::Call | Statement::Other if mysql => commits = true,
                Statement::Commit => (commits, open) = (true, false),
                Statement::Rollback => open = false,
                Statement::Auxiliary => {}
                _ => commits |= !open,
            }
        }
        (commits, open)
    }

    /// Ends any transaction that a failed operation has left open.
    async fn roll_back(&mut self, failure: Failure) -> Failure {
        if !failure.reusable || !(self.in_transaction || self.errored) {
            return failure;
        }
        // A timeout from here on must not turn a definite failure into an indeterminate one.
        self.call.may_take_effect &= !failure.definite;
        match self.database.query(self.call.control("rollback", "ROLLBACK")).await {
            // MySQL warns if tables without transactions, such as MyISAM's, have kept their changes.
            Ok(Batch { error: None, warned: true, .. }) => {
                self.call.may_take_effect = true;
                failure.after_effects(true)
            }
            Ok(Batch { error: None, .. }) => failure,
            _ => failure.closing(),
        }
    }
}
