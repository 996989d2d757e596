//! Every checker returns a verdict for any well-formed history.

use std::cell::Cell;

use duress_checker_api::{Budget, Checker, Class, LockOp, RegisterOp, Run, Settings, Verdict, check_all};
use duress_core::history::{
    Completion, Event, EventKind, Evidence, FaultEvent, Function, Invocation, NodeReport, Op, Outcome, Phase, Process,
    Stage, Time, Value,
};
use duress_core::seed::Seed;
use duress_health::{faults, stats};
use duress_invariants::locks::MutualExclusion;
use duress_invariants::sets::Set;
use duress_invariants::split_brain;
use duress_linearizability::registers::Linearizable;

/// A seed, and the number of draws so far.
struct Draws(Seed, Cell<u64>);

impl Draws {
    fn below(&self, bound: u64) -> u64 {
        self.0.decide(&[self.1.replace(self.1.get() + 1)]).bits() % bound
    }

    fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }

    fn mostly_below(&self, bound: u64) -> u64 {
        self.below(if self.below(5) == 0 { u64::MAX } else { bound })
    }

    fn optional(&self) -> Option<u64> {
        self.pick(&[None, Some(self.below(3))])
    }

    fn value(&self) -> Value {
        self.pick(&[Value::Nil, self.below(4).into(), Value::Text("t".into())])
    }

    fn operation(&self) -> Op {
        let name = self.pick(&["a", "b"]);
        let token = self.mostly_below(5);
        let millis = self.mostly_below(50);
        match self.below(9) {
            0 => RegisterOp::Read.on(name),
            1 => RegisterOp::Write(self.value()).on(name),
            2 => RegisterOp::Cas { from: self.value(), to: self.value() }.on(name),
            3 => Op::new(Function::Add, self.below(4)),
            4 => Op::new(Function::Read, Value::Nil),
            5 => LockOp::Acquire { lease_ms: millis }.on(name),
            6 => LockOp::Renew { token, lease_ms: millis }.on(name),
            7 => LockOp::Release { token }.on(name),
            _ => LockOp::Access { token, work_ms: millis }.on(name),
        }
    }

    fn completion(&self, process: Process, op: Op) -> Completion {
        let outcome = self.pick(&[Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Fail, Outcome::Info]);
        let elements = Value::Vector((0..self.below(4)).map(|_| self.below(6).into()).collect());
        let result = self.pick(&[Value::Nil, self.value(), elements, self.below(5).into()]);
        let node = self.optional().map(|n| format!("n{n}").into());
        let term = self.optional();
        Completion { process, outcome, op, result, error: None, node, term }
    }

    /// Any event, unless it would complete nothing or come from a busy process. `open` has each process's operation.
    fn event(&self, open: &mut [Option<Op>; 5]) -> Option<EventKind> {
        let process = Process(self.below(5));
        let id = self.below(3);
        let flag = self.below(2) == 0;
        let open = &mut open[process.0 as usize];
        let stage = self.pick(&[Stage::Start, Stage::End]);
        Some(match self.below(16) {
            0..6 if open.is_some() => return None,
            0..6 => EventKind::Invoke(Invocation { process, client: None, op: open.insert(self.operation()).clone() }),
            6..12 => EventKind::Complete(self.completion(process, open.take()?)),
            12 => {
                let kind = if id == 0 { "kill" } else { "partition" }.into();
                let what = format!("fault {id}");
                EventKind::Fault(FaultEvent { fault: id, stage, kind, what, hosts: vec!["n1".into()], links: vec![] })
            }
            13 => {
                let what = "w".into();
                let measured = Default::default();
                EventKind::Evidence(Evidence { fault: id, stage, proven: flag, what, measured })
            }
            14 => {
                let node = format!("n{id}").into();
                let [term, index, digest] = [(); 3].map(|()| self.optional());
                EventKind::Observation(NodeReport { node, role: None, leads: flag, term, leader: None, index, digest })
            }
            _ => EventKind::Phase { phase: self.pick(&[Phase::Main, Phase::Recovery, Phase::Final, Phase::End]) },
        })
    }

    fn history(&self) -> Vec<Event> {
        let mut open = Default::default();
        let mut time = Time(0);
        let step = |_| {
            time = Time(time.0.saturating_add(if self.below(9) == 0 { u64::MAX / 2 } else { self.below(5_000_000) }));
            self.event(&mut open).map(|kind| Event { time, kind })
        };
        (0..self.below(80)).filter_map(step).collect()
    }
}

#[test]
fn every_checker_answers() {
    let checkers: Vec<Box<dyn Checker>> = vec![
        Box::new(Linearizable::default()),
        Box::new(MutualExclusion { fencing: false, regrants: false }),
        Box::new(MutualExclusion { fencing: true, regrants: false }),
        Box::new(split_brain::SplitBrain),
        Box::new(Set { require_convergence: true, witnesses: 0 }),
        Box::new(Set { require_convergence: false, witnesses: 0 }),
        Box::new(stats::Stats { min_ok: 2 }),
        Box::new(faults::FaultsVerified),
    ];
    let settings = Settings { certify: true, ..Budget::default().into() };
    let mut violations = 0;
    for seed in 0..1_000 {
        let events = Draws(Seed(seed), Cell::new(0)).history();
        let run = Run::new(&events, seed % 2 == 0).expect("well formed");
        let results = check_all(&run, &checkers, &settings);
        for report in &results.reports {
            assert_ne!(report.class, Some(Class::Infrastructure), "seed {seed}: {report:?}");
            assert_eq!(report.verdict == Verdict::Valid, report.class.is_none(), "seed {seed}: {report:?}");
            assert!(report.summary.ends_with('.'), "seed {seed}: {report:?}");
            violations += usize::from(report.verdict == Verdict::Invalid);
        }
        // Results do not depend on thread scheduling.
        assert_eq!(check_all(&run, &checkers, &settings), results, "seed {seed}");
    }
    assert!(violations > 100, "only {violations} reports explained a violation");
}
