//! Finds acknowledged writes that the final reads prove lost.
//!
//! A final register read proves a write of another value lost if every possible source of the value read completed
//! before that write was invoked: no order can then put the value after the write. All final reads of the register must
//! prove the loss.
//!
//! An acknowledged set element is lost if no final read contains it.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::groups::Groups;
use duress_checker_api::{AnomalyKind, RegisterOp, RunView, text};
use duress_core::history::{Function, OperationRef, Outcome, Phase, Value};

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
    let finals = final_operations(run);
    let mut lost = lost_registers(run, &finals, &mut compared);
    lost.extend(lost_elements(run, &finals, &mut compared));
    lost.sort_by_key(|lost| (run.operation(lost.write).completed_at(), lost.write));
    findings.count("lost_acknowledged_writes", lost.len());
    let (Some(first), Some(last)) = (lost.first(), lost.last()) else { return compared };
    let all = run.operations().filter(|operation| acknowledged(*operation)).count();
    let from = run.operation(first.write).completed_at().unwrap_or_default();
    let to = run.operation(last.write).completed_at().unwrap_or_default();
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
        AnomalyKind::Lost,
        lost.iter().take(MAX_LISTED).flat_map(|lost| [lost.write, lost.read]).collect(),
        format!("{writes} of {all} {are} missing from the final reads (acknowledged {}).", period(from, to)),
        lines,
    );
    compared
}

fn describe_loss(run: &RunView<'_>, lost: &LostWrite) -> String {
    let write = run.operation(lost.write);
    let read = run.operation(lost.read);
    let by = write.node.map_or(String::new(), |node| format!(" by {node}"));
    let at = write.completed_at().unwrap_or_default();
    let instead = match read.result {
        Some(value) if *write.op.f != Function::Add => format!("ended with the older value {value}"),
        _ => "is missing from all final reads".into(),
    };
    let subject = write.op.key_text().map_or("the element".into(), ToString::to_string);
    format!("lost: {} by {}, acknowledged{by} at {at}; {subject} {instead}.", write.op, text::invoker(&write.cloned()))
}

/// The successful operations that were invoked once the final phase had begun.
fn final_operations(run: &RunView<'_>) -> Vec<usize> {
    let Some((.., start)) = run.phases.iter().find(|(phase, ..)| *phase >= Phase::Final) else { return Vec::new() };
    let is_final =
        |at: &usize| run.operation(*at).outcome == Outcome::Ok && run.phase_at(run.span(*at).invoked) >= Phase::Final;
    (run.invoked_before(*start)..run.operation_count()).filter(is_final).collect()
}

/// The operations that write a value to a register, or may have.
#[derive(Clone, Copy)]
enum Sources {
    None,
    /// The position by which all completed.
    Completed(usize),
    Indeterminate,
}

/// A register with successful final reads.
struct Register<'r> {
    /// The values of the final reads.
    shown: BTreeMap<&'r Value, Sources>,
    /// The first final read began at this position.
    reads_began: usize,
    /// The last final read.
    read: usize,
    /// The number of writes that were acknowledged before the final reads, and the position of the last invocation.
    compared: usize,
    last_compared: Option<usize>,
}

impl Register<'_> {
    /// The position by which all possible sources of the final values completed, or `Some(None)` for the initial value.
    /// Every compared write that was invoked later is lost. `None` if the final reads prove nothing.
    fn sources_completed(&self) -> Option<Option<usize>> {
        self.shown.iter().try_fold(None, |latest, (value, sources)| match sources {
            Sources::Completed(end) => Some(latest.max(Some(*end))),
            // Other checkers report values that were never written.
            Sources::None => value.is_nil().then_some(latest),
            Sources::Indeterminate => None,
        })
    }
}

/// The key and the value that an operation writes to a register, unless it failed.
#[inline(always)]
fn sets(operation: OperationRef<'_>) -> Option<(&Value, &Value)> {
    let value = RegisterOp::from_op(operation.op)?.written_value()?;
    Some((operation.op.key?, value)).filter(|_| operation.outcome != Outcome::Fail)
}

