//! The AMQP 0-9-1 client for RabbitMQ, with durable queues and publisher confirms.
//!
//! - `publish QUEUE` completes when the server confirms the message.
//! - `get QUEUE` fetches a message and acknowledges it.
//! - `take QUEUE` fetches a message with automatic acknowledgement.
//!
//! An optional third argument is the queue type, such as `quorum`.

use std::collections::BTreeSet;
use std::io;

use amqprs::callbacks::{ChannelCallback, DefaultConnectionCallback};
use amqprs::channel::{
    BasicAckArguments, BasicGetArguments, BasicPublishArguments, Channel, ConfirmSelectArguments, QueueDeclareArguments,
};
use amqprs::connection::{Connection, OpenConnectionArguments};
use amqprs::{Ack, BasicProperties, Cancel, CloseChannel, FieldTable, FieldValue, Nack, Return};
use async_trait::async_trait;
use duress_core::history::{Op, Value};
use tokio::sync::mpsc;

use crate::call::Call;
use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::outcome::{Evidence, Success};
use crate::sessions::Session;
use crate::template::{render, render_words, verbatim};

/// A connection with one channel.
pub(crate) struct Amqp {
    channel: Channel,
    /// The server's responses to published messages.
    confirmed: mpsc::UnboundedReceiver<PublishResponse>,
    /// The queues already declared on this connection.
    declared: BTreeSet<String>,
    connection: Connection,
}

impl std::fmt::Debug for Amqp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Amqp").field("declared", &self.declared).finish_non_exhaustive()
    }
}

/// The server's response to a published message.
#[derive(Debug)]
enum PublishResponse {
    Acked,
    /// A negative acknowledgement. Some replicas may still have the message.
    Nacked,
    /// The message was unroutable.
    Returned,
    /// The server closed the channel, with this code and text.
    Closed(String),
}

/// Forwards channel callbacks to the session.
struct ConfirmListener(mpsc::UnboundedSender<PublishResponse>);

#[async_trait]
impl ChannelCallback for ConfirmListener {
    async fn close(&mut self, _: &Channel, close: CloseChannel) -> Result<(), amqprs::error::Error> {
        let _ = self.0.send(PublishResponse::Closed(format!("{}: {}", close.reply_code(), close.reply_text())));
        Ok(())
    }

    async fn cancel(&mut self, _: &Channel, _: Cancel) -> Result<(), amqprs::error::Error> {
        Ok(())
    }

    async fn flow(&mut self, _: &Channel, active: bool) -> Result<bool, amqprs::error::Error> {
        Ok(active)
    }

    async fn publish_ack(&mut self, _: &Channel, _: Ack) {
        let _ = self.0.send(PublishResponse::Acked);
    }

    async fn publish_nack(&mut self, _: &Channel, _: Nack) {
        let _ = self.0.send(PublishResponse::Nacked);
    }

    async fn publish_return(&mut self, _: &Channel, _: Return, _: BasicProperties, _: Vec<u8>) {
        let _ = self.0.send(PublishResponse::Returned);
    }
}

/// Parses the user and password in `login`. Both default to `guest`.
pub(crate) fn parse_login(login: &str) -> Result<(&str, &str), String> {
    match login.split_whitespace().collect::<Vec<_>>()[..] {
        [] => Ok(("guest", "guest")),
        [user, password] => Ok((user, password)),
        _ => Err("write it like `user password`".into()),
    }
}

impl Session for Amqp {
    type Template = String;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Amqp> {
        let (user, password) = parse_login(endpoint.login).map_err(io::Error::other)?;
        let server = endpoint.address;
        let arguments = OpenConnectionArguments::new(&server.ip().to_string(), server.port(), user, password);
        let connection = Connection::open(&arguments).await.map_err(io::Error::other)?;
        connection.register_callback(DefaultConnectionCallback).await.map_err(io::Error::other)?;
        let channel = connection.open_channel(None).await.map_err(io::Error::other)?;
        let (sender, confirmed) = mpsc::unbounded_channel();
        channel.register_callback(ConfirmListener(sender)).await.map_err(io::Error::other)?;
        channel.confirm_select(ConfirmSelectArguments::new(false)).await.map_err(io::Error::other)?;
        Ok(Amqp { channel, confirmed, declared: BTreeSet::new(), connection })
    }

    async fn run(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        if call.is_ping() {
            // A probe must not depend on a queue, which may have been lost.
            return self.channel.flow(true).await.map(|_| Success::ping()).map_err(|e| self.lost(e));
        }
        let args = command(call.template(call.op)?, call.op).map_err(Failure::unsendable)?;
        let body = render("{value}", call.op, &verbatim).map_err(Failure::unsendable)?;
        let verb = args[0].as_str();
        let queue = args[1].as_str();
        call.log_request(args.join(" "));
        self.declare(queue, args.get(2)).await?;
        call.may_take_effect = true;
        let reply =
            if verb == "publish" { self.publish(queue, body).await } else { self.get(queue, verb == "get").await };
        call.log_result(&reply);
        call.classify(Evidence::applied(reply?))
    }

    fn is_closed(&mut self) -> bool {
        !self.connection.is_open() || !self.channel.is_open()
    }
}

impl Amqp {
    /// The failure for an error of the library, with the server's reason if it closed the channel.
    fn lost(&mut self, error: amqprs::error::Error) -> Failure {
        match self.confirmed.try_recv() {
            Ok(PublishResponse::Closed(reason)) => Failure::indeterminate(reason).closing(),
            _ => Failure::connection(error),
        }
    }

