//! The `download` workload asks peers for the pieces of a file that they have so far. Piece i has the content i.

use std::collections::BTreeSet;

use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::{Time, Value};
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, op, rate};
use crate::findings::{Entry, Findings, Unreadable, succeeded};

const RECIPROCITY: &str = "reciprocity";
/// The share of the other peers' progress that free riders may reach.
const MAX_FREE_RIDER_SHARE: f64 = 0.7;
/// The number of polls of each kind of peer that a comparison needs.
const MIN_POLLS: usize = 10;

pub(crate) static WORKLOAD: Definition = Definition {
    name: "download",
    description: "polls the pieces of a download; all peers must finish, with intact pieces",
    options: &[
        Opt::concurrency(),
        rate(10.0),
        Opt::ops(),
        Opt::flag(RECIPROCITY, false, "Whether peers that never upload must download more slowly than the others."),
    ],
    functions: &["download", RECIPROCITY],
    next: |_, _| op("download", Value::Nil),
    finale: |progress| {
        let roles = if progress.options.flag(RECIPROCITY) { progress.on_each_node(RECIPROCITY) } else { Vec::new() };
        [progress.on_each_node("download"), roles].concat()
    },
    property: "download",
    check,
    limit: Some((RECIPROCITY, check_reciprocity)),
    model: |_| None,
};

/// Compares the mean progress of free riders and of uploading peers, until the last of the latter has finished.
///
/// All peers start at the same pace, and a fault slows its victims, so only a whole download without faults counts.
fn check_reciprocity(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    findings.cover_nodes(run, RECIPROCITY);
    let roles = succeeded(run, RECIPROCITY);
    let free_riders: BTreeSet<&str> =
        roles.iter().filter(|role| *role.result() == Value::Bool(false)).map(|role| role.node()).collect();
    let uploads = |read: &Entry<'_>| !free_riders.contains(&read.node());
    let progress = |read: &Entry<'_>| {
        let pieces = read.result().as_sequence().unwrap_or_default();
        pieces.iter().filter(|piece| !piece.is_nil()).count() as f64 / pieces.len().max(1) as f64
    };
    let mut polls = succeeded(run, "download");
    polls.retain(|read| !read.is_final);
    let peers_at = |share: f64| {
        let reads = polls.iter().filter(|read| uploads(read) && progress(read) >= share);
        reads.map(|read| read.node()).collect::<BTreeSet<_>>().len()
    };
    findings.cover("uploading peers finished within the duration", peers_at(1.0), peers_at(0.0));
    let last = polls.iter().rposition(|read| uploads(read) && progress(read) < 1.0);
    polls.truncate(last.map_or(0, |last| last + 1));
    let is_undisturbed = |read: &&Entry<'_>| run.faults_during(Time(0), read.operation.invoked.time()).next().is_none();
    findings.cover("polls came before the first fault", polls.iter().filter(is_undisturbed).count(), polls.len());
    let (uploading, riding): (Vec<_>, Vec<_>) = polls.into_iter().partition(uploads);
    let samples = riding.len().min(uploading.len());
    findings.cover("polls of free riders and of uploading peers", samples.min(MIN_POLLS), MIN_POLLS);
    let has_progress = uploading.iter().any(|read| progress(read) > 0.0);
    findings.cover("polls saw an uploading peer make progress", has_progress.into(), has_progress.into());
    let mean = |polls: &[Entry<'_>]| polls.iter().map(progress).sum::<f64>() / polls.len() as f64;
    let share = mean(&riding) / mean(&uploading);
    let comparison = format!("riders had {:.0} % of the others' progress.", share * 100.0);
    if findings.gap().is_none() {
        findings.metrics.push(("free-rider-share", share));
        if share > MAX_FREE_RIDER_SHARE {
            findings.violation(
                AnomalyKind::named("free_riding"),
                format!("Free riding pays: free {comparison}"),
                &riding[riding.len() - 1..],
            );
        }
    }
    findings.conclude(format!("Free {comparison}"))
}

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    for read in succeeded(run, "download") {
        let node = read.node();
        let pieces = read.require(read.result().as_sequence())?;
        let missing = pieces.iter().filter(|piece| piece.is_nil()).count();
        if let Some((number, _)) =
            (0..).zip(pieces).find(|(number, piece)| !piece.is_nil() && piece.as_int() != Some(*number))
        {
            findings.violation(AnomalyKind::named("corrupt"), format!("Piece {number} is corrupt on {node}."), &[read]);
        } else if missing > 0 && read.is_final {
            findings.violation(
                AnomalyKind::named("unfinished"),
                format!("{node} never finished: it lacks {missing} of {} pieces.", pieces.len()),
                &[read],
            );
        }
    }
    findings.cover_nodes(run, "download");
    findings.conclude("Every peer has the whole file.".into())
}
