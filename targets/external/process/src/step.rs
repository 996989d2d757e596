//! Executes one step of a scenario: a command, an HTTP request, or a MongoDB or Redis command.
//!
//! The steps of actions, membership changes and final checks each run in a short-lived process on a node's host, which
//! reports the result over its control channel. That works the same on every backend.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_clients::RedisReply;
use duress_clients::Server;
use duress_core::plugin::admin::{StepResult, StepStatus};
use duress_core::text::shorten;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use regex_lite::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use crate::script::explain_start_error;

/// The time limit of the TCP and TLS handshakes, after which a step can be retried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The limit on each output stream of a command, and on the body of a response.
const MAX_OUTPUT_BYTES: u64 = 16 << 20;
/// Descriptions and values are cut after this many characters of output.
const MAX_QUOTED_CHARS: usize = 500;

/// Variables that are added to the environment of a command.
pub(crate) type Environment = Vec<(String, String)>;

/// Adjusts a command just before it starts.
pub type PrepareCommand<'a> = &'a dyn Fn(&mut Command) -> io::Result<()>;

/// A command or request, with its placeholders expanded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Call {
    Command(Vec<String>),
    /// A test command, whose output goes to the log of this process.
    Test(Vec<String>),
    Http {
        server: Server,
        method: String,
        path: String,
        body: String,
    },
    Mongodb {
        server: Server,
        command: String,
    },
    Redis {
        server: Server,
        words: Vec<String>,
    },
}

impl Call {
    /// Whether the call starts a process, or reads certificates.
    pub(crate) fn needs_host(&self) -> bool {
        match self {
            Call::Command(_) | Call::Test(_) => true,
            Call::Http { server, .. } | Call::Mongodb { server, .. } | Call::Redis { server, .. } => server.uses_tls(),
        }
    }

    /// Executes the call once. The value is the standard output or the body of the reply.
    pub(crate) async fn execute(&self, environment: &Environment, limit: Duration) -> StepResult {
        self.execute_prepared(environment, limit, &|_| Ok(())).await
    }

    async fn execute_prepared(
        &self,
        environment: &Environment,
        limit: Duration,
        prepare: PrepareCommand<'_>,
    ) -> StepResult {
        let attempt = async {
            match self {
                Call::Command(words) | Call::Test(words) => {
                    run_command(words, environment, prepare, matches!(self, Call::Command(_)))
                        .await
                        .unwrap_or_else(|e| StepResult::new(StepStatus::NotStarted, format!("cannot be started: {e}")))
                }
                Call::Http { server, method, path, body } => match http_request(method, path, body) {
                    Ok(request) => {
                        send(server, request).await.unwrap_or_else(|why| StepResult::new(StepStatus::NoReply, why))
                    }
                    Err(why) => StepResult::new(StepStatus::NotStarted, why),
                },
                Call::Mongodb { server, command } => match duress_clients::mongodb_command(server, command).await {
                    Ok(reply) => finished(StepStatus::Succeeded, "succeeded", reply, ""),
                    // A rejected command is indistinguishable from a broken connection.
                    Err(why) => finished(StepStatus::NoReply, "failed", String::new(), &why.to_string()),
                },
                Call::Redis { server, words } => match duress_clients::redis_command(server, words).await {
                    Ok(RedisReply::Value(reply)) => finished(StepStatus::Succeeded, "succeeded", reply, ""),
                    Ok(RedisReply::Error(error)) => finished(StepStatus::Failed, "failed", String::new(), &error),
                    Err(e) => {
                        StepResult::new(StepStatus::NoReply, format!("got no reply from {}: {e}", server.address))
                    }
                },
            }
        };
        let late = |_| StepResult::new(StepStatus::NoReply, format!("timed out after {} ms", limit.as_millis()));
        let result = timeout(limit, attempt).await.unwrap_or_else(late);
        let call = match self {
            Call::Test(_) => return result,
            Call::Command(words) | Call::Redis { words, .. } => words.join(" "),
            Call::Http { method, path, .. } => format!("{method} {path}"),
            Call::Mongodb { command, .. } => command.clone(),
        };
        StepResult { description: format!("`{}` {}", one_line(&call), result.description), ..result }
    }
}