    async fn declare(&mut self, queue: &str, kind: Option<&String>) -> Result<(), Failure> {
        if self.declared.contains(queue) {
            return Ok(());
        }
        let mut table = FieldTable::new();
        if let Some(kind) = kind {
            let kind = FieldValue::S(kind.as_str().try_into().map_err(Failure::unsendable)?);
            table.insert("x-queue-type".try_into().map_err(Failure::unsendable)?, kind);
        }
        let declare = QueueDeclareArguments::durable_client_named(queue).arguments(table).finish();
        self.channel.queue_declare(declare).await.map_err(|e| self.lost(e))?;
        self.declared.insert(queue.to_owned());
        Ok(())
    }

    async fn publish(&mut self, queue: &str, body: String) -> Result<Value, Failure> {
        let properties = BasicProperties::default().with_persistence(true).finish();
        let destination = BasicPublishArguments::new("", queue).mandatory(true).finish();
        self.channel.basic_publish(properties, body.into_bytes(), destination).await.map_err(|e| self.lost(e))?;
        let mut returned = false;
        loop {
            match self.confirmed.recv().await {
                // The server confirms a message after it has returned it.
                Some(PublishResponse::Returned) => returned = true,
                Some(PublishResponse::Acked) if returned => return Err(Failure::definite("no-queue")),
                Some(PublishResponse::Acked) => return Ok(Value::Nil),
                Some(PublishResponse::Nacked) => return Err(Failure::indeterminate("refused")),
                Some(PublishResponse::Closed(reason)) => return Err(Failure::indeterminate(reason).closing()),
                None => return Err(Failure::connection("closed")),
            }
        }
    }

    async fn get(&mut self, queue: &str, acknowledge: bool) -> Result<Value, Failure> {
        let get = BasicGetArguments::new(queue).no_ack(!acknowledge).finish();
        let Some((delivery, _, body)) = self.channel.basic_get(get).await.map_err(|e| self.lost(e))? else {
            return Ok(Value::Nil);
        };
        if acknowledge {
            let ack = BasicAckArguments::new(delivery.delivery_tag(), false);
            self.channel.basic_ack(ack).await.map_err(|e| self.lost(e))?;
        }
        Ok(String::from_utf8_lossy(&body).as_ref().into())
    }
}

/// Renders and validates the command for `op`.
pub(crate) fn command(template: &str, op: &Op) -> Result<Vec<String>, String> {
    let args = render_words(template, op, &verbatim)?;
    if !(2..=3).contains(&args.len()) || !["publish", "get", "take"].contains(&args[0].as_str()) {
        return Err("expected `publish {key}`, `get {key}` or `take {key}`".into());
    }
    // For an empty name, the server would generate one.
    if (1..=255).contains(&args[1].len()) { Ok(args) } else { Err("a queue name must have 1 to 255 bytes".into()) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use amqprs::channel::QueueDeleteArguments;

    use super::*;
    use crate::test_servers::{Client, Server, block_on, free_address};

    const PROGRAM: &str = "/usr/lib/rabbitmq/bin/rabbitmq-server";

    /// Starts RabbitMQ and its own `epmd`. Otherwise RabbitMQ would start an `epmd` that outlives the test.
    fn server(folder: &Path) -> (Server, Server) {
        let epmd = Server::start(|port| {
            let mut command = Command::new("epmd");
            command.args(["-port", &port.to_string()]);
            command
        });
        let server = Server::start(|port| {
            let config = folder.join("rabbitmq.conf");
            std::fs::write(&config, format!("listeners.tcp.default = 127.0.0.1:{port}\n")).unwrap();
            let mut command = Command::new(PROGRAM);
            command.env("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "-setcookie me").env("RABBITMQ_LOGS", "-");
            // Erlang's schedulers spin while they wait, which takes minutes on a loaded machine.
            command.env("ERL_FLAGS", "+S 1:1 +SDcpu 1:1 +SDio 1 +sbwt none +sbwtdcpu none +sbwtdio none");
            command.env("ERL_EPMD_PORT", epmd.address.port().to_string());
            // The default port, 25672, would conflict with other instances on this host.
            command.env("RABBITMQ_DIST_PORT", free_address().port().to_string());
            command.env("RABBITMQ_NODENAME", format!("test{port}@localhost")).env("RABBITMQ_CONFIG_FILE", &config);
            for directory in ["HOME", "RABBITMQ_MNESIA_BASE", "RABBITMQ_LOG_BASE"] {
                command.env(directory, folder);
            }
            command.env("RABBITMQ_ENABLED_PLUGINS_FILE", folder.join("none"));
            command
        });
        (server, epmd)
    }

    #[duress_testkit::requires("/usr/lib/rabbitmq/bin/rabbitmq-server")]
    #[test]
    fn works_against_real_rabbitmq() {
        let folder = tempfile::tempdir().unwrap();
        let (server, _epmd) = server(folder.path());
        let statements = [("enqueue", "publish {key}"), ("dequeue", "get {key}"), ("poll", "take {key}")];
        block_on(async {
            let client = Client::<Amqp>::new(&server, "", "queue", &statements);
            client.check_table(&["queue"]).await;
            client.check("enqueue q 7", "ok").await;
            client.check("poll q", "ok 7").await;
            client.check("enqueue amq.reserved 7", "fail 403: ACCESS_REFUSED").await;
            // The server returns a message for a queue that was deleted.
            client.check("dequeue q", "ok").await;
            let other = server.open::<Amqp>("").await.unwrap();
            other.channel.queue_delete(QueueDeleteArguments::new("q")).await.unwrap();
            client.check("enqueue q 7", "fail no-queue").await;
            let unauthorized = Client::<Amqp>::new(&server, "nobody nothing", "queue", &statements);
            unauthorized.check("enqueue q 7", "fail unreachable").await;
        });
    }
}
