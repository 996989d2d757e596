//! AMQP 0-9-1, which RabbitMQ speaks: messages in durable queues, each confirmed.
//!
//! A statement is words: `publish QUEUE`, which is done when the server has confirmed it; `get QUEUE`, which acknowledges what it
//! got; `take QUEUE`, which lets the server forget a message as it is sent. A further word is the type of the queue, such as
//! `quorum`.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use amqprs::callbacks::{ChannelCallback, DefaultConnectionCallback};
use amqprs::channel::{
    BasicAckArguments, BasicGetArguments, BasicPublishArguments, Channel, ConfirmSelectArguments, QueueDeclareArguments,
};
use amqprs::connection::{Connection, OpenConnectionArguments};
use amqprs::{Ack, BasicProperties, Cancel, CloseChannel, FieldTable, FieldValue, Nack, Return};
use async_trait::async_trait;
use duress_history::{Op, Value};
use smol_str::format_smolstr;
use tokio::sync::mpsc;

use super::redis;
use super::sessions::{Refused, Session};
use super::written::{filled, understood};

/// A connection with one channel.
pub(crate) struct Amqp {
    channel: Channel,
    /// What becomes of messages that were published.
    confirmed: mpsc::UnboundedReceiver<Confirmed>,
    /// The queues that are known to be there.
    declared: BTreeSet<String>,
    /// Ends when nobody holds it.
    _connection: Connection,
}

impl std::fmt::Debug for Amqp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Amqp").field("declared", &self.declared).finish_non_exhaustive()
    }
}

/// What a server says of a message.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Confirmed {
    Yes,
    /// It could not take care of it; whether a part of the servers has it is open.
    No,
    /// There was no queue to put it into.
    Returned,
}

/// Passes on what the server says.
struct Listener(mpsc::UnboundedSender<Confirmed>);

#[async_trait]
impl ChannelCallback for Listener {
    async fn close(&mut self, _: &Channel, _: CloseChannel) -> Result<(), amqprs::error::Error> {
        Ok(())
    }

    async fn cancel(&mut self, _: &Channel, _: Cancel) -> Result<(), amqprs::error::Error> {
        Ok(())
    }

    async fn flow(&mut self, _: &Channel, active: bool) -> Result<bool, amqprs::error::Error> {
        Ok(active)
    }

    async fn publish_ack(&mut self, _: &Channel, _: Ack) {
        let _ = self.0.send(Confirmed::Yes);
    }

    async fn publish_nack(&mut self, _: &Channel, _: Nack) {
        let _ = self.0.send(Confirmed::No);
    }

    async fn publish_return(&mut self, _: &Channel, _: Return, _: BasicProperties, _: Vec<u8>) {
        let _ = self.0.send(Confirmed::Returned);
    }
}

/// Who logs in, as `login` says; `guest` unless it says anything.
pub(crate) fn account(login: &str) -> Result<(&str, &str), String> {
    match login.split_whitespace().collect::<Vec<_>>()[..] {
        [] => Ok(("guest", "guest")),
        [user, password] => Ok((user, password)),
        _ => Err("write it like `user password`".into()),
    }
}

fn broken(error: impl std::fmt::Display) -> Refused {
    Refused::broken(format_smolstr!("connection: {error}"))
}

