//! Checks that a server echoes each request.
//!
//! Follows Maelstrom's `echo`: the reply to `echo x` is `x`, bare or in an `:echo` field. Linear time.

use duress_checker_api::{AnomalyKind, Run, Settings, text};
use duress_core::history::{Outcome, Value};

use crate::describe::describe_op;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

pub(crate) const ECHO: InvariantChecker = InvariantChecker {
    name: "echo",
    description: "Maelstrom's echo: each reply equals its request: echo x -> x",
    check,
};

fn check(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut answered = 0;
    for (at, operation) in history.operations.iter().enumerate() {
        if operation.op.f.name() != "echo" {
            return Err(UnsupportedInput::function(operation, "echo"));
        }
        let (Outcome::Ok, Some(result)) = (operation.outcome, &operation.result) else { continue };
        answered += 1;
        // Both the request and the reply may be wrapped in a message body.
        let body = |value: &'_ Value| value.get("echo").unwrap_or(value).clone();
        let reply = body(result);
        if reply != body(&operation.op.value) {
            let problem = if reply.is_nil() { "is empty" } else { "does not match its request" };
            findings.add_violation(
                AnomalyKind::named("wrong_reply"),
                format!("An echo reply {problem}: {}.", describe_op(operation)),
                vec![at],
            );
        }
    }
    if answered == 0 {
        findings.unknown_reasons.push("No echo request succeeded.".into());
    }
    findings.metric("answered", answered);
    findings.coverage.push(("echoes compared", answered, history.operations.len()));
    findings.valid_summary = format!("{} echoed correctly.", text::count(answered, "message"));
    Ok(findings)
}
