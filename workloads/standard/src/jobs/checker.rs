//! Checks how often jobs ran, and in which order.
//!
//! | a job is | if |
//! |---|---|
//! | lost | it was acknowledged, and no final read shows it |
//! | stuck | the same, and it is still pending |
//! | repeated | some read shows it twice |
//! | out of order | it was acknowledged before another job of its key was submitted, which ran first |
//! | unexpected | a read shows it, but it was never submitted, or every submission failed |

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{
    AnomalyKind, Checker, Class, Reads, Report, Run, Settings, check_workload, operation, recovery, text,
};
use duress_core::history::{Outcome, Time, Value};
use duress_invariants::sets::pages;

use super::executions::{Job, Queue, collect};
use super::{IDEMPOTENCY, NAME};

/// The number of jobs whose timelines a report shows, for each kind of anomaly.
const MAX_LISTED: usize = 3;

pub(super) struct JobsChecker {
    /// Whether the jobs are requests that clients repeat.
    pub(super) is_idempotency: bool,
    pub(super) may_lose: bool,
    pub(super) may_repeat: bool,
    pub(super) is_ordered: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Anomaly {
    Unexpected,
    Lost,
    Stuck,
    Repeated,
    OutOfOrder,
}

impl Anomaly {
    const ALL: [Anomaly; 5] =
        [Anomaly::Unexpected, Anomaly::Lost, Anomaly::Stuck, Anomaly::Repeated, Anomaly::OutOfOrder];

    fn label(self) -> &'static str {
        match self {
            Anomaly::Unexpected => "unexpected",
            Anomaly::Lost => "lost",
            Anomaly::Stuck => "stuck",
            Anomaly::Repeated => "repeated",
            Anomaly::OutOfOrder => "out of order",
        }
    }

    fn kind(self) -> AnomalyKind {
        match self {
            Anomaly::Unexpected => AnomalyKind::Unexpected,
            Anomaly::Lost => AnomalyKind::Lost,
            Anomaly::Stuck => AnomalyKind::Named("stuck".into()),
            Anomaly::Repeated => AnomalyKind::Duplicated,
            Anomaly::OutOfOrder => AnomalyKind::Named("out_of_order".into()),
        }
    }
}

/// A job with an anomaly.
struct Finding<'a> {
    id: &'a Value,
    job: &'a Job,
    /// The read that shows the anomaly.
    read: usize,
    /// The later job that ran first.
    overtaken_by: Option<&'a Value>,
}

#[derive(Default)]
struct Findings<'a> {
    anomalies: BTreeMap<Anomaly, Vec<Finding<'a>>>,
    /// The first reason why the absence of violations proves nothing.
    doubt: Option<(Class, String)>,
}