impl Session for Amqp {
    const AROUND: [&'static str; 3] = ["", "", ""];
    /// Anything that needs no queue, which may be lost.
    const PING: &'static str = "flow";

    async fn open(server: SocketAddr, login: &str) -> io::Result<Amqp> {
        let (user, password) = account(login).map_err(io::Error::other)?;
        let wanted = OpenConnectionArguments::new(&server.ip().to_string(), server.port(), user, password);
        let connection = Connection::open(&wanted).await.map_err(io::Error::other)?;
        connection.register_callback(DefaultConnectionCallback).await.map_err(io::Error::other)?;
        let channel = connection.open_channel(None).await.map_err(io::Error::other)?;
        let (tell, confirmed) = mpsc::unbounded_channel();
        channel.register_callback(Listener(tell)).await.map_err(io::Error::other)?;
        channel.confirm_select(ConfirmSelectArguments::new(false)).await.map_err(io::Error::other)?;
        Ok(Amqp { channel, confirmed, declared: BTreeSet::new(), _connection: connection })
    }

    async fn say(&mut self, statement: &str, op: &Op) -> Result<Value, Refused> {
        if statement == Self::PING {
            return self.channel.flow(true).await.map(|_| Value::Nil).map_err(broken);
        }
        let words = command(statement, op).map_err(|what| Refused::said(true, what))?;
        let (verb, queue) = (words[0].as_str(), words[1].as_str());
        if !self.declared.contains(queue) {
            let mut table = FieldTable::new();
            if let Some(kind) = words.get(2) {
                let odd = |e: std::num::TryFromIntError| Refused::said(true, format_smolstr!("{e}"));
                let kind = FieldValue::S(kind.as_str().try_into().map_err(odd)?);
                table.insert("x-queue-type".try_into().map_err(odd)?, kind);
            }
            let declare = QueueDeclareArguments::durable_client_named(queue).arguments(table).finish();
            // Until there is a queue nothing can have happened to it.
            let declared = self.channel.queue_declare(declare).await;
            declared.map_err(|e| Refused { certain: true, ..broken(e) })?;
            self.declared.insert(queue.to_owned());
        }
        if verb == "publish" {
            let message = BasicProperties::default().with_persistence(true).finish();
            let to = BasicPublishArguments::new("", queue).mandatory(true).finish();
            let text = filled("{value}", op, &|text| text.to_owned()).map_err(|what| Refused::said(true, what))?;
            self.channel.basic_publish(message, text.into_bytes(), to).await.map_err(broken)?;
            let mut returned = false;
            loop {
                match self.confirmed.recv().await {
                    // What is returned is confirmed, too: that it was returned.
                    Some(Confirmed::Returned) => returned = true,
                    Some(Confirmed::Yes) if returned => return Err(Refused::said(true, "no-queue")),
                    Some(Confirmed::Yes) => return Ok(Value::Nil),
                    Some(Confirmed::No) => return Err(Refused::said(false, "refused")),
                    None => return Err(broken("closed")),
                }
            }
        }
        let get = BasicGetArguments::new(queue).no_ack(verb == "take").finish();
        let Some((got, _, text)) = self.channel.basic_get(get).await.map_err(broken)? else { return Ok(Value::Nil) };
        if verb == "get" {
            self.channel.basic_ack(BasicAckArguments::new(got.delivery_tag(), false)).await.map_err(broken)?;
        }
        Ok(understood(&String::from_utf8_lossy(&text)))
    }

    fn written(statement: &str, op: &Op) -> Result<(), String> {
        command(statement, op).map(|_| ())
    }
}

fn command(statement: &str, op: &Op) -> Result<Vec<String>, String> {
    let words = redis::command(statement, op)?;
    let fits = (2..=3).contains(&words.len()) && ["publish", "get", "take"].contains(&words[0].as_str());
    // The protocol has no room for longer names.
    let fits = fits && words[1].len() <= 255;
    if fits { Ok(words) } else { Err("it is none of `publish {key}`, `get {key}` and `take {key}`".into()) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;
    use std::time::Duration;

    use amqprs::channel::QueueDeleteArguments;
    use duress_history::Function;

    use super::super::Answer;
    use super::super::servers::{Server, block_on, free_address, needs};
    use super::super::sessions::{Language, Sessions};
    use super::*;

    const PROGRAM: &str = "/usr/lib/rabbitmq/bin/rabbitmq-server";

    /// A server, and the one that knows its nodes by their names: it would start one that stays.
    fn server(folder: &Path) -> (Server, Server) {
        let names = Server::start(|port| {
            let mut command = Command::new("epmd");
            command.args(["-port", &port.to_string()]);
            command
        });
        let server = Server::start(|port| {
            let config = folder.join("rabbitmq.conf");
            std::fs::write(&config, format!("listeners.tcp.default = 127.0.0.1:{port}\n")).unwrap();
            let mut command = Command::new(PROGRAM);
            command.env("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "-setcookie me").env("RABBITMQ_LOGS", "-");
            command.env("ERL_EPMD_PORT", names.address.port().to_string());
            // Or it takes 25672, as any other on this machine does.
            command.env("RABBITMQ_DIST_PORT", free_address().port().to_string());
            command.env("RABBITMQ_NODENAME", format!("test{port}@localhost")).env("RABBITMQ_CONFIG_FILE", &config);
            for directory in ["HOME", "RABBITMQ_MNESIA_BASE", "RABBITMQ_LOG_BASE"] {
                command.env(directory, folder);
            }
            command.env("RABBITMQ_ENABLED_PLUGINS_FILE", folder.join("none"));
            command
        });
        (server, names)
    }

    #[test]
    fn a_real_server_answers() {
        if !needs(Path::new(PROGRAM).exists(), "RabbitMQ", "rabbitmq-server") {
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let (server, _names) = server(folder.path());
        let statements = [("enqueue", "publish {key}"), ("dequeue", "get {key}"), ("poll", "take {key}")];
        let statements = statements.map(|(name, text)| (name.to_owned(), text.to_owned())).to_vec();
        let language = |login: &str| {
            let language = Language { logins: vec![login.into()], port: 0, statements: statements.clone() };
            language.check::<Amqp>("client.amqp").unwrap();
            Sessions::<Amqp>::new(vec![server.address], language, Duration::from_secs(5))
        };
        let (enqueue, dequeue) = (Op::on(Function::Enqueue, "q", 7), Op::on(Function::Dequeue, "q", Value::Nil));
        block_on(async {
            let sessions = language("");
            for (op, wanted) in [
                (&dequeue, Answer::ok(Value::Nil)),
                (&enqueue, Answer::ok(Value::Nil)),
                (&dequeue, Answer::ok(Value::Int(7))),
                (&enqueue, Answer::ok(Value::Nil)),
                (&Op::on(Function::named("poll"), "q", Value::Nil), Answer::ok(Value::Int(7))),
                (&dequeue, Answer::ok(Value::Nil)),
            ] {
                assert_eq!(sessions.ask(op, 0).await, wanted, "{op}");
            }
            // Somebody deletes the queue, and the message comes back.
            let other = Amqp::open(server.address, "").await.unwrap();
            other.channel.queue_delete(QueueDeleteArguments::new("q")).await.unwrap();
            assert_eq!(sessions.ask(&enqueue, 0).await, Answer::failed("no-queue"));
            let stranger = language("nobody nothing").ask(&enqueue, 0).await;
            assert!(format!("{stranger:?}").contains("unreachable"), "{stranger:?}");
        });
    }
}
