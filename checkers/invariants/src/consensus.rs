//! Consensus on one value per key.
//!
//! Each proposal returns the decided value. All decisions must be equal (agreement), and the value must already have
//! been proposed (validity): the safety properties of consensus (Fischer, Lynch and Paterson, 1985). `nil` is a no-op
//! decision and needs no proposal. Termination is left to the statistics. Expected linear time.

use std::collections::HashMap;

use duress_checker_api::{Run, Settings, text};
use duress_core::history::{Outcome, Value};

use crate::describe::{of_key, short, told};
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};
use crate::operations::{by_key, end};

pub(crate) const CONSENSUS: Judgement = Judgement {
    name: "consensus",
    about: "all are told the same value of a thing, and somebody proposed it: propose v -> decided",
    judge,
};

fn judge(history: &Run<'_>, _: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let (mut decided, mut answers) = (0, 0);
    for (key, operations) in by_key(history) {
        // The first proposal of each value.
        let mut proposed: HashMap<&Value, usize> = HashMap::new();
        let mut first: Option<(&Value, usize)> = None;
        for at in operations.iter().copied() {
            let operation = &history.operations[at];
            if operation.op.f.name() != "propose" {
                return Err(Unfit::function(operation, "propose"));
            }
            proposed.entry(&operation.op.value).or_insert(at);
        }
        for at in operations {
            let operation = &history.operations[at];
            if operation.outcome != Outcome::Ok {
                continue;
            }
            answers += 1;
            let value = operation.result.as_ref().unwrap_or(&Value::Nil);
            match proposed.get(value) {
                _ if value.is_nil() => {}
                None => findings.wrong(format!("{} was told what nobody proposed.", told(operation)), vec![at]),
                Some(by) if history.operations[*by].invoked.index > end(operation) => {
                    let by = *by;
                    let sentence = format!(
                        "{} was told what was proposed only later, by {}.",
                        told(operation),
                        told(&history.operations[by])
                    );
                    findings.wrong(sentence, vec![at, by]);
                }
                Some(_) => {}
            }
            match first {
                None => {
                    decided += 1;
                    first = Some((value, at));
                }
                Some((other, _)) if other == value => {}
                Some((other, by)) => {
                    let name = |value: &Value| if value.is_nil() { "nothing".to_string() } else { short(value) };
                    let sentence = format!(
                        "Two decisions{}: {} for {}, and {} for {}.",
                        of_key(key),
                        name(other),
                        told(&history.operations[by]),
                        name(value),
                        told(operation)
                    );
                    findings.wrong(sentence, vec![by, at]);
                }
            }
        }
    }
    if answers == 0 {
        findings.doubts.push("Nothing was ever decided.".into());
    }
    findings.figure("decided", decided);
    findings.figure("answers", answers);
    findings.fine = format!("{} told the same of {}.", text::count(answers, "question"), text::count(decided, "thing"));
    Ok(findings)
}