impl JobsChecker {
    fn noun(&self) -> &'static str {
        if self.is_idempotency { "request" } else { "job" }
    }

    fn allows(&self, anomaly: Anomaly) -> bool {
        match anomaly {
            Anomaly::Lost | Anomaly::Stuck => self.may_lose,
            Anomaly::Repeated => self.may_repeat,
            Anomaly::Unexpected | Anomaly::OutOfOrder => false,
        }
    }

    fn search<'a>(&self, run: &Run<'_>, queue: &'a Queue<'a>, findings: &mut Findings<'a>) {
        let mut add = |anomaly, id, job, read, overtaken_by| {
            findings.anomalies.entry(anomaly).or_default().push(Finding { id, job, read, overtaken_by });
        };
        for (id, job) in &queue.jobs {
            match job.sightings[..] {
                [first, ..] if job.is_unexpected => add(Anomaly::Unexpected, *id, job, first, None),
                [_, second, ..] => add(Anomaly::Repeated, *id, job, second, None),
                _ => {}
            }
        }
        let Some((read, elements)) = queue.final_reads.values().max().filter(|_| run.complete && queue.is_read_back())
        else {
            let class = if run.complete { Class::Unavailable } else { Class::Inconclusive };
            findings.doubt.get_or_insert((class, "the final reads failed or did not finish.".into()));
            return;
        };
        // The latest submission among the jobs that have run so far.
        let mut latest = None::<(usize, &Value)>;
        let mut seen = BTreeSet::new();
        for id in elements.iter().filter(|id| self.is_ordered && seen.insert(*id)) {
            let job = &queue.jobs[id];
            if let Some((_, later)) =
                latest.filter(|(at, _)| job.acknowledged.is_some_and(|own| run.precedes(own, *at)))
            {
                add(Anomaly::OutOfOrder, id, job, *read, Some(later));
            }
            latest = latest.max(job.submissions.first().map(|at| (*at, id)));
        }
        let present: BTreeSet<&Value> = queue.final_reads.values().flat_map(|(_, elements)| *elements).collect();
        let acknowledged = queue.jobs.iter().filter_map(|(id, job)| Some((*id, job, job.acknowledged?)));
        let times = acknowledged.clone().map(|(id, _, at)| (end(run, at), present.contains(id))).collect();
        let missing: Vec<_> = acknowledged.filter(|(id, ..)| !present.contains(id)).collect();
        // A further page may list a missing job, or a second execution.
        let needs_all_pages = !missing.is_empty() || !self.may_repeat;
        let doubt = match needs_all_pages.then(|| pages::doubt(run, elements.len(), times)).flatten() {
            None => {
                for (id, job, _) in missing {
                    add(if queue.pending.contains(id) { Anomaly::Stuck } else { Anomaly::Lost }, id, job, *read, None);
                }
                let again = queue.pending.iter().find(|id| !self.may_repeat && present.contains(*id));
                again.map(|id| format!("job {id} has run and is still pending. Raise `limits.recovery`."))
            }
            doubt => doubt,
        };
        findings.doubt = findings.doubt.take().or(doubt.map(|doubt| (Class::Inconclusive, doubt)));
    }

    /// Lists a job's submissions and executions chronologically.
    fn timeline(&self, run: &Run<'_>, anomaly: Anomaly, finding: &Finding<'_>) -> String {
        let Finding { id, job, read, overtaken_by } = *finding;
        let submission = |at: &usize| {
            let operation = &run.operations[*at];
            let outcome = match operation.outcome {
                Outcome::Ok => "acknowledged",
                Outcome::Fail => "refused",
                Outcome::Info => "outcome unknown",
            };
            (operation.invoked_at(), format!("submitted at {} ({outcome})", operation.invoked_at()))
        };
        let sighting = |(index, at): (usize, &usize)| {
            (end(run, *at), format!("{} by {}", if index == 0 { "ran" } else { "ran again" }, end(run, *at)))
        };
        let mut events: Vec<_> = job.submissions.iter().take(MAX_LISTED).map(submission).collect();
        events.extend(job.sightings.iter().take(MAX_LISTED).enumerate().map(sighting));
        let at = end(run, read);
        events.extend(match (anomaly, overtaken_by) {
            (Anomaly::Lost, _) => Some((at, format!("missing at {at}"))),
            (Anomaly::Stuck, _) => Some((at, format!("still pending at {at}"))),
            (_, Some(later)) => Some((at, format!("listed after the later job {later}"))),
            _ => None,
        });
        events.sort_by_key(|(time, _)| *time);
        let from = events.first().map_or(at, |(time, _)| *time);
        // The first fault after the submission is the likeliest cause.
        let fault = run.faults_during(from, at).filter_map(|fault| fault.start).min();
        let faults =
            fault.and_then(|start| text::faults(run, from, start.max(from))).map(|faults| format!(" {faults}"));
        let events: Vec<String> = events.into_iter().map(|(_, event)| event).collect();
        format!("{}: {} {id}: {}.{}", anomaly.label(), self.noun(), events.join(", "), faults.unwrap_or_default())
    }

    fn report(&self, run: &Run<'_>, queues: &[Queue<'_>]) -> Report {
        let mut findings = Findings::default();
        queues.iter().for_each(|queue| self.search(run, queue, &mut findings));
        let jobs = queues.iter().flat_map(|queue| queue.jobs.values());
        let acknowledged = jobs.clone().filter(|job| job.acknowledged.is_some()).count();
        let is_sent = |at: &&usize| run.operations[**at].outcome != Outcome::Fail;
        let resent = jobs.clone().filter(|job| job.submissions.iter().skip(1).any(|at| is_sent(&at))).count();
        let all = text::count(acknowledged, &format!("acknowledged {}", self.noun()));
        let counted = |allowed: bool| {
            let kinds = findings.anomalies.iter().filter(|(anomaly, _)| self.allows(**anomaly) == allowed);
            kinds.map(|(anomaly, all)| format!("{} {}", all.len(), anomaly.label())).collect::<Vec<_>>()
        };
        let violations = counted(false);
        let allowed = counted(true);
        let name = self.name();
        let inconclusive = |summary| Report::unknown(name, Class::Inconclusive, summary);
        let mut report = match &findings.doubt {
            _ if !violations.is_empty() => Report::invalid(name, format!("Of {all}: {}.", text::list(&violations, 5))),
            Some((class, reason)) => Report::unknown(name, *class, format!("Cannot check {all}: {reason}")),
            None if jobs.clone().all(|job| job.sightings.is_empty()) => {
                inconclusive(format!("No {} ran.", self.noun()))
            }
            None if self.is_idempotency && resent == 0 => {
                inconclusive("No repeated request was accepted. Raise `workload.repeats` or `duration`.".into())
            }
            None => {
                let often = if self.may_lose {
                    "at most"
                } else if self.may_repeat {
                    "at least"
                } else {
                    "exactly"
                };
                Report::valid(name, format!("Each of {all} ran {often} once."))
            }
        };
        for anomaly in Anomaly::ALL {
            let found = findings.anomalies.get(&anomaly).map_or(&[][..], Vec::as_slice);
            if self.allows(anomaly) {
                report.set_metric(format!("allowed_{}", anomaly.label()), found.len() as f64);
                continue;
            }
            report.count(anomaly.kind(), found.len());
            report.explanation.extend(found.iter().take(MAX_LISTED).map(|one| self.timeline(run, anomaly, one)));
            if let Some(first) = found.first().filter(|_| report.core.is_empty()) {
                report.core = first.job.submissions.iter().copied().chain([first.read]).collect();
                report.core.sort_unstable();
            }
        }
        if !allowed.is_empty() {
            report.caveats.push(format!("Of {all}: {}, which the guarantee allows.", text::list(&allowed, 5)));
        }
        report.set_metric("acknowledged", acknowledged as f64);
        if self.is_idempotency {
            report.set_metric("resent", resent as f64);
        }
        report
    }
}

fn end(run: &Run<'_>, operation: usize) -> Time {
    run.operations[operation].completed_at().unwrap_or_default()
}

impl Checker for JobsChecker {
    fn name(&self) -> &'static str {
        if self.is_idempotency { IDEMPOTENCY } else { NAME }
    }

    fn about(&self) -> &'static str {
        "each job runs as often as guaranteed: add x, read -> all executions"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let examination = check_workload(run, |run| match collect(run) {
            Ok(queues) => self.report(run, &queues.into_values().collect::<Vec<_>>()),
            Err(index) => {
                let location = operation::location(&run.operations[index]);
                Report::unsupported(self.name(), &location, "it is not an `add`, or a read of a list")
            }
        });
        recovery::allow_for_backlog(examination, run.events)
    }
}