/// The result of a call that ran to its end.
fn finished(status: StepStatus, outcome: &str, output: String, errors: &str) -> StepResult {
    let printed = one_line(&format!("{output} {errors}"));
    let description = if printed.is_empty() { outcome.into() } else { format!("{outcome}: {printed}") };
    StepResult { status, value: output, description }
}

/// The start of a text, without line breaks or other control characters.
fn one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    duress_logs::one_line(&words.collect::<Vec<_>>().join(" "), MAX_QUOTED_CHARS)
}

/// Runs a command to completion. Dropping the future kills the command.
async fn run_command(
    words: &[String],
    environment: &Environment,
    prepare: PrepareCommand<'_>,
    captures: bool,
) -> io::Result<StepResult> {
    let [program, args @ ..] = words else { return Err(io::Error::other("the command is empty")) };
    let mut command = Command::new(program);
    command.args(args).envs(duress_logs::assertions::child_variable()).envs(environment.iter().cloned());
    let stream = if captures { Stdio::piped } else { Stdio::inherit };
    command.stdin(Stdio::null()).stdout(stream()).stderr(stream());
    prepare(&mut command)?;
    let mut command = tokio::process::Command::from(command);
    let mut child = command.kill_on_drop(true).spawn().map_err(|error| explain_start_error(command.as_std(), error))?;
    let stdout = read_output(child.stdout.take());
    let stderr = read_output(child.stderr.take());
    let (output, errors, exit) = match tokio::try_join!(stdout, stderr, child.wait()) {
        Ok(ended) => ended,
        Err(e) => return Ok(StepResult::new(StepStatus::NoReply, format!("was killed: {e}"))),
    };
    let (status, verb) = match exit.code() {
        Some(0) => (StepStatus::Succeeded, "succeeded"),
        // A shell or another wrapper could not execute the program.
        Some(126 | 127) => (StepStatus::NotStarted, "failed"),
        _ => (StepStatus::Failed, "failed"),
    };
    let outcome = if captures { format!("{verb} ({exit})") } else { exit.to_string() };
    Ok(finished(status, &outcome, output, &errors))
}

async fn read_output(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe
        && pipe.take(MAX_OUTPUT_BYTES + 1).read_to_end(&mut bytes).await? as u64 > MAX_OUTPUT_BYTES
    {
        return Err(io::Error::other(format!("its output exceeds {} MiB", MAX_OUTPUT_BYTES >> 20)));
    }
    Ok(decode(&bytes))
}

/// Decodes output without losing differences between bytes that are not UTF-8.
fn decode(bytes: &[u8]) -> String {
    str::from_utf8(bytes).map_or_else(|_| bytes.escape_ascii().to_string(), String::from)
}

/// Builds a request. A body that is a JSON object or array is labelled as JSON.
pub(crate) fn http_request(method: &str, path: &str, body: &str) -> Result<hyper::Request<Full<Bytes>>, String> {
    let mut request = hyper::Request::builder().method(method).uri(path);
    if body.trim_start().starts_with(['{', '[']) {
        request = request.header(hyper::header::CONTENT_TYPE, "application/json");
    }
    request.body(Full::from(body.to_owned())).map_err(|e| format!("invalid request: {e}"))
}

/// Sends a request on a connection of its own. An error describes why there is no response.
async fn send(server: &Server, mut request: hyper::Request<Full<Bytes>>) -> Result<StepResult, String> {
    let stream = timeout(CONNECT_TIMEOUT, server.connect()).await.unwrap_or_else(|late| Err(late.into()));
    let stream = stream.map_err(|e| format!("could not connect to {}: {e}", server.address))?;
    let exchange = async {
        request.headers_mut().insert(HOST, server.address.to_string().parse()?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // The connection ends with the request, which reports its errors.
        duress_node_runtime::tasks::spawn(connection);
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, MAX_OUTPUT_BYTES as usize).collect().await?.to_bytes();
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>((head.status, body))
    };
    let (code, body) = exchange.await.map_err(|e| format!("got no response: {e}"))?;
    let status = if code.is_success() { StepStatus::Succeeded } else { StepStatus::Failed };
    Ok(finished(status, &format!("returned {code}"), decode(&body), ""))
}

/// Compiles the `match` option of a step. `^` and `$` match at line breaks.
pub(crate) fn output_pattern(text: &str) -> Result<Regex, String> {
    RegexBuilder::new(text).multi_line(true).crlf(true).build().map_err(|e| format!("invalid regular expression: {e}"))
}

