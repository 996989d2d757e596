//! Checks that generated ids are unique.
//!
//! Follows Jepsen's `checker/unique-ids`: no two successful `generate` operations return the same id. Indeterminate
//! operations are ignored. Jepsen's metric `duplicated-count` counts distinct ids, while `duplicates` counts
//! repetitions. Expected linear time.

use std::collections::HashMap;

use duress_checker_api::{Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};

use crate::describe::told;
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};

pub(crate) const UNIQUE_IDS: Judgement =
    Judgement { name: "unique-ids", about: "no id is given out twice: generate -> id", judge };

fn judge(history: &Run<'_>, _: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let mut given: HashMap<(Option<&Value>, &Value), usize> = HashMap::new();
    let (mut acknowledged, mut duplicates, mut without) = (0, 0, 0);
    let mut twice = std::collections::HashSet::new();
    for (at, operation) in history.operations.iter().enumerate() {
        if operation.op.f != Function::Generate {
            return Err(Unfit::function(operation, "generate"));
        }
        let (Outcome::Ok, Some(id)) = (operation.outcome, &operation.result) else { continue };
        if id.is_nil() {
            without += 1;
            continue;
        }
        acknowledged += 1;
        if let Some(first) = given.get(&(operation.op.key.as_ref(), id)) {
            duplicates += 1;
            twice.insert((operation.op.key.as_ref(), id));
            let (first, again) = (*first, told(operation));
            let sentence = format!("Id {id} was given out twice: {} and {again}.", told(&history.operations[first]));
            findings.wrong(sentence, vec![first, at]);
        } else {
            given.insert((operation.op.key.as_ref(), id), at);
        }
    }
    if acknowledged == 0 {
        findings.doubts.push("No id was ever given out.".into());
    }
    if without > 0 {
        let n = text::count(without, "request");
        findings.doubts.push(format!("{n} succeeded without an id: which was given out is not known."));
    }
    findings.figure("attempted-count", history.operations.len());
    findings.figure("acknowledged-count", acknowledged);
    findings.figure("duplicated-count", twice.len());
    findings.figure("attempted", history.operations.len());
    findings.figure("acknowledged", acknowledged);
    findings.figure("duplicates", duplicates);
    findings.coverage.push(("ids compared", acknowledged, acknowledged + without));
    findings.fine = format!("{}, each once.", text::count(acknowledged, "id"));
    Ok(findings)
}
