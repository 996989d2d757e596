//! The disk faults that are injected as rules: those with `files` or `share`, and write errors.
//!
//! The probe file matches no glob, so a fault with a scope is verified by the calls of the node itself.

use duress_core::history::{Host, Stage};
use duress_core::seed::Seed;
use duress_deploy_api::disks::{DiskEffect, DiskRule, RuleReport};
use duress_fault::{DiskFault, DiskScope, Share};
use duress_scheduler::{FaultFindings, affected_calls};

use super::super::{InjectedFault, Nemesis, blocking};
use crate::RunError;

/// The rule that implements a fault, unless the conditions of the whole disk do.
pub(super) fn rule(number: u64, fault: DiskFault, scope: DiskScope, seed: Seed) -> Option<DiskRule> {
    let effect = match fault {
        DiskFault::WriteError => DiskEffect::WriteError,
        _ if scope == DiskScope::ALL => return None,
        DiskFault::BitFlip => return None,
        DiskFault::Slow(by) => DiskEffect::Delay(by),
        DiskFault::Full => DiskEffect::NoSpace,
        DiskFault::ReadOnly => DiskEffect::ReadOnly,
        DiskFault::ReadError => DiskEffect::ReadError,
        DiskFault::SyncFails => DiskEffect::SyncFails,
        DiskFault::SyncLies => DiskEffect::SyncLies,
    };
    let rule = DiskRule::new(number, effect).with_share(scope.share.fraction(), seed);
    Some(match scope.files {
        Some(glob) => rule.on_files(glob),
        None => rule,
    })
}

impl Nemesis {
    /// Verifies a fault with a scope. Each node must use such files, and some call must meet the fault.
    pub(super) async fn measure_scope(
        &self,
        active: &InjectedFault,
        (fault, scope): (DiskFault, DiskScope),
        stage: Stage,
        findings: &mut FaultFindings,
    ) -> Result<(), RunError> {
        let calls = affected_calls(fault);
        let mut seen = Vec::new();
        let mut unused = Vec::new();
        let mut matched = 0;
        let mut affected = 0;
        for host in &active.resolved.hosts {
            let disk = self.disk(host)?;
            let Some(report) = blocking(move || disk.rule_reports()).await?.remove(&active.number) else {
                findings.problems.push(format!("{host}: the disk has no record of the fault"));
                continue;
            };
            (matched, affected) = (matched + report.matched, affected + report.affected);
            match (stage, scope.files) {
                (Stage::Start, _) => seen.push(format!("{host}: the disk applies the fault{scope}")),
                (_, Some(glob)) if report.matched == 0 && !report.matched_before => {
                    unused.push(describe_mismatch(host, calls, glob, &report));
                }
                _ => seen.push(format!("{host}: {} of {} matching {calls} affected", report.affected, report.matched)),
            }
        }
        findings.confirmed.splice(..0, seen);
        if stage == Stage::Start {
            return Ok(());
        }
        findings.metrics.insert("calls_matched".into(), matched as f64);
        if unused.is_empty() && scope.share < Share::ALL && affected == 0 {
            let share = scope.share;
            unused.push(format!("a share of {share} selected none of {matched} {calls}; raise `share` or `duration`"));
        } else if unused.is_empty() && matched == 0 {
            findings.record_idle_disks(&active.resolved.hosts, fault, scope.files);
        }
        findings.metrics.insert("unused_disks".into(), unused.len() as f64);
        findings.problems.extend(unused);
        Ok(())
    }
}

fn describe_mismatch(host: &Host, calls: &str, glob: &str, report: &RuleReport) -> String {
    let others = match report.other_files.as_slice() {
        [] => "or on any other file".into(),
        files => format!("but on {}", files.join(", ")),
    };
    format!("{host} made no {calls} on a file that matches `{glob}`, {others}")
}
