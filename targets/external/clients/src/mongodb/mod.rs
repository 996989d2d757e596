//! The MongoDB client, which sends database commands that the scenario writes as JSON.
//!
//! The client does not monitor the replica set. Every operation starts at its assigned node and goes on to the primary
//! that this node knows, so a deposed primary still receives requests.

mod bson;
mod reply;
#[cfg(test)]
mod tests;
mod wire;

use std::io;

use duress_core::plugin::{OptionError, Opts};
use serde::{Deserialize, Serialize};

use self::wire::Command;
use crate::call::Call;
use crate::endpoint::Endpoint;
use crate::failure::{Failure, Redirect};
use crate::net::{self, Stream};
use crate::outcome::Success;
use crate::placeholders::SyntaxError;
use crate::pointers::{Fields, Invalid, pointer};
use crate::server::Server;
use crate::sessions::Session;
use crate::template::{json_content, render, sample};

/// A probe that, unlike `ping`, needs a primary.
const PROBE: &str = r#"{"count": "probe"}"#;

/// Validates a MongoDB command in JSON.
pub fn check_mongodb_command(command: &str) -> Result<(), SyntaxError> {
    Command::parse(command).map(drop).map_err(SyntaxError)
}

/// Sends one command to a MongoDB server, and returns its successful reply as JSON. The caller bounds the time.
pub async fn mongodb_command(server: &Server, command: &str) -> io::Result<String> {
    let command = Command::parse(command).map_err(io::Error::other)?;
    let exchange = async { command.send(&mut server.stream().await?).await };
    let reply = exchange.await.map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", server.address)))?;
    reply::failure(&reply, command.is_batch)
        .map_or(Ok(reply.to_string()), |failure| Err(io::Error::other(failure.message)))
}

/// The command of one operation, and the locations of its results.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Template {
    pub(crate) command: String,
    pub(crate) value: Option<String>,
    pub(crate) fields: Fields,
}

impl Template {
    pub(crate) fn parse(options: &Opts, invalid: Invalid<'_>) -> Result<Template, OptionError> {
        let command = options.maybe_text("command").ok_or_else(|| invalid("command", "a value is required".into()))?;
        render(command, &sample(), &json_content)
            .and_then(|text| Command::parse(&text).map(drop))
            .map_err(|reason| invalid("command", reason))?;
        let value = pointer(options, "value", invalid)?;
        let fields = Fields::parse(options, invalid)?;
        Ok(Template { command: command.to_string(), value, fields })
    }
}

/// A connection to one server.
pub(crate) struct Mongodb(pub(crate) Stream);

impl Session for Mongodb {
    type Template = Template;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Mongodb> {
        endpoint.connect().await.map(Mongodb)
    }

    async fn run(&mut self, call: &mut Call<'_, Template>) -> Result<Success, Failure> {
        let op = call.op;
        let template = match call.is_ping() {
            true => &Template { command: PROBE.into(), ..Template::default() },
            false => call.template(op)?,
        };
        let text = render(&template.command, op, &json_content).map_err(Failure::unsendable)?;
        let command = Command::parse(&text).map_err(Failure::unsendable)?;
        // The rejection of a batch is indeterminate, so the primary is located first.
        if command.is_batch
            && let Some(primary) = self.other_primary().await?
        {
            return Err(Failure { redirect: Some(primary), ..Failure::definite("NotWritablePrimary") });
        }
        call.log_request(&text);
        call.may_take_effect = true;
        let reply = command.send(&mut self.0).await?;
        call.log_reply(&reply);
        call.fields = template.fields.extract(&reply);
        match reply::failure(&reply, command.is_batch) {
            Some(failure) if failure.definite && reply::is_not_primary(&reply) => {
                call.may_take_effect = false;
                Err(Failure { redirect: self.other_primary().await?, ..failure })
            }
            Some(failure) => Err(failure),
            None => call.classify(reply::evidence(&command, call.shape(op), template.value.as_deref(), &reply)?),
        }
    }

    fn is_closed(&mut self) -> bool {
        net::is_closed(&mut self.0)
    }
}

impl Mongodb {
    /// The primary that this server knows, unless it is the server itself.
    async fn other_primary(&mut self) -> Result<Option<Box<Redirect>>, Failure> {
        // Unlike `hello`, this spelling exists in every version.
        let reply = Command::parse(r#"{"isMaster": 1}"#).map_err(Failure::unsendable)?.send(&mut self.0).await?;
        let primary = reply["primary"].as_str().filter(|primary| reply["me"] != *primary);
        let redirect =
            |(host, port): (&str, &str)| Redirect { host: host.into(), port: port.parse().ok(), ..Redirect::default() };
        Ok(primary.and_then(|primary| primary.rsplit_once(':')).map(redirect).map(Box::new))
    }
}
