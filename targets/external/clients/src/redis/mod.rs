//! The client for Redis and compatible servers, standalone, as a cluster, or behind Sentinel.
//!
//! The client keeps no map of cluster slots. Every operation starts at its assigned node and follows redirects, so a
//! master that has been replaced without noticing still receives requests.

mod batch;
mod command;
mod pubsub;
mod resp;
mod script;
mod sentinel;
mod step;
#[cfg(test)]
mod tests;

use std::io;
use std::net::IpAddr;

use duress_core::history::{Function, Op, Value};

pub(crate) use self::batch::Batch;
use self::command::Command;
use self::resp::Connection;
pub use self::step::redis_command;
use crate::call::{Call, steps};
use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::net::{self, Stream};
use crate::outcome::Success;
use crate::sessions::Session;
use crate::subscription::Subscription;

/// A connection to one server.
pub(crate) struct Redis {
    connection: Connection,
    /// The master's address, if a sentinel chose the server.
    discovered: Option<IpAddr>,
}

impl Session for Redis {
    type Template = String;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Redis> {
        let Some(sentinel) = endpoint.sentinel else {
            return Connection::open(endpoint).await.map(|connection| Redis::new(connection.0));
        };
        let (connection, master) = sentinel.connect(endpoint).await?;
        Ok(Redis { connection, discovered: Some(master) })
    }

    async fn run(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        match self.operation(call).await {
            // The master was demoted, so the next operation asks the sentinels again.
            Err(failure) if self.discovered.is_some() && failure.message.starts_with("READONLY") => {
                Err(failure.closing())
            }
            result => result,
        }
    }

    async fn subscribe(mut self, call: &mut Call<'_, String>) -> Result<Subscription, Failure> {
        self.send(&command(call.template(call.op)?, call.op)?, call).await?;
        Ok(Subscription::start(self.connection))
    }

    fn peer(&self, requested: IpAddr) -> Option<IpAddr> {
        self.discovered.or(Some(requested))
    }

    fn is_closed(&mut self) -> bool {
        net::is_closed(&mut self.connection.0)
    }
}

fn batch(template: &str, op: &Op) -> Result<Batch, Failure> {
    Batch::render(template, op).map_err(Failure::unsendable)
}

fn command(template: &str, op: &Op) -> Result<Command, Failure> {
    let several = |_| Failure::unsendable("a step of a transaction, or a subscription, must be one command");
    <[Command; 1]>::try_from(batch(template, op)?.0).map(|[only]| only).map_err(several)
}

impl Redis {
    pub(crate) fn new(stream: Stream) -> Redis {
        Redis { connection: Connection(stream), discovered: None }
    }

    async fn send(&mut self, command: &Command, call: &mut Call<'_, String>) -> Result<Value, Failure> {
        call.log_request(command.0.join(" "));
        let reply = self.connection.request(&command.0).await?;
        call.log_reply(&reply);
        command.check(reply)
    }

    async fn operation(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        let op = call.op;
        if call.is_ping() {
            return self.send(&command("PING", op)?, call).await.map(|_| Success::ping());
        }
        if call.redirect.as_ref().is_some_and(|redirect| redirect.asking) {
            self.send(&command("ASKING", op)?, call).await?;
        }
        if op.f == Function::Txn && call.declared("txn").is_none() {
            return self.transaction(call).await;
        }
        self.run_batch(&batch(call.template(op)?, op)?, call).await
    }

    async fn transaction(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        let op = call.op;
        let steps = steps(op)?;
        let commands = steps.iter().map(|step| command(call.template(step)?, step)).collect::<Result<Vec<_>, _>>()?;
        let begin = command(call.control("begin", "MULTI"), op)?;
        let commit = batch(call.control("commit", "EXEC"), op)?.0;
        let rollback = command(call.control("rollback", "DISCARD"), op)?;
        // After any other command, the server may execute each step as it arrives.
        let queued = begin.is(&["MULTI"]);
        self.send(&begin, call).await?;
        call.may_take_effect = !queued;
        let mut replies = Vec::new();
        for command in &commands {
            match self.send(command, call).await {
                Ok(reply) => replies.push(reply),
                Err(failure) if !queued => return Err(failure.after_effects(true).closing()),
                Err(failure) if failure.reusable && self.send(&rollback, call).await.is_ok() => return Err(failure),
                Err(failure) => return Err(failure.closing()),
            }
        }
        call.may_take_effect = true;
        match self.send(&commit[0], call).await {
            Err(failure) if !queued => return Err(failure.after_effects(true).closing()),
            // Some errors leave the connection inside MULTI.
            Err(failure) => return Err(failure.closing()),
            Ok(_) if !queued => {}
            Ok(Value::Nil) => return Err(Failure::not_done()),
            Ok(Value::Vector(results)) if results.len() == steps.len() => replies = results,
            Ok(other) => return Err(Failure::unexpected("one reply for each step", other).closing()),
        }
        self.confirm(&commit[1..], call).await?;
        let results = steps.iter().zip(&commands).zip(replies).map(|((step, command), reply)| {
            // The other steps were applied, even if this one was declined.
            let shape = call.shape(step);
            command.evidence(step, shape, reply).classify(step, shape).map_err(|failure| failure.after_effects(true))
        });
        Ok(Success::transaction(op, &steps, results.collect::<Result<_, _>>()?))
    }
}
