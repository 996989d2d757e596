//! Explains a failed self-test: its operations, their requests and replies, and the likeliest fix.

use std::fmt::Write;
use std::io::Read;

use duress_core::history::{Completion, Outcome};

use crate::clients::Clients;
use crate::cluster::private_tmp;

/// The most bytes of a client's log that are searched for requests. It has only the first ones of each operation.
const MAX_LOG_BYTES: u64 = 1 << 20;
/// The most lines of requests and replies that are shown for one operation. A transaction has two for each step.
const MAX_LINES: usize = 24;

/// The codes of the errors with which a built-in client gives up on a reply.
const UNREADABLE: &[&str] = &["unexpected-reply", "no-row", "no-value", "not-json", "not-base64"];

/// The codes of the errors that waiting does not cure, and their remedies.
const PERMANENT: &[(&[&str], &str)] = &[
    (&["status-404"], "Check the path in `request`."),
    (&["status-405", "status-501"], "Check the method in `request`."),
    (&["status-301", "status-302"], "Write the final path in `request`; a trailing slash may be missing."),
    (
        &["status-400", "status-415", "status-422"],
        "Check `body` and `headers` against the fields that the service expects.",
    ),
    (&["status-401", "status-403"], "Send credentials in `headers`, or request a token under `before`."),
    (&["no-value"], "Set `value` to a JSON pointer to the result, such as `/jobs/*/id`, or to `body`."),
    (&["not-json"], "Set `value: body`, or ask for JSON with an `Accept` header."),
    (&["not-base64"], "Remove `as: base64`."),
    (
        &["unexpected-reply"],
        "Select only the numbers that the workload sends, as in `value: /jobs/*/id` or with one column.",
    ),
    (&["invalid-request"], "Correct the operation's template."),
    (&["ERR", "WRONGTYPE"], "Correct the Redis command."),
    (&["42601", "42703", "42804", "42883", "1054", "1064"], "Correct the SQL statement."),
    (&["42P01", "1146"], "Correct the table's name, or create the table in `target.setup`."),
];

const GENERAL_ADVICE: &str = "Check that the update sends `{value}`, that the read selects everything that it stores, and \
    that the workers run; their logs are in `nodes/*/log`. If the effect only takes longer, raise `target.settle`.";

/// The part of an operation's error before the colon.
fn code(completion: &Completion) -> Option<&str> {
    completion.error.as_ref()?.split(':').next()
}

/// Whether a built-in client could not interpret the reply.
pub(super) fn is_unreadable(completion: &Completion) -> bool {
    code(completion).is_some_and(|code| UNREADABLE.contains(&code))
}

/// Whether the operation's error shows a mistake in its request.
pub(super) fn is_permanent(completion: &Completion) -> bool {
    code(completion).is_some_and(|code| PERMANENT.iter().any(|(codes, _)| codes.contains(&code)))
}

/// The likeliest fix for a wrong result in a test with this operation, if that has advice of its own.
fn advice_on_result(name: &str) -> Option<&'static str> {
    Some(match name {
        "acquire" => "Check that `acquire` fails for a held lock, and that it sends `{lease-ms}` as milliseconds.",
        "grant" => "Check that all operations use `{key}`, and the unit of the time to live.",
        "watch" => "Check that `watch` subscribes to `{key}`, and selects and decodes the value of each event.",
        "echo" | "propose" => "Check that the request has `{value}`, and that the result is selected from the reply.",
        _ => return None,
    })
}

/// The likeliest fix for an error.
fn advice_on_error(code: &str) -> &'static str {
    match PERMANENT.iter().find(|(codes, _)| codes.contains(&code)) {
        Some((_, advice)) => advice,
        None if code == "unreachable" => "Check the port, and `login`.",
        None if code == "timeout" => "Read `nodes/*/log`, or raise `target.client.timeout`.",
        None => "Read the server's error in `nodes/*/log`.",
    }
}

/// The reason, each operation with its result, the requests and replies that a built-in client has logged, and advice.
pub(super) fn describe(clients: &Clients, why: &str, transcript: &[Completion]) -> String {
    let mut logs = Vec::new();
    for client in 0..clients.cluster.client_hosts.names.len() {
        let log = std::fs::File::open(clients.cluster.client_hosts.log(client));
        // Without the log, the message only lacks the requests.
        _ = log.and_then(|log| log.take(MAX_LOG_BYTES).read_to_end(&mut logs));
    }
    let logs = String::from_utf8_lossy(&logs);
    let mut text = why.to_owned();
    for (index, Completion { op, outcome, result, error, .. }) in transcript.iter().enumerate() {
        let reply = match (outcome, error) {
            (Outcome::Ok, _) if !op.is_write_only() => format!("ok {result}"),
            (Outcome::Ok, _) => "ok".to_owned(),
            (Outcome::Fail, error) => format!("fail {}", printable(error.as_deref().unwrap_or_default())),
            (Outcome::Info, error) => format!("info {}", printable(error.as_deref().unwrap_or_default())),
        };
        let _ = write!(text, "\n  {:<32} -> {}", op.to_string(), reply.trim_end());
        // The log does not tell equal operations apart, so its last entry goes with the last of them.
        if transcript[index + 1..].iter().all(|later| later.op != *op) {
            let entry = logs.rsplit_once(&format!("{op}\n  request: ")).map(|(_, rest)| format!("  request: {rest}"));
            let lines = entry.iter().flat_map(|entry| entry.lines()).take_while(|line| line.starts_with("  "));
            lines.take(MAX_LINES).for_each(|line| _ = write!(text, "\n  {}", printable(line)));
        }
    }
    let advice = transcript.last().and_then(code).map(advice_on_error);
    let advice = advice.or(transcript.iter().find_map(|one| advice_on_result(one.op.name()))).unwrap_or(GENERAL_ADVICE);
    format!("{text}\n{advice}{}", private_tmp::hidden_socket_note(&clients.cluster))
}

fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