/// The configuration of the process that executes one step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StepRunner {
    pub(crate) call: Call,
    /// A regular expression that the output must match.
    pub(crate) pattern: Option<String>,
    /// Whether the value is compared between nodes, and therefore covers every match.
    pub(crate) compares: bool,
    pub(crate) environment: Environment,
    pub(crate) timeout: Duration,
}

impl StepRunner {
    /// The program and its arguments, if the step is a test command.
    #[doc(hidden)]
    pub fn test_command(&self) -> Option<&[String]> {
        match &self.call {
            Call::Test(words) => Some(words),
            _ => None,
        }
    }

    /// Executes the step and sends its [`StepResult`] to the controller.
    ///
    /// # Errors
    /// If the control channel is unusable.
    pub fn run(self, control: UnixStream, prepare: PrepareCommand<'_>) -> io::Result<()> {
        let pattern = self.pattern.as_deref().map(output_pattern).transpose().map_err(io::Error::other)?;
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let result = self.call.execute_prepared(&self.environment, self.timeout, prepare).await;
            let text = serde_json::to_string(&extract_value(result, pattern.as_ref(), self.compares))?;
            control.set_nonblocking(true)?;
            let (_reader, mut writer) = tokio::net::UnixStream::from_std(control)?.into_split();
            duress_node_runtime::control::write(&mut writer, &text).await.map_err(io::Error::other)
        })
    }
}

/// Reduces the output to the pattern's first group, or to its whole match if it has no group. With `every_match`, each
/// match contributes a line. The end of a long value is replaced with a hash, so that values can still be compared.
fn extract_value(mut result: StepResult, pattern: Option<&Regex>, every_match: bool) -> StepResult {
    let output = std::mem::take(&mut result.value);
    let mut value = output.trim().to_owned();
    if let Some(pattern) = pattern.filter(|_| result.is_success()) {
        let matches = pattern.captures_iter(&output).take(if every_match { usize::MAX } else { 1 });
        let found: Vec<&str> = matches.filter_map(|groups| Some(groups.get(1).or(groups.get(0))?.as_str())).collect();
        if found.is_empty() {
            return StepResult::new(StepStatus::Unmatched, format!("no match for `{pattern}`: {}", result.description));
        }
        value = found.join("\n").trim_end_matches('\n').to_owned();
    }
    result.value = shorten(&value, MAX_QUOTED_CHARS).into_owned();
    if result.value != value {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        result.value += &format!(" (hash {:016x})", hasher.finish());
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn shell(script: &str, pattern: Option<&str>) -> StepResult {
        let call = Call::Command(["sh", "-c", script].map(String::from).into());
        let result = call.execute(&Vec::new(), Duration::from_secs(30)).await;
        extract_value(result, pattern.map(|text| output_pattern(text).unwrap()).as_ref(), false)
    }

    #[tokio::test]
    async fn commands_are_classified_and_their_values_extracted() {
        for (script, pattern, status, value) in [
            ("echo a; echo warning >&2", None, StepStatus::Succeeded, "a"),
            (r"printf '1 n1\r\n2 n2\r\n'", Some(r"^(\d) n2$"), StepStatus::Succeeded, "2"),
            ("echo ERR", Some("OK"), StepStatus::Unmatched, ""),
            ("exit 3", Some("OK"), StepStatus::Failed, ""),
            ("no-such-program", None, StepStatus::NotStarted, ""),
            ("exec yes", None, StepStatus::NoReply, ""),
        ] {
            let result = shell(script, pattern).await;
            assert_eq!((result.status, result.value.as_str()), (status, value), "{result:?}");
        }
    }

    #[test]
    fn a_compared_value_covers_every_match() {
        let pattern = output_pattern(r"sum=(\d+)").unwrap();
        let output = StepResult { value: "a sum=7\nb sum=8".into(), ..StepResult::new(StepStatus::Succeeded, "") };
        let values = [false, true].map(|compares| extract_value(output.clone(), Some(&pattern), compares).value);
        assert_eq!(values, ["7", "7\n8"]);
    }

    #[tokio::test]
    async fn long_and_binary_outputs_stay_distinct() {
        for (a, b) in [("seq 1000", "seq 1001"), (r"printf '\376'", r"printf '\377'")] {
            assert_ne!(shell(a, None).await.value, shell(b, None).await.value);
        }
    }
}
