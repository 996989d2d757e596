//! Finds acknowledged writes that the final reads prove lost.
//!
//! A final register read proves a write of another value lost if every possible source of the value read completed
//! before that write was invoked: no order can then put the value after the write. All final reads of the register must
//! prove the loss.
//!
//! An acknowledged set element is lost if no final read contains it.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{RegisterOp, RunView, text};
use duress_core::history::{Function, OperationRef, Outcome, Phase, Value};
use foldhash::HashMap;

use super::{SplitBrainFindings, acknowledged};
use crate::describe::period;

/// Maximum number of lost writes listed.
const MAX_LISTED: usize = 8;

/// A lost write and the final read that proves the loss.
struct LostWrite {
    write: usize,
    read: usize,
}

/// Finds the lost writes. Returns how many acknowledged writes were compared with final reads. Counters, queues and
/// transactions are not compared here; their own checkers find losses.
pub(super) fn check(run: &RunView<'_>, findings: &mut SplitBrainFindings) -> usize {
    let mut compared = 0;
    let mut lost = lost_registers(run, &mut compared);
    lost.extend(lost_elements(run, &mut compared));
    lost.sort_by_key(|lost| (run.operation(lost.write).completed_at(), lost.write));
    findings.count("lost_acknowledged_writes", lost.len());
    let (Some(first), Some(last)) = (lost.first(), lost.last()) else { return compared };
    let all = run.operations().filter(|operation| acknowledged(*operation)).count();
    let (from, to) = (
        run.operation(first.write).completed_at().unwrap_or_default(),
        run.operation(last.write).completed_at().unwrap_or_default(),
    );
    // Group by acknowledging node and client host.
    let mut sides: BTreeMap<(String, String), usize> = BTreeMap::new();
    for lost in &lost {
        let operation = run.operation(lost.write);
        let node = operation.node.map_or("an unnamed node".into(), ToString::to_string);
        let host = operation.client.map_or("an unnamed host".into(), |client| client.host.to_string());
        *sides.entry((node, host)).or_default() += 1;
    }
    let mut lines: Vec<String> = sides
        .iter()
        .map(|((node, host), n)| {
            format!("{} acknowledged by {node} to clients on {host}.", text::count(*n, "lost write"))
        })
        .collect();
    lines.extend(lost.iter().take(MAX_LISTED).map(|lost| describe_loss(run, lost)));
    if lost.len() > MAX_LISTED {
        lines.push(format!("{} more.", text::count(lost.len() - MAX_LISTED, "lost write")));
    }
    lines.extend(text::faults(&run.without_operations(), from, to));
    let writes = text::count(lost.len(), "acknowledged write");
    let are = if lost.len() == 1 { "is" } else { "are" };
    findings.violation_with_core(
        lost.iter().take(MAX_LISTED).flat_map(|lost| [lost.write, lost.read]).collect(),
        format!("{writes} of {all} {are} missing from the final reads (acknowledged {}).", period(from, to)),
        lines,
    );
    compared
}

fn describe_loss(run: &RunView<'_>, lost: &LostWrite) -> String {
    let (write, read) = (run.operation(lost.write), run.operation(lost.read));
    let by = write.node.map_or(String::new(), |node| format!(" by {node}"));
    let at = write.completed_at().unwrap_or_default();
    let instead = match read.result {
        Some(value) if *write.op.f != Function::Add => format!("ended with the older value {value}"),
        _ => "is missing from all final reads".into(),
    };
    let subject = write.op.key_text().map_or("the element".into(), ToString::to_string);
    format!("lost: {} by {}, acknowledged{by} at {at}; {subject} {instead}.", write.op, text::invoker(&write.cloned()))
}

fn is_final(run: &RunView<'_>, at: usize) -> bool {
    run.operation(at).outcome == Outcome::Ok && run.phase_at(run.span(at).invoked) >= Phase::Final
}

/// The value that an operation writes if it takes effect.
fn sets(operation: OperationRef<'_>) -> Option<&Value> {
    RegisterOp::from_ref(operation.op)?.written_value()
}

