//! `duress doctor --client COMMAND`: checks that a client program follows the protocol in `docs/clients.md`. The client
//! runs first against an address without a server, and then against the given server, if any.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use duress_core::text::shorten;
use duress_engine::process_group::ProcessGroup;
use serde_json::Value;

use crate::check::{Check, Diagnosis};

/// A loopback address on which no server is expected to listen.
const UNUSED_ADDRESS: &str = "127.99.99.99";
/// Long enough for the program to start on a busy machine, or for its own request to time out.
const REPLY_TIMEOUT: Duration = Duration::from_secs(15);
/// Time allowed for the program to exit after its input is closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// A running client program.
struct ClientProcess {
    child: Child,
    stdin: Option<ChildStdin>,
    _group: ProcessGroup,
    replies: Receiver<String>,
}

impl ClientProcess {
    fn start(command: &[String], address: &str) -> Result<ClientProcess, Diagnosis> {
        let filled: Vec<String> = command.iter().map(|word| word.replace("{address}", address)).collect();
        let [program, args @ ..] = &filled[..] else {
            return Err(Diagnosis::new("no client command was given", "Give the command after --client"));
        };
        let mut command = Command::new(program);
        command.args(args).env("PYTHONUNBUFFERED", "1").stdin(Stdio::piped()).stdout(Stdio::piped());
        let started =
            duress_view::confine(&mut command, &[], &BTreeMap::new()).and_then(|()| ProcessGroup::spawn(&mut command));
        let (group, mut child) = started.map_err(|e| {
            Diagnosis::new(format!("{program}: {e}"), "Check that the program exists and is executable")
        })?;
        let (sender, replies) = mpsc::channel();
        if let Some(output) = child.stdout.take() {
            std::thread::spawn(move || {
                for line in BufReader::new(output).lines().map_while(Result::ok) {
                    if sender.send(line).is_err() {
                        return;
                    }
                }
            });
        }
        Ok(ClientProcess { stdin: child.stdin.take(), child, _group: group, replies })
    }

    /// Sends one operation, and returns the reply's type and the whole reply.
    fn invoke(&mut self, request: &str) -> Result<(String, Value), Diagnosis> {
        let sent = self.stdin.as_mut().map(|stdin| writeln!(stdin, "{request}").and_then(|()| stdin.flush()));
        let line = match (sent, self.replies.recv_timeout(REPLY_TIMEOUT)) {
            (Some(Ok(())), Ok(line)) => line,
            (_, Err(RecvTimeoutError::Timeout)) => {
                let fix = "Print one line for each operation, flush it, and give requests a timeout below 2 s";
                return Err(Diagnosis::new(format!("no reply within {} s to {request}", REPLY_TIMEOUT.as_secs()), fix));
            }
            _ => {
                return Err(Diagnosis::new(
                    format!("the client exited without replying to {request}"),
                    "Catch errors, and keep reading requests until standard input is closed",
                ));
            }
        };
        let excerpt = shorten(&line, 200);
        let fix = "Reply with one line such as {\"type\": \"ok\", \"value\": 5}, and write logs to standard error";
        let reply: Value =
            serde_json::from_str(&line).map_err(|e| Diagnosis::new(format!("{excerpt:?} is not JSON: {e}"), fix))?;
        match reply["type"].as_str() {
            Some(kind @ ("ok" | "fail" | "info")) => Ok((kind.to_string(), reply)),
            _ => Err(Diagnosis::new(format!("the `type` of {excerpt} is not ok, fail or info"), fix)),
        }
    }

    /// Closes the client's input, and checks that the client exits without further output.
    fn close(mut self) -> Result<String, Diagnosis> {
        self.stdin = None;
        let mut extra_lines = Vec::new();
        loop {
            match self.replies.recv_timeout(EXIT_TIMEOUT) {
                Ok(line) => extra_lines.push(line),
                Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) => {
                    return Err(Diagnosis::new(
                        "the client kept running after its standard input was closed",
                        "Exit at the end of the input",
                    ));
                }
            }
        }
        match extra_lines.first() {
            Some(line) => Err(Diagnosis::new(
                format!("the client printed an extra line: {line:?}"),
                "Print one line for each operation",
            )),
            None => Ok("the client exits at the end of its input".into()),
        }
    }
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

