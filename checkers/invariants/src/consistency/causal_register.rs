//! Jepsen's causal register: sites access a register in turn, and each must see all earlier operations.
//!
//! Follows `jepsen.tests.causal`. The successful operations of each key are checked in completion order. The register
//! starts at 0 (or at `--initial n`), which `read-init` must return until the first write. Each write increments the
//! value, and each read returns the last write. A read of nil is a lost write unless the history's convention discards
//! it. `:link` is ignored. Linear time.

use duress_checker_api::{Run, Settings};
use duress_core::history::{Function, NilRead, Outcome, Value};

use crate::describe::{of_key, told};
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};
use crate::operations::{by_key, end};

pub(crate) const CAUSAL_REGISTER: Judgement = Judgement {
    name: "causal-register",
    about: "Jepsen's causal register, 0 at first: read-init, then write 1, read, write 2, read, each after the last",
    judge,
};

fn judge(history: &Run<'_>, settings: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let mut reads = 0;
    for (key, mut operations) in by_key(history) {
        operations.sort_by_key(|at| end(&history.operations[*at]));
        let first = settings.initial.of(key).map_or(Some(0), Value::as_int);
        let first =
            first.ok_or_else(|| Unfit { place: "the initial state".into(), why: "it is no whole number".into() })?;
        let (mut held, mut last) = (first, None);
        for at in operations {
            let operation = &history.operations[at];
            let reads_it = match &operation.op.f {
                Function::Write => false,
                function if function.name() == "read-init" || *function == Function::Read => true,
                _ => return Err(Unfit::function(operation, "read-init, read and write")),
            };
            if operation.outcome != Outcome::Ok {
                continue;
            }
            let value = if reads_it { operation.result.as_ref().unwrap_or(&Value::Nil) } else { &operation.op.value };
            let core = || last.into_iter().chain([at]).collect();
            match (reads_it, value.as_int()) {
                // Before the first write, the register may not exist yet.
                (true, _) if value.is_nil() && (last.is_none() || history.conventions.nil_read == NilRead::Unknown) => {
                }
                (true, _) if value.is_nil() => {
                    let sentence =
                        format!("A read{} gave nil where {held} was held: {}.", of_key(key), told(operation));
                    findings.wrong(sentence, core());
                }
                (true, Some(read)) => {
                    reads += 1;
                    if read != held {
                        let sentence =
                            format!("A read{} gave {read} where {held} was held: {}.", of_key(key), told(operation));
                        findings.wrong(sentence, core());
                    }
                }
                (false, Some(written)) if Some(written) == held.checked_add(1) => (held, last) = (written, Some(at)),
                (false, Some(written)) => {
                    let sentence = format!(
                        "{written} was written{} where {} was due: {}.",
                        of_key(key),
                        i128::from(held) + 1,
                        told(operation)
                    );
                    findings.wrong(sentence, core());
                }
                (_, None) => return Err(Unfit::new(operation, format!("{value} is no whole number"))),
            }
        }
    }
    if reads == 0 {
        findings.doubts.push("Nothing was read.".into());
    }
    findings.figure("reads", reads);
    findings.fine = format!(
        "{} what was written before.",
        if reads == 1 { "1 read saw".into() } else { format!("{reads} reads saw") }
    );
    Ok(findings)
}
