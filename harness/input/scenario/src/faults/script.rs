//! Scripted faults: start times, triggers, repetition, and sequential and parallel blocks.
//!
//! Every form is expanded to a flat list of faults, each with a time or a trigger. A resolved scenario contains that
//! list.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_fault::{FaultTransition, Schedule, TimedFault, Trigger};
use serde_yaml::Value;

use super::single::{FaultContext, MAX_FAULTS, fault_entries, write_fault};
use super::trigger::{self, MAX_DURATION, name};
use crate::error::{Problem, did_you_mean, excerpt};
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::yaml::{list, map_of, time};

/// The expected form of an entry, for error messages.
const ENTRY: &str = "a map with `at`, `duration` and a fault, such as {at: 5s, duration: 2s, kill: one}";

/// Reads a list of scripted faults.
pub(crate) fn read(field: &Field<'_>, context: &FaultContext<'_>) -> Result<Vec<TimedFault>, Problem> {
    let mut script =
        Script { context, faults: Vec::new(), specs: Vec::new(), names: BTreeMap::new(), waits: Vec::new() };
    for item in field.list("a list of scripted faults", MAX_FAULTS)? {
        script.entry(&item)?;
    }
    super::effects::check_one_model(script.faults.iter().filter_map(|(timed, field)| match timed.fault {
        duress_fault::Fault::Hosts { effect: fault, .. } => Some((fault, field)),
        _ => None,
    }))?;
    if context.origin == Origin::User {
        let faults: Vec<_> = script.faults.iter().map(|(timed, _)| timed).zip(&script.specs).collect();
        super::support::check_script(context.target, &faults)?;
    }
    script.resolve()
}

/// The faults read so far, numbered by position starting at 1.
struct Script<'a, 'b> {
    context: &'b FaultContext<'b>,
    faults: Vec<(TimedFault, Field<'a>)>,
    /// The specification of each fault, for errors about its hosts or parameters.
    specs: Vec<Field<'a>>,
    /// The faults that each name stands for.
    names: BTreeMap<&'a str, BTreeSet<u64>>,
    /// References to named faults. They are resolved last, because a name may be defined later in the file.
    waits: Vec<(u64, Vec<Field<'a>>)>,
}

/// The start condition of an entry.
#[derive(Clone)]
struct Start<'a> {
    at: Duration,
    when: Option<Trigger>,
    /// The names of the faults that the trigger waits for, if any.
    names: Vec<Field<'a>>,
}

/// The nesting level of an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EntryLevel {
    /// A top-level entry, which has its own start condition.
    Top,
    /// A step, whose block determines when it starts.
    Step,
}

/// An entry's repetition.
#[derive(Clone, Copy)]
struct Repeat {
    times: u32,
    every: Option<Duration>,
}