const WRITE: &str = r#"{"f":"write","key":"probe-1","value":1,"process":0}"#;
const READ: &str = r#"{"f":"read","key":"probe-1","process":0}"#;
const UNKNOWN_OPERATION: &str = r#"{"f":"no-such-operation","key":"probe-1","value":1,"process":0}"#;

/// Runs all checks on a client command, in which `{address}` stands for the address to contact. `server` is the address
/// of a running server, if there is one.
pub fn diagnose(command: &[String], server: Option<&str>) -> Vec<Check> {
    let check = |name: &str, result| Check::required(name, "every verdict", result);
    let mut checks = Vec::new();
    if command.iter().any(|word| word.contains("{address}")) {
        checks.push(check(
            "unreachable server",
            ClientProcess::start(command, UNUSED_ADDRESS).and_then(|mut client| {
                let (kind, reply) = client.invoke(WRITE)?;
                if kind == "ok" {
                    return Err(Diagnosis::new(
                        format!("a write that reached no server returned {reply}"),
                        "Reply `ok` only after the server has acknowledged the write, or it is reported as lost",
                    ));
                }
                client.invoke(READ)?;
                client.close().map(|_| format!("a write returns {reply}"))
            }),
        ));
    } else {
        let diagnosis = Diagnosis::new(
            "the command has no {address}",
            "Pass {address} as the argument that gives the server's address",
        );
        checks.push(check("server address", Err(diagnosis)));
    }
    let Some(server) = server else { return checks };
    checks.push(check(
        "write and read",
        ClientProcess::start(command, server).and_then(|mut client| {
            for request in [WRITE, READ] {
                let (kind, reply) = client.invoke(request)?;
                if kind != "ok" {
                    return Err(Diagnosis::new(
                        format!("{request} returned {reply}"),
                        "Check that the server is running",
                    ));
                }
                if request == READ && reply.get("value") != Some(&1.into()) {
                    let fix = "Return the same JSON value that was written, or null if the key does not exist";
                    return Err(Diagnosis::new(format!("wrote 1, but the read returned {reply}"), fix));
                }
            }
            Ok("the read returned the written value".into())
        }),
    ));
    checks.push(check(
        "unsupported operation",
        ClientProcess::start(command, server).and_then(|mut client| match client.invoke(UNKNOWN_OPERATION)? {
            (kind, reply) if kind == "fail" => client.close().map(|_| format!("returns {reply}")),
            (_, reply) => {
                Err(Diagnosis::new(format!("an unsupported operation returned {reply}"), "Reply with `fail`"))
            }
        }),
    ));
    checks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::State;

    fn passed_checks(script: &str) -> Vec<bool> {
        let command = ["sh", "-c", script, "{address}"].map(String::from);
        diagnose(&command, Some("127.0.0.1")).iter().map(|check| check.state == State::Ok).collect()
    }

    #[test]
    fn good_clients_pass_and_others_do_not() {
        let good = r#"while read -r q; do case "$0 $q" in
            127.99*) echo '{"type": "fail"}';; *no-such*) echo '{"type": "fail"}';; *) echo '{"type": "ok", "value": 1}';;
            esac; done"#;
        assert_eq!(passed_checks(good), [true, true, true]);
        let always_ok = r#"while read -r q; do echo '{"type": "ok", "value": 1}'; done"#;
        assert_eq!(passed_checks(always_ok), [false, true, false]);
        assert_eq!(passed_checks("echo hello; cat"), [false, false, false]);
        assert_eq!(passed_checks("exit 1"), [false, false, false]);
    }
}
