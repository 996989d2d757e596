//! Checks that a server echoes each request.
//!
//! Follows Maelstrom's `echo`: the reply to `echo x` is `x`, bare or in an `:echo` field. Linear time.

use duress_checker_api::{Run, Settings, text};
use duress_core::history::{Outcome, Value};

use crate::describe::told;
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};

pub(crate) const ECHO: Judgement =
    Judgement { name: "echo", about: "Maelstrom's echo: what was sent comes back: echo x -> x", judge };

fn judge(history: &Run<'_>, _: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let mut answered = 0;
    for (at, operation) in history.operations.iter().enumerate() {
        if operation.op.f.name() != "echo" {
            return Err(Unfit::function(operation, "echo"));
        }
        let (Outcome::Ok, Some(result)) = (operation.outcome, &operation.result) else { continue };
        answered += 1;
        // Both the request and the reply may be wrapped in a message body.
        let body = |value: &'_ Value| value.get("echo").unwrap_or(value).clone();
        let back = body(result);
        if back != body(&operation.op.value) {
            let what = if back.is_nil() { "Nothing" } else { "Something else" };
            findings.wrong(format!("{what} came back: {}.", told(operation)), vec![at]);
        }
    }
    if answered == 0 {
        findings.doubts.push("Nothing ever came back.".into());
    }
    findings.figure("answered", answered);
    findings.coverage.push(("echoes compared", answered, history.operations.len()));
    findings.fine = format!("{} came back as sent.", text::count(answered, "message"));
    Ok(findings)
}
