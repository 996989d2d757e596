//! `duress doctor --client COMMAND`: checks that a client program follows the protocol in `docs/clients.md`. The client
//! runs first against an address without a server, and then against the given server, if any.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use serde_json::Value;

use crate::check::{Check, Lack};

/// A loopback address on which no server is expected to listen.
const NOBODY: &str = "127.99.99.99";
/// Long enough for the program to start on a busy machine, or for its own request to time out.
const PATIENCE: Duration = Duration::from_secs(15);
/// Time allowed for the program to exit after its input is closed.
const LAST: Duration = Duration::from_secs(2);

/// A running client program.
struct Client {
    child: Child,
    asks: Option<ChildStdin>,
    answers: Receiver<String>,
}

impl Client {
    fn start(command: &[String], address: &str) -> Result<Client, Lack> {
        let filled: Vec<String> = command.iter().map(|word| word.replace("{address}", address)).collect();
        let [program, args @ ..] = &filled[..] else { return Err(Lack::new("no program", "name one after --client")) };
        let mut command = Command::new(program);
        command.args(args).env("PYTHONUNBUFFERED", "1").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child =
            command.spawn().map_err(|e| Lack::new(format!("{program}: {e}"), "Is it there, and executable?"))?;
        let (tell, answers) = mpsc::channel();
        if let Some(output) = child.stdout.take() {
            std::thread::spawn(move || {
                for line in BufReader::new(output).lines().map_while(Result::ok) {
                    if tell.send(line).is_err() {
                        return;
                    }
                }
            });
        }
        Ok(Client { asks: child.stdin.take(), child, answers })
    }

    /// Sends one operation, and returns the reply's type and the whole reply.
    fn ask(&mut self, question: &str) -> Result<(String, Value), Lack> {
        let sent = self.asks.as_mut().map(|asks| writeln!(asks, "{question}").and_then(|()| asks.flush()));
        let line = match (sent, self.answers.recv_timeout(PATIENCE)) {
            (Some(Ok(())), Ok(line)) => line,
            (_, Err(RecvTimeoutError::Timeout)) => {
                let fix = "Print one line for each operation, flush it, and give requests a timeout below 2 s";
                return Err(Lack::new(format!("no answer within {} s to {question}", PATIENCE.as_secs()), fix));
            }
            _ => {
                return Err(Lack::new(
                    format!("it ended at {question}"),
                    "It is asked until its input ends; catch errors",
                ));
            }
        };
        let shown: String = line.chars().take(200).collect();
        let fix = "Answer one line such as {\"type\": \"ok\", \"value\": 5}; all else belongs on standard error";
        let answer: Value =
            serde_json::from_str(&line).map_err(|e| Lack::new(format!("{shown:?} is no JSON: {e}"), fix))?;
        match answer["type"].as_str() {
            Some(kind @ ("ok" | "fail" | "info")) => Ok((kind.to_string(), answer)),
            _ => Err(Lack::new(format!("{shown} has no type that is ok, fail or info"), fix)),
        }
    }

    /// Closes the client's input, and checks that the client exits without further output.
    fn end(mut self) -> Result<String, Lack> {
        self.asks = None;
        let mut more = Vec::new();
        loop {
            match self.answers.recv_timeout(LAST) {
                Ok(line) => more.push(line),
                Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) => {
                    return Err(Lack::new(
                        "it goes on when its input has ended",
                        "End when there is nothing more to read",
                    ));
                }
            }
        }
        match more.first() {
            Some(line) => {
                Err(Lack::new(format!("it said more than it was asked: {line:?}"), "Print one line for each operation"))
            }
            None => Ok("it ends with its input".into()),
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

const WRITE: &str = r#"{"f":"write","key":"probe-1","value":1,"process":0}"#;
const READ: &str = r#"{"f":"read","key":"probe-1","process":0}"#;
const STRANGE: &str = r#"{"f":"no-such-operation","key":"probe-1","value":1,"process":0}"#;

/// Runs all checks on a client command, in which `{address}` stands for the address to contact. `server` is the address
/// of a running server, if there is one.
pub fn all(command: &[String], at: Option<&str>) -> Vec<Check> {
    let check = |name: &str, result| Check::needed(name, "every verdict", result);
    let mut checks = Vec::new();
    if command.iter().any(|word| word.contains("{address}")) {
        checks.push(check(
            "nobody serves",
            Client::start(command, NOBODY).and_then(|mut client| {
                let (kind, answer) = client.ask(WRITE)?;
                if kind == "ok" {
                    return Err(Lack::new(
                        format!("a write that nobody heard was answered {answer}"),
                        "Say ok only when the server has. This would be taken for a lost write",
                    ));
                }
                client.ask(READ)?;
                client.end().map(|_| format!("a write is answered {answer}"))
            }),
        ));
    } else {
        let lack = Lack::new("the command has no {address}", "Put {address} where the client is told whom to ask");
        checks.push(check("whom it asks", Err(lack)));
    }
    let Some(at) = at else { return checks };
    checks.push(check(
        "a value comes back",
        Client::start(command, at).and_then(|mut client| {
            for question in [WRITE, READ] {
                let (kind, answer) = client.ask(question)?;
                if kind != "ok" {
                    return Err(Lack::new(format!("{question} was answered {answer}"), "Does the server run?"));
                }
                if question == READ && answer.get("value") != Some(&1.into()) {
                    let fix = "Give back what was written, as the same JSON value; null if there is nothing";
                    return Err(Lack::new(format!("1 was written, and read as {answer}"), fix));
                }
            }
            Ok("what was written is read".into())
        }),
    ));
    checks.push(check(
        "what it doesn't know",
        Client::start(command, at).and_then(|mut client| match client.ask(STRANGE)? {
            (kind, answer) if kind == "fail" => client.end().map(|_| format!("is answered {answer}")),
            (_, answer) => {
                Err(Lack::new(format!("an unknown operation was answered {answer}"), "Say fail: it was never done"))
            }
        }),
    ));
    checks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::State;

    fn tried(script: &str) -> Vec<bool> {
        let command = ["sh", "-c", script, "{address}"].map(String::from);
        all(&command, Some("127.0.0.1")).iter().map(|check| check.state == State::Ok).collect()
    }

    #[test]
    fn good_clients_pass_and_others_do_not() {
        let good = r#"while read -r q; do case "$0 $q" in
            127.99*) echo '{"type": "fail"}';; *no-such*) echo '{"type": "fail"}';; *) echo '{"type": "ok", "value": 1}';;
            esac; done"#;
        assert_eq!(tried(good), [true, true, true]);
        let credulous = r#"while read -r q; do echo '{"type": "ok", "value": 1}'; done"#;
        assert_eq!(tried(credulous), [false, true, false]);
        assert_eq!(tried("echo hello; cat"), [false, false, false]);
        assert_eq!(tried("exit 1"), [false, false, false]);
    }
}
