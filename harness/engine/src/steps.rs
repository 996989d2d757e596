//! Executes a scenario's `steps`: paces the workload, and invokes the scripted operations in a slot of their own.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Obligation, Report, Run, Settings};
use duress_core::history::{Completion, Function, Op, Phase, Value};
use duress_scenario::{Load, Scenario, StepAction};
use duress_workload_api::{FinalOp, Generator, Next, Slot};

/// A period in which the workload runs.
struct LoadPeriod {
    start: Duration,
    end: Duration,
    /// The time between two operations of the whole workload. Zero is unlimited.
    interval: Duration,
}

fn load_periods(scenario: &Scenario) -> Vec<LoadPeriod> {
    let mut changes = vec![(Duration::ZERO, Load::Start)];
    changes.extend(scenario.steps.iter().filter_map(|step| match step.action {
        StepAction::Load(load) => Some((step.at.min(scenario.duration), load)),
        StepAction::Invoke { .. } => None,
    }));
    changes.push((scenario.duration, Load::Stop));
    let period = |pair: &[(Duration, Load)]| {
        let (start, load) = pair[0];
        let (end, _) = pair[1];
        let rate = match load {
            Load::Stop => return None,
            Load::Start => scenario.workload.rate(),
            Load::Rate(rate) => Some(rate),
        };
        let interval = rate.map_or(Duration::ZERO, |rate| Duration::from_secs_f64(1.0 / rate));
        (start < end).then_some(LoadPeriod { start, end, interval })
    };
    changes.windows(2).filter_map(period).collect()
}

/// Whether the workload runs at any time.
pub(crate) fn has_load(scenario: &Scenario) -> bool {
    !load_periods(scenario).is_empty()
}

/// Checks that the history has every scripted operation, in order. Holds each with its time.
pub(crate) struct ScriptedSteps(Vec<(Duration, Op)>);

impl ScriptedSteps {
    /// `None` if the scenario scripts no operation.
    pub(crate) fn of(scenario: &Scenario) -> Option<ScriptedSteps> {
        let scripted = scenario.steps.iter().filter_map(|step| match &step.action {
            StepAction::Invoke { op, .. } => Some((step.at, op.clone())),
            StepAction::Load(_) => None,
        });
        scenario.has_scripted_operations().then(|| ScriptedSteps(scripted.collect()))
    }
}

impl Checker for ScriptedSteps {
    fn name(&self) -> &'static str {
        "steps"
    }

    fn about(&self) -> &'static str {
        "every scripted operation was invoked: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Steps]
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        let mut recorded = run.operations().filter(|one| run.phase_at(one.invoked.index as usize) == Phase::Main);
        let invoked = self.0.iter().take_while(|(_, op)| recorded.any(|one| one.op == op.into())).count();
        let missed = self.0.get(invoked);
        let shortfall = missed.map(|(at, op)| format!("The run ended before the step `{op}` (due at {at:?}) started."));
        Report::valid(self.name(), "Every scripted operation was invoked.")
            .with(Evidence::new(Obligation::Steps, shortfall).with_counts(invoked, self.0.len()))
    }
}

/// A workload under the control of steps.
pub(crate) struct StepGenerator {
    /// The workload, without a rate limit.
    workload: Box<dyn Generator>,
    periods: Vec<LoadPeriod>,
    /// The end of the main phase.
    end: Duration,
    /// The latest invocation of each workload slot. The slot after these invokes the scripted operations.
    invoked: Vec<Option<Duration>>,
    /// The remaining scripted operations, with their times and routes.
    script: VecDeque<(Duration, Op, (usize, usize))>,
    /// The client host and node of the latest scripted operation.
    route: (usize, usize),
    /// The keys that scripted operations wrote, for the final reads.
    written: BTreeSet<Value>,
    nodes: usize,
}

impl StepGenerator {
    pub(crate) fn new(workload: Box<dyn Generator>, scenario: &Scenario) -> StepGenerator {
        let script = scenario.steps.iter().filter_map(|step| {
            let StepAction::Invoke { op, node, client_host } = &step.action else { return None };
            // Parsing validated the hosts, but a shrinker's candidate may have fewer.
            Some((step.at, op.clone(), scenario.route(client_host.as_ref(), node.as_ref()).unwrap_or_default()))
        });
        StepGenerator {
            workload,
            periods: load_periods(scenario),
            end: scenario.duration,
            invoked: vec![None; scenario.workload.concurrency().into()],
            script: script.collect(),
            route: (0, 0),
            written: BTreeSet::new(),
            nodes: scenario.target.facts().serving_nodes().into(),
        }
    }

    fn is_scripted(&self, slot: Slot) -> bool {
        slot.index >= self.invoked.len()
    }

    fn next_scripted(&mut self, now: Duration) -> Next {
        if let Some((at, ..)) = self.script.front().filter(|(at, ..)| *at > now) {
            return Next::Wait(*at);
        }
        let Some((_, op, route)) = self.script.pop_front() else { return Next::Done };
        self.route = route;
        self.written.extend(op.key.clone().filter(|_| !op.f.is_read()));
        Next::Op(op)
    }

    /// The next turn of a workload slot. As in `duress load start`, slots take turns and skip the turns that they miss.
    fn due(&self, slot: usize, period: &LoadPeriod) -> Duration {
        let first = period.start + period.interval * slot as u32;
        let cycle = period.interval * self.invoked.len() as u32;
        match self.invoked[slot] {
            Some(last) if last >= first && !cycle.is_zero() => {
                last + cycle - Duration::from_nanos(((last - first).as_nanos() % cycle.as_nanos()) as u64)
            }
            _ => first,
        }
    }
}

impl Generator for StepGenerator {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        if self.is_scripted(slot) {
            return self.next_scripted(now);
        }
        let current = self.periods.partition_point(|period| period.end <= now);
        let Some(period) = self.periods.get(current) else {
            // The simulator would end the run, and heal its faults early, once all slots are done.
            return if now < self.end { Next::Wait(self.end) } else { Next::Done };
        };
        let due = self.due(slot.index, period);
        if due > now {
            return Next::Wait(due.min(period.end));
        }
        let next = self.workload.next(slot, now);
        if let Next::Op(_) = next {
            self.invoked[slot.index] = Some(now);
        }
        next
    }

    fn next_for_self_test(&mut self, slot: Slot, now: Duration) -> Next {
        self.workload.next_for_self_test(slot, now)
    }

    fn route(&self, slot: Slot) -> Option<(usize, usize)> {
        self.is_scripted(slot).then_some(self.route)
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        if !self.is_scripted(slot) {
            self.workload.completed(slot, completion, now);
        }
    }

    fn finale(&self) -> Vec<FinalOp> {
        let reads = self.written.iter().enumerate().flat_map(|(index, key)| {
            let op = Op::on(Function::Read, key.clone(), Value::Nil);
            (0..self.nodes.min(2)).map(move |replica| FinalOp { node: (index + replica) % self.nodes, op: op.clone() })
        });
        reads.chain(self.workload.finale()).collect()
    }

    fn follow_up(&mut self, node: usize, completion: &Completion) -> Option<Op> {
        self.workload.follow_up(node, completion)
    }

    fn is_repeatable(&self, op: &Op) -> bool {
        self.workload.is_repeatable(op)
    }

    fn reply_fields(&mut self, slot: Slot, fields: &Value) {
        if !self.is_scripted(slot) {
            self.workload.reply_fields(slot, fields);
        }
    }

    fn failure(&self) -> Option<String> {
        self.workload.failure()
    }
}
