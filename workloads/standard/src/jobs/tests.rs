//! Compares the checker with a naive reading of its definitions, on generated histories.

use duress_checker_api::{AnomalyKind, Budget, Run, Verdict};
use duress_core::history::{Event, EventKind, Fact, Invocation, Phase, Process, Time, reply_fields};

use super::*;

/// A history in which job `n` has the outcome `outcomes[n]`, and the final phase sees these two lists.
fn history(outcomes: &[Outcome], pending: &[u64], ran: &[u64]) -> Vec<Event> {
    let mut kinds = vec![EventKind::Phase { phase: Phase::Main }];
    let mut processes = (0..).map(Process);
    let mut perform = |op: Op, outcome, result| {
        let process = processes.next().unwrap();
        let completion = Completion { process, outcome, op: op.clone(), result, error: None, node: None, term: None };
        [EventKind::Invoke(Invocation { process, client: None, op }), EventKind::Complete(completion)]
    };
    for (job, outcome) in (0u64..).zip(outcomes) {
        kinds.extend(perform(Op::new(Function::Add, job), *outcome, Value::Nil));
    }
    kinds.push(EventKind::Phase { phase: Phase::Final });
    for (f, list) in [(Function::named(PENDING), pending), (Function::Read, ran)] {
        let list: Vec<Value> = list.iter().copied().map(Value::from).collect();
        kinds.extend(perform(Op::new(f, Value::Nil), Outcome::Ok, list.into()));
    }
    kinds.push(EventKind::Phase { phase: Phase::End });
    (0..).zip(kinds).map(|(time, kind)| Event { time: Time(time), kind }).collect()
}

#[test]
fn anomalies_follow_their_definitions() {
    let mut verdicts = std::collections::BTreeSet::new();
    for case in 0..2_000 {
        let below = |topic, index, limit| Seed(case).decide(&[topic, index]).below(limit);
        let outcomes: Vec<Outcome> = (0..3)
            .map(|job| [Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail][below(0, job, 4) as usize])
            .collect();
        let ran: Vec<u64> = (0..below(1, 0, 5)).map(|index| below(2, index, 3)).collect();
        let pending: Vec<u64> = (0..3).filter(|job| below(3, *job, 6) == 0).collect();
        let [may_lose, may_repeat, is_ordered] = [4, 5, 6].map(|topic| below(topic, 0, 2) == 0);

        let is_acknowledged = |job: u64| outcomes[job as usize] == Outcome::Ok;
        let first = |job: u64| ran.iter().position(|other| *other == job);
        let any = |has: &dyn Fn(u64) -> bool| (0..3).any(has);
        let is_unexpected = |job| first(job).is_some() && outcomes[job as usize] == Outcome::Fail;
        let is_missing = |job| !may_lose && is_acknowledged(job) && first(job).is_none();
        let is_repeated = |job| !is_unexpected(job) && ran.iter().filter(|other| **other == job).count() > 1;
        let is_overtaken = |job| (job + 1..3).any(|later| first(later).is_some() && first(later) < first(job));
        let expected = [
            (AnomalyKind::Unexpected, any(&is_unexpected)),
            (AnomalyKind::Lost, any(&|job| is_missing(job) && !pending.contains(&job))),
            (AnomalyKind::Named("stuck".into()), any(&|job| is_missing(job) && pending.contains(&job))),
            (AnomalyKind::Duplicated, !may_repeat && any(&is_repeated)),
            (
                AnomalyKind::Named("out_of_order".into()),
                is_ordered && any(&|job| is_acknowledged(job) && is_overtaken(job)),
            ),
        ];
        let may_run_again = !may_repeat && pending.iter().any(|job| ran.contains(job));
        let verdict = match () {
            () if expected.iter().any(|(_, occurs)| *occurs) => Verdict::Invalid,
            () if ran.is_empty() || may_run_again => Verdict::Unknown,
            () => Verdict::Valid,
        };

        let events = history(&outcomes, &pending, &ran);
        let checker = JobsChecker { is_idempotency: false, may_lose, may_repeat, is_ordered };
        let settings = Budget { time: Duration::from_secs(20), memory_bytes: 1 << 30 }.into();
        let found = checker.check(&Run::new(&events, false).unwrap(), &settings);
        assert_eq!(found.verdict, verdict, "{outcomes:?} {pending:?} {ran:?}: {}", found.summary);
        for (kind, occurs) in expected {
            assert_eq!(found.has(&kind), occurs, "{kind:?} in {outcomes:?} {pending:?} {ran:?}");
        }
        verdicts.insert(verdict);
    }
    assert_eq!(verdicts.len(), 3);
}

#[test]
fn one_page_of_the_executions_proves_no_loss() {
    let checker = JobsChecker { is_idempotency: false, may_lose: false, may_repeat: true, is_ordered: false };
    let settings = Budget { time: Duration::from_secs(20), memory_bytes: 1 << 30 }.into();
    for (ran, verdict) in [
        ((0..20).collect::<Vec<u64>>(), Verdict::Unknown),
        ((20..40).rev().collect(), Verdict::Unknown),
        ((0..21).collect(), Verdict::Invalid),
        ((0..40).step_by(2).collect(), Verdict::Invalid),
    ] {
        let events = history(&[Outcome::Ok; 40], &[], &ran);
        assert_eq!(checker.check(&Run::new(&events, false).unwrap(), &settings).verdict, verdict, "{ran:?}");
    }
}

#[test]
fn a_read_with_further_pages_does_not_rule_out_repeats() {
    let settings = Budget { time: Duration::from_secs(20), memory_bytes: 1 << 30 }.into();
    let mut events = history(&[Outcome::Ok; 3], &[], &[0, 1, 2]);
    let value = Value::map(vec![(Value::keyword("incomplete"), "has_more".into())]).unwrap();
    let last_read = events.len() - 2;
    let kind = EventKind::Fact(Fact { node: "n1".into(), what: reply_fields::FACT.into(), value });
    events.insert(last_read, Event { time: events[last_read].time, kind });
    for (may_repeat, verdict) in [(true, Verdict::Valid), (false, Verdict::Unknown)] {
        let checker = JobsChecker { is_idempotency: false, may_lose: false, may_repeat, is_ordered: false };
        assert_eq!(checker.check(&Run::new(&events, false).unwrap(), &settings).verdict, verdict);
    }
}
