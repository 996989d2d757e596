//! Templates of several commands, one on each line, such as a write and `WAIT`.

use duress_core::history::{Op, Value};

use super::Redis;
use super::command::Command;
use crate::call::Call;
use crate::failure::Failure;
use crate::outcome::Success;
use crate::placeholders::words;

/// The commands that can start a later line. Any other line continues the arguments of the command before it.
const COMMANDS: &str = "APPEND BLMOVE BLPOP BRPOP BRPOPLPUSH DECR DECRBY DEL EVAL EVALSHA EVAL_RO EXEC EXISTS EXPIRE FCALL \
    FCALL_RO GET GETDEL GETSET HDEL HEXISTS HGET HGETALL HINCRBY HKEYS HMGET HMSET HSET HSETNX HVALS INCR INCRBY LINDEX \
    LLEN LMOVE LPOP LPOS LPUSH LRANGE LREM LSET LTRIM MGET MSET MULTI PEXPIRE PUBLISH RENAME RPOP RPOPLPUSH RPUSH SADD \
    SCARD SELECT SET SETEX SETNX SISMEMBER SMEMBERS SMOVE SPOP SPUBLISH SREM SUNION UNLINK WAIT WAITAOF WATCH XACK XADD \
    XDEL XLEN XRANGE XTRIM ZADD ZCARD ZINCRBY ZPOPMAX ZPOPMIN ZRANGE ZRANGEBYSCORE ZREM ZSCORE";
/// The commands with options that are named like commands.
const WITH_SUBCOMMANDS: &[&str] = &["BITFIELD", "BITFIELD_RO", "SORT", "SORT_RO"];
/// The commands that change no data and do not decide the outcome.
const AUXILIARY: &[&str] = &["MULTI", "SELECT", "WATCH"];
const WAITS: &[&str] = &["WAIT", "WAITAOF"];

/// The commands of one template. Never empty.
#[derive(Debug)]
pub(crate) struct Batch(pub(super) Vec<Command>);

impl Batch {
    pub(crate) fn render(template: &str, op: &Op) -> Result<Batch, String> {
        let mut commands: Vec<String> = Vec::new();
        for line in template.split_inclusive('\n') {
            match commands.last_mut() {
                Some(last) if !starts_command(last, line) => last.push_str(line),
                _ => commands.push(line.into()),
            }
        }
        let commands: Vec<_> = commands.iter().map(|text| Command::render(text, op)).collect::<Result<_, _>>()?;
        let count = |name| commands.iter().filter(|command| command.is(&[name])).count();
        match commands.len() {
            0 => Err("the command is empty".into()),
            2.. if count("MULTI") > count("EXEC") => Err("MULTI needs EXEC on a later line".into()),
            _ => Ok(Batch(commands)),
        }
    }
}

/// Whether `line` is a command of its own, after the text of the `previous` one.
fn starts_command(previous: &str, line: &str) -> bool {
    // An error means an open quote, or no command so far.
    let Ok(previous) = words(previous) else { return false };
    let mut own = line.split_whitespace();
    let name = own.next().unwrap_or_default().to_ascii_uppercase();
    COMMANDS.split(' ').any(|known| known == name)
        && (own.next().is_some() || matches!(name.as_str(), "MULTI" | "EXEC"))
        && !WITH_SUBCOMMANDS.contains(&previous[0].to_ascii_uppercase().as_str())
}

impl Redis {
    /// Sends the commands in turn. The last one that is not a `WAIT` or an `EXEC` decides the outcome.
    pub(super) async fn run_batch(&mut self, batch: &Batch, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        let mut decisive = &batch.0[0];
        let mut reply = Value::Nil;
        let mut is_queued = false;
        let mut has_effects = false;
        let mut data_commands = 0;
        call.may_take_effect = true;
        for (index, command) in batch.0.iter().enumerate() {
            let own = match self.send(command, call).await {
                Ok(own) => own,
                Err(failure) if index == 0 => return Err(failure),
                // The connection may be inside MULTI.
                Err(failure) => return Err(failure.after_effects(has_effects).closing()),
            };
            match own {
                _ if index > 0 && command.is(WAITS) && !is_queued => check_wait(command, &own)?,
                _ if index > 0 && command.is(WAITS) => {
                    return Err(Failure::unsendable("WAIT does not wait inside MULTI")
                        .after_effects(has_effects)
                        .closing());
                }
                _ if batch.0.len() > 1 && command.is(AUXILIARY) => is_queued |= command.is(&["MULTI"]),
                Value::Nil if is_queued && command.is(&["EXEC"]) => {
                    return Err(Failure::not_done().after_effects(has_effects));
                }
                Value::Vector(mut replies) if is_queued && command.is(&["EXEC"]) => {
                    (reply, is_queued, has_effects) = (replies.pop().unwrap_or_default(), false, true);
                }
                own => {
                    (decisive, reply) = (command, own);
                    has_effects |= !is_queued;
                    data_commands += 1;
                }
            }
        }
        let outcome = call.classify(decisive.evidence(call.op, call.shape(call.op), reply));
        outcome.map_err(|failure| failure.after_effects(data_commands > 1))
    }

    /// Sends the `WAIT` commands that follow a commit.
    pub(super) async fn confirm(&mut self, waits: &[Command], call: &mut Call<'_, String>) -> Result<(), Failure> {
        for wait in waits {
            let reply = self.send(wait, call).await.map_err(|failure| failure.after_effects(true))?;
            if wait.is(WAITS) {
                check_wait(wait, &reply)?;
            }
        }
        Ok(())
    }
}

/// A write that has reached fewer copies than requested is not acknowledged, although it may survive.
fn check_wait(command: &Command, reply: &Value) -> Result<(), Failure> {
    let reached = reply.as_sequence().unwrap_or(std::slice::from_ref(reply));
    let is_enough = |(reached, wanted): (&Value, &String)| reached.as_int() >= wanted.parse().ok();
    match reached.iter().zip(&command.0[1..]).all(is_enough) {
        true => Ok(()),
        false => Err(Failure::indeterminate(format_args!("unconfirmed: {} returned {reply}", command.0.join(" ")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::template::sample;

    #[test]
    fn only_a_command_outside_quotes_starts_a_line_of_its_own() {
        for (template, lengths) in [
            ("SADD s 1\nwait 1 100\n", &[3, 3][..]),
            ("\nMULTI\n  SADD s 1\nEXEC", &[1, 3, 1]),
            ("SET k 1\nNX\nGET", &[5]),
            ("EVAL 'x\nset y'\n1 k", &[4]),
            ("BITFIELD k\nSET u8 0 1", &[6]),
        ] {
            let commands = Batch::render(template, &sample()).unwrap().0;
            assert_eq!(commands.iter().map(|command| command.0.len()).collect::<Vec<_>>(), lengths, "{template}");
        }
        assert!(Batch::render("MULTI\nSADD s 1", &sample()).is_err());
    }
}