fn lost_registers<'r>(run: &RunView<'r>, finals: &[usize], compared: &mut usize) -> Vec<LostWrite> {
    let mut registers: Groups<'r, Value, Option<Register<'r>>> = Groups::default();
    let reads = finals.iter().map(|at| (*at, run.operation(*at))).filter(|(_, operation)| operation.op.f.is_read());
    let reads: Vec<_> = reads.filter_map(|(at, operation)| Some((at, operation.op.key?, operation.result?))).collect();
    if reads.is_empty() {
        return Vec::new();
    }
    for (read, key, value) in reads {
        let shown = BTreeMap::new();
        let reads_began = run.span(read).invoked;
        let new = Register { shown, reads_began, read, compared: 0, last_compared: None };
        let register = registers.entry(Some(key)).get_or_insert(new);
        register.shown.insert(value, Sources::None);
        register.read = read;
    }
    let acknowledged_at = |at: usize| run.span(at).completed.filter(|_| run.operation(at).outcome == Outcome::Ok);
    for at in 0..run.operation_count() {
        let operation = run.operation(at);
        let Some((key, value)) = sets(operation) else { continue };
        let (Some(register), end) = (registers.entry(Some(key)), acknowledged_at(at)) else { continue };
        if let Some(sources) = register.shown.get_mut(value) {
            *sources = match (*sources, end) {
                (Sources::None, Some(end)) => Sources::Completed(end),
                (Sources::Completed(known), Some(end)) => Sources::Completed(known.max(end)),
                (Sources::Indeterminate, _) | (_, None) => Sources::Indeterminate,
            };
        }
        if end.is_some_and(|end| end < register.reads_began) {
            register.compared += 1;
            register.last_compared = Some(run.span(at).invoked);
        }
    }
    let mut lossy = BTreeMap::new();
    for (key, register) in registers.into_entries().into_iter().filter_map(|(key, register)| key.zip(register)) {
        let Some(sources_completed) = register.sources_completed() else { continue };
        *compared += register.compared;
        if register.last_compared > sources_completed {
            lossy.insert(key, (sources_completed, register));
        }
    }
    let lost = |write: usize| {
        let (sources_completed, register) = lossy.get(sets(run.operation(write))?.0)?;
        let is_lost =
            acknowledged_at(write)? < register.reads_began && Some(run.span(write).invoked) > *sources_completed;
        is_lost.then_some(LostWrite { write, read: register.read })
    };
    if lossy.is_empty() { Vec::new() } else { (0..run.operation_count()).filter_map(lost).collect() }
}

/// The elements returned by a read of a whole set.
fn elements(operation: OperationRef<'_>) -> Option<&[Value]> {
    match (operation.op.f, operation.op.key, operation.result) {
        (Function::Read, None, Some(elements)) => elements.as_elements(),
        _ => None,
    }
}

fn lost_elements(run: &RunView<'_>, finals: &[usize], compared: &mut usize) -> Vec<LostWrite> {
    let finals: Vec<usize> = finals.iter().copied().filter(|at| elements(run.operation(*at)).is_some()).collect();
    let (Some(&last), Some(earliest)) = (finals.last(), finals.iter().map(|at| run.span(*at).invoked).min()) else {
        return Vec::new();
    };
    let present: BTreeSet<&Value> = finals.iter().filter_map(|at| elements(run.operation(*at))).flatten().collect();
    let added = |at: &usize| {
        let operation = run.operation(*at);
        let span = run.span(*at);
        let before = span.completed.is_some_and(|completed| completed < earliest);
        *operation.op.f == Function::Add && operation.op.key.is_none() && acknowledged(operation) && before
    };
    let adds = (0..run.operation_count()).filter(added).inspect(|_| *compared += 1);
    adds.filter(|at| !present.contains(run.operation(*at).op.value))
        .map(|write| LostWrite { write, read: last })
        .collect()
}