fn lost_registers(run: &RunView<'_>, compared: &mut usize) -> Vec<LostWrite> {
    #[derive(Default)]
    struct Register {
        /// Operations that set it or may have, in the order of their invocations.
        setters: Vec<usize>,
        /// Successful final reads.
        finals: Vec<usize>,
    }
    let mut registers: HashMap<&Value, Register> = HashMap::default();
    for (at, operation) in run.operations().enumerate() {
        let (Some(key), Some(op)) = (operation.op.key, RegisterOp::from_ref(operation.op)) else { continue };
        match op {
            RegisterOp::Write(_) | RegisterOp::Cas { .. } if operation.outcome != Outcome::Fail => {
                registers.entry(key).or_default().setters.push(at);
            }
            RegisterOp::Read if is_final(run, at) && operation.result.is_some() => {
                registers.entry(key).or_default().finals.push(at);
            }
            _ => {}
        }
    }
    let mut lost = Vec::new();
    for register in registers.values() {
        let Some(proof) = proof(run, &register.setters, &register.finals) else { continue };
        for &write in &register.setters {
            let span = run.span(write);
            if !acknowledged(run.operation(write)) || span.completed.is_none_or(|end| end >= proof.reads_began) {
                continue;
            }
            *compared += 1;
            if proof.sources_completed.is_none_or(|completed| completed < span.invoked) {
                lost.push(LostWrite { write, read: proof.read });
            }
        }
    }
    lost
}

/// Two positions of the history. Every acknowledged write between them is lost.
struct LossWindow {
    /// The position by which all possible sources of the final values completed. `None` for the initial value.
    sources_completed: Option<usize>,
    /// The first final read began at this position.
    reads_began: usize,
    /// The last final read.
    read: usize,
}

/// The loss window that all final reads of a register agree on, if any.
fn proof(run: &RunView<'_>, setters: &[usize], finals: &[usize]) -> Option<LossWindow> {
    let read = *finals.last()?;
    // value → completion of its last possible writer, or `None` if indeterminate
    let mut completed: HashMap<&Value, Option<usize>> = HashMap::default();
    for at in setters {
        let Some(value) = sets(run.operation(*at)) else { continue };
        let end = run.span(*at).completed.filter(|_| run.operation(*at).outcome == Outcome::Ok);
        let known = completed.entry(value).or_insert(end);
        *known = known.zip(end).map(|(known, end)| known.max(end));
    }
    let mut sources_completed = None;
    for read in finals {
        let shown = run.operation(*read).result?;
        match completed.get(shown) {
            Some(end) => sources_completed = sources_completed.max(Some((*end)?)),
            None if *shown == Value::Nil => {}
            // Other checkers report values that were never written.
            None => return None,
        }
    }
    let reads_began = finals.iter().map(|read| run.span(*read).invoked).min()?;
    Some(LossWindow { sources_completed, reads_began, read })
}

/// The elements returned by a read of a whole set.
fn elements(operation: OperationRef<'_>) -> Option<&[Value]> {
    match (operation.op.f, operation.op.key, operation.result) {
        (Function::Read, None, Some(elements)) => elements.as_elements(),
        _ => None,
    }
}

fn lost_elements(run: &RunView<'_>, compared: &mut usize) -> Vec<LostWrite> {
    let finals: Vec<usize> =
        (0..run.operation_count()).filter(|at| is_final(run, *at) && elements(run.operation(*at)).is_some()).collect();
    let (Some(&last), Some(earliest)) = (finals.last(), finals.iter().map(|at| run.span(*at).invoked).min()) else {
        return Vec::new();
    };
    let present: BTreeSet<&Value> = finals.iter().filter_map(|at| elements(run.operation(*at))).flatten().collect();
    let added = |at: &usize| {
        let (operation, span) = (run.operation(*at), run.span(*at));
        let before = span.completed.is_some_and(|completed| completed < earliest);
        *operation.op.f == Function::Add && operation.op.key.is_none() && acknowledged(operation) && before
    };
    let adds = (0..run.operation_count()).filter(added).inspect(|_| *compared += 1);
    adds.filter(|at| !present.contains(run.operation(*at).op.value))
        .map(|write| LostWrite { write, read: last })
        .collect()
}