impl<'a> Script<'a, '_> {
    /// One entry of the list.
    fn entry(&mut self, field: &Field<'a>) -> Result<(), Problem> {
        let mut fields = field.fields(ENTRY)?;
        let at = fields.get("at");
        let when = fields.get("when");
        let time = self.context.time;
        let start = match (at, when) {
            (Some(at), None) => Start { at: at.duration(Duration::ZERO..=time)?, when: None, names: Vec::new() },
            (None, Some(when)) => {
                let (when, names) = trigger::read(&when, self.context)?;
                Start { at: Duration::ZERO, when: Some(when), names }
            }
            (Some(_), Some(when)) => {
                let problem = when.problem(format!("{} has both `at` and `when`", field.path));
                return Err(problem.suggest("remove one; use `after` to delay a triggered fault"));
            }
            (None, None) => {
                // An unknown key is a more likely cause than a missing one.
                self.known(&mut fields)?;
                let problem = field.problem(format!("{} has no `at`", field.path));
                return Err(problem.suggest(
                    "add a start time such as `at: 5s`, or a trigger such as `when: {node: n2, becomes: down}`",
                ));
            }
        };
        self.expand(field, fields, EntryLevel::Top, &start).map(drop)
    }

    /// A step of a block. Returns the faults that the block's next step waits for.
    fn step(&mut self, field: &Field<'a>, start: &Start<'a>) -> Result<BTreeSet<u64>, Problem> {
        let fields = field.fields("a map with `duration` and a fault, such as {duration: 2s, kill: one}")?;
        if let Some(key) = ["at", "when"].into_iter().find(|key| fields.has(key)) {
            let problem = fields.problem(key, format!("{} is a step of a block and cannot have `{key}`", field.path));
            return Err(problem.suggest("the block starts its steps; use `after` to delay a step"));
        }
        self.expand(field, fields, EntryLevel::Step, start)
    }

    /// Rejects keys that an entry can't have, so that misspellings are reported.
    fn known(&self, fields: &mut Fields<'a>) -> Result<(), Problem> {
        for key in ["name", "at", "when", "after", "duration", "times", "every", "sequence", "parallel"] {
            fields.get(key);
        }
        fault_entries(fields);
        fields.finish("a fault")
    }

    /// Reads an entry apart from its start condition. Returns the faults that must end for the entry to end.
    fn expand(
        &mut self,
        field: &Field<'a>,
        mut fields: Fields<'a>,
        level: EntryLevel,
        start: &Start<'a>,
    ) -> Result<BTreeSet<u64>, Problem> {
        self.known(&mut fields)?;
        let name = fields.get("name").map(|name| self.name(&name)).transpose()?;
        let mut start = start.clone();
        if let Some(after) = fields.get("after") {
            if level == EntryLevel::Top && start.when.is_none() {
                let problem = after.problem("`after` requires `when` or an enclosing block");
                return Err(problem.suggest("remove `after` and increase `at`"));
            }
            start.at = start.at.saturating_add(after.duration(Duration::ZERO..=MAX_DURATION)?);
        }
        let repeat = self.repeat(&mut fields, &start)?;
        let first = self.faults.len() as u64 + 1;
        let mut ends = BTreeSet::new();
        for round in 0..repeat.times {
            let mut start = start.clone();
            match (repeat.every, start.when.as_mut().and_then(Trigger::node_and_nth_mut)) {
                (Some(every), _) => start.at = start.at.saturating_add(every.saturating_mul(round)),
                (None, Some((_, nth))) => *nth = nth.saturating_add(round),
                _ => {}
            }
            ends.append(&mut self.body(field, &mut fields, start)?);
        }
        if let Some(name) = name {
            self.names.insert(name, (first..=self.faults.len() as u64).collect());
        }
        Ok(ends)
    }

    fn name(&self, field: &Field<'a>) -> Result<&'a str, Problem> {
        let expected = "1 to 64 letters, digits, `-`, `_` or `.`";
        let text = field.text(expected)?;
        let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        if text.is_empty() || text.len() > 64 || !text.chars().all(fits) {
            return Err(field.problem(format!("{} must be {expected}, not {}", field.path, field.describe())));
        }
        if self.names.contains_key(text) {
            let problem = field.problem(format!("two faults are named `{text}`"));
            return Err(problem.suggest("fault names must be unique"));
        }
        Ok(text)
    }

    fn repeat(&self, fields: &mut Fields<'a>, start: &Start<'a>) -> Result<Repeat, Problem> {
        let times = fields.get("times");
        let every = fields.get("every");
        let max = MAX_FAULTS as u64;
        let count = times.as_ref().map_or(Ok(1), |times| times.integer(1..=max))? as u32;
        let Some(every) = every else {
            if let Some(times) = times
                && start.when.clone().is_none_or(|mut when| when.node_and_nth_mut().is_none())
            {
                let problem = times.problem(
                    "`times` requires `every`, or a `becomes` or `logs` trigger, or another on a node's events",
                );
                return Err(problem.suggest("add an interval such as `every: 5s`"));
            }
            return Ok(Repeat { times: count, every: None });
        };
        if times.is_none() {
            return Err(every.problem("`every` requires `times`").suggest("add a count such as `times: 4`"));
        }
        Ok(Repeat { times: count, every: Some(every.duration(Duration::from_millis(1)..=MAX_DURATION)?) })
    }

    /// Reads the body of an entry: a fault or a block of steps.
    fn body(&mut self, field: &Field<'a>, fields: &mut Fields<'a>, start: Start<'a>) -> Result<BTreeSet<u64>, Problem> {
        let path = &field.path;
        let duration_field = fields.get("duration");
        let faults = fault_entries(fields);
        let blocks: Vec<_> =
            ["sequence", "parallel"].into_iter().filter_map(|key| Some((key, fields.get(key)?))).collect();
        match (&faults[..], &blocks[..]) {
            ([(kind, spec)], []) => {
                let fault = self.context.fault(*kind, spec)?;
                let has_node = start.when.as_ref().is_some_and(|when| !matches!(when.event(), Trigger::Operations(_)));
                if fault.needs_trigger_node() && !has_node {
                    let problem = spec.problem("`trigger-node` needs a trigger on a node's event or on another fault");
                    return Err(problem.suggest("add one such as `when: {node: any, becomes: leader}`"));
                }
                let duration = match &duration_field {
                    None if self.context.target.needs_duration(&fault) => {
                        let problem = field.problem(format!("{path} has no `duration`"));
                        return Err(problem.suggest("add one such as `duration: 2s`"));
                    }
                    None => Duration::ZERO,
                    Some(duration_field) if !kind.allows_duration() => {
                        return Err(duration_field
                            .problem(format!("{kind} is never undone"))
                            .suggest("remove `duration`"));
                    }
                    Some(duration_field) => duration_field.duration(Duration::from_millis(1)..=MAX_DURATION)?,
                };
                self.specs.push(spec.clone());
                self.push(field, duration_field.as_ref().unwrap_or(spec), start, duration, fault)
            }
            ([], [(key, steps)]) => {
                if let Some(duration_field) = duration_field {
                    let problem = duration_field.problem(format!("a {key} block cannot have a duration"));
                    return Err(problem.suggest("set `duration` on each step"));
                }
                let steps = steps.list("a list of steps", MAX_FAULTS)?;
                if steps.is_empty() {
                    return Err(field.problem(format!("{path} has no steps")).suggest("add at least one step"));
                }
                self.block(*key == "sequence", &steps, start)
            }
            _ => {
                let message = match faults.len() + blocks.len() {
                    0 => format!("{path} has no fault kind"),
                    count => format!("{path} has {count} fault kinds or blocks"),
                };
                let suggestion = "each entry needs exactly one fault kind (such as kill or loss), sequence or parallel; entries \
                 may overlap in time";
                Err(field.problem(message).suggest(suggestion))
            }
        }
    }

    fn block(&mut self, sequence: bool, steps: &[Field<'a>], mut start: Start<'a>) -> Result<BTreeSet<u64>, Problem> {
        let mut ends = BTreeSet::new();
        for step in steps {
            let mut last = self.step(step, &start)?;
            if sequence {
                let when = Trigger::Faults { numbers: last.clone(), transition: FaultTransition::Ends };
                start = Start { at: Duration::ZERO, when: Some(when), names: Vec::new() };
                ends = last;
            } else {
                ends.append(&mut last);
            }
        }
        Ok(ends)
    }

    fn push(
        &mut self,
        field: &Field<'a>,
        blamed: &Field<'a>,
        start: Start<'a>,
        duration: Duration,
        fault: duress_fault::Fault,
    ) -> Result<BTreeSet<u64>, Problem> {
        if self.faults.len() >= MAX_FAULTS {
            return Err(field.problem(format!("the schedule expands to more than {MAX_FAULTS} faults")));
        }
        let number = self.faults.len() as u64 + 1;
        let timed = TimedFault { when: start.when, ..TimedFault::new(number, start.at, duration, fault) };
        if !start.names.is_empty() {
            self.waits.push((number, start.names));
        }
        self.faults.push((timed, blamed.clone()));
        Ok([number].into())
    }

    /// Resolves names to numbers, and rejects faults that can't start or end within the scenario's time.
    fn resolve(mut self) -> Result<Vec<TimedFault>, Problem> {
        let known: Vec<&str> = self.names.keys().copied().collect();
        for (waiting, names) in &self.waits {
            let mut waited = BTreeSet::new();
            for name in names {
                let text = name.text("the name of a fault")?;
                let Some(numbers) = self.names.get(text) else {
                    let problem = name.problem(format!("unknown fault name `{}`", excerpt(text)));
                    return Err(match known.is_empty() {
                        true => problem.suggest("give the other fault a `name`"),
                        false => problem.suggest(did_you_mean(text, &known, "names")),
                    });
                };
                waited.extend(numbers);
            }
            if let Some(numbers) = self.faults[*waiting as usize - 1].0.when.as_mut().and_then(Trigger::awaited_mut) {
                *numbers = waited;
            }
        }
        let schedule = Schedule::new(self.faults.iter().map(|(timed, _)| timed.clone()).collect());
        let earliest = schedule.earliest();
        for (timed, duration_field) in &self.faults {
            // The path of the entry, without the key.
            let path = duration_field.path.rsplit_once('.').map_or(duration_field.path.as_str(), |(path, _)| path);
            let Some(begins) = earliest.get(&timed.number) else {
                let problem = duration_field.problem(format!("{path} can never start: its triggers form a cycle"));
                return Err(problem.suggest("start one fault of the cycle with `at`"));
            };
            let end = begins.saturating_add(timed.duration);
            let all = self.context.time;
            if end > all && self.context.origin == Origin::User {
                let message = match timed.when {
                    None => format!("{path} ends at {end:?}, but the scenario's duration is {all:?}"),
                    Some(_) => {
                        format!("{path} ends at {end:?} at the earliest, but the scenario's duration is {all:?}")
                    }
                };
                let suggestion = "start the fault earlier, shorten it, or increase the top-level `duration`";
                return Err(duration_field.problem(message).suggest(suggestion));
            }
        }
        Ok(self.faults.into_iter().map(|(timed, _)| timed).collect())
    }
}

/// Writes faults numbered by position starting at 1. The output reads back unchanged.
pub(crate) fn write(faults: &[TimedFault]) -> Value {
    let awaited = faults.iter().filter_map(|timed| timed.when.as_ref()?.awaited());
    let waited: BTreeSet<u64> = awaited.flat_map(|(numbers, _)| numbers).copied().collect();
    list(faults.iter().map(|timed| {
        let mut entries = Vec::new();
        if waited.contains(&timed.number) {
            entries.push(("name", name(timed.number).into()));
        }
        match &timed.when {
            None => entries.push(("at", time(timed.at))),
            Some(trigger) => {
                entries.push(("when", trigger::write(trigger)));
                entries.push(("after", time(timed.at)));
            }
        }
        if !timed.duration.is_zero() {
            entries.push(("duration", time(timed.duration)));
        }
        entries.push((timed.fault.kind().name(), write_fault(&timed.fault)));
        map_of(entries)
    }))
}
