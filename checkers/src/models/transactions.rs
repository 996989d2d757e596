//! Transactions on lists and registers: which isolation they show.
//!
//! Everything is found and decided by [`duress_transactions`]; here it becomes a report. The levels that a
//! history must keep are [`Settings::isolation`]; without any it is the strongest that it can show.

use std::borrow::Cow;

use duress_history::formats::plain::{Numbers, Plain};
use duress_history::{Operation, Outcome, Value};
use duress_plug::{Opt, Opts};
use duress_transactions::{
    Anomaly, Doubt, Kind, Level, Levels, Limits, Read, Story, check_requested, in_time, read, read_numbers, replay,
    sets, verify,
};

use crate::budget::Deadline;
use crate::{Class, Drawing, Initial, Judge, Report, Run, Settings, Table, words};

/// Judges transactions of one kind.
pub struct Transactions {
    /// What they do.
    pub kind: Kind,
    /// What they must keep, unless the settings say otherwise; `None`: the strongest there is.
    pub level: Option<Level>,
}

/// Every level, the strongest first.
const LEVELS: [(&str, &str); Level::ALL.len()] = {
    let mut levels = [("", ""); Level::ALL.len()];
    let mut at = 0;
    while at < levels.len() {
        let level = Level::ALL[levels.len() - 1 - at];
        levels[at] = (level.name(), level.about());
        at += 1;
    }
    levels
};

/// Which level is promised; the strongest unless said.
pub const ISOLATION: Opt = Opt::choice("isolation", &LEVELS, "The isolation level that transactions must keep.");

static OPTIONS: &[Opt] = &[ISOLATION];

impl Transactions {
    /// The judge of a kind, with the level that [`ISOLATION`] says.
    pub fn chosen(kind: Kind, options: &Opts) -> Transactions {
        Transactions { kind, level: Level::named(options.choice(ISOLATION.name)) }
    }
}

/// Judges transactions that add to sets and read them, each element as a register of its own.
pub struct Sets;

impl Judge for Sets {
    fn name(&self) -> &'static str {
        "set-add"
    }

    fn about(&self) -> &'static str {
        "transactions on sets keep an isolation level (--level): txn [[:add k v] [:r k #{v ...}] ...], each element added once"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Judge>> {
        Transactions::chosen(Kind::Register, options).level.map(|level| Box::new(SetsAt(level)) as Box<dyn Judge>)
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        SetsAt(Level::StrictSerializable).judge(run, settings)
    }
}

/// [`Sets`] at a level.
struct SetsAt(Level);

impl Judge for SetsAt {
    fn name(&self) -> &'static str {
        Sets.name()
    }

    fn about(&self) -> &'static str {
        Sets.about()
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        super::of_the_workload(run, |run| {
            let unfit = |unfit: duress_transactions::Unfit| {
                Report::unfit(self.name(), &run.operations[unfit.operation].invoked.place(), &unfit.why)
            };
            let deadline = Deadline::after(settings.budget.time);
            let registers = match sets(&run.operations) {
                Ok(registers) => registers,
                Err(error) => return unfit(error),
            };
            let timed = run.operations.iter().any(ended);
            let read = match read(&registers, Kind::Register, timed) {
                Ok(read) => read.of_sets(),
                Err(error) => return unfit(error),
            };
            let judge = Transactions { kind: Kind::Register, level: Some(self.0) };
            let operation = |transaction: u32| Cow::Borrowed(&run.operations[transaction as usize]);
            let report = judge.report_of(&read, &operation, settings, deadline);
            Report { checker: self.name().into(), ..report }
        })
    }
}

/// Whether an operation was committed at a known moment. Histories that know only sessions have none of these.
fn ended(operation: &Operation) -> bool {
    operation.outcome == Outcome::Ok && operation.completed.is_some()
}

/// How many anomalies are told at length.
const TOLD: usize = 8;

impl Judge for Transactions {
    fn name(&self) -> &'static str {
        match self.kind {
            Kind::ListAppend => "list-append",
            Kind::Register => "rw-register",
        }
    }

    fn about(&self) -> &'static str {
        match self.kind {
            Kind::ListAppend => {
                "transactions on lists keep an isolation level (--level): txn [[:append k v] [:r k [v ...]] ...]"
            }
            Kind::Register => {
                "transactions on registers keep an isolation level (--level): txn [[:w k v] [:r k v] ...], each value written once"
            }
        }
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Judge>> {
        Some(Box::new(Transactions::chosen(self.kind, options)))
    }

    fn heeds(&self, initial: &Initial) -> bool {
        match initial {
            Initial::Usual => true,
            Initial::Any => false,
            Initial::Given(_) => self.kind == Kind::Register,
        }
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        super::of_the_workload(run, |run| self.report(run, settings))
    }
}

impl Transactions {
    fn report(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        let timed = run.operations.iter().any(ended);
        let unfit = |unfit: duress_transactions::Unfit| {
            Report::unfit(self.name(), &run.operations[unfit.operation].invoked.place(), &unfit.why)
        };
        let operations = match from_nil(&run.operations, &settings.initial) {
            Ok(operations) => operations,
            Err(error) => return unfit(error),
        };
        let read = match read(&operations, self.kind, timed) {
            Ok(read) => read,
            Err(error) => return unfit(error),
        };
        let operation = |transaction: u32| Cow::Borrowed(&run.operations[transaction as usize]);
        self.report_of(&read, &operation, settings, deadline)
    }

    /// What is to be said of a history that was read, whose operations are asked for where they are told.
    fn report_of(&self, read: &Read<'_>, operation: &Told<'_>, settings: &Settings, deadline: Deadline) -> Report {
        let name = self.name();
        let asked = match settings.isolation {
            levels if levels.is_empty() => Levels::of(self.level.unwrap_or(Level::StrictSerializable)),
            levels => levels,
        };
        let found = check_requested(&read.history, asked, Limits { until: deadline.at() }, settings.certify);
        if found.committed == 0 {
            return Report::unknown(name, Class::Inconclusive, "No transaction was committed.");
        }
        if settings.certify
            && let Err(refuted) = confirm(read, &found, asked, deadline)
        {
            let mut report = Report::unknown(name, Class::Infrastructure, "The verifier refutes what was found.");
            report.explanation.push(refuted);
            return report;
        }
        let names = |levels: Vec<Level>| words::list(&levels.iter().map(|l| l.name()).collect::<Vec<_>>(), 9);
        let committed = words::count(found.committed, "transaction");
        let are = if found.committed == 1 { "is" } else { "are" };
        let broken: Vec<Level> = asked.iter().filter(|level| found.violated.has(*level)).collect();
        let open: Vec<Level> = asked.iter().filter(|level| !found.holds.has(*level)).collect();
        let mut report = match (&broken[..], &open[..]) {
            ([], []) if !read.history.shows_something() => Report::silent(name),
            ([], []) => Report::valid(name, format!("{committed} {are} {}.", names(asked.weakest()))),
            ([], _) => {
                let why = match found.doubt {
                    Some(Doubt::OutOfTime) => "there was no time left",
                    Some(Doubt::NoTimes) => "the history doesn't tell what was over before what",
                    _ => "the order of some writes can't be told",
                };
                let summary = format!("It is not known whether {committed} {are} {}: {why}.", names(open));
                let mut report = Report::unknown(name, Class::Inconclusive, summary);
                if found.doubt == Some(Doubt::OutOfTime) {
                    report.give_up(crate::wgl::Limit::Time);
                }
                report
            }
            (broken, _) => {
                let worst =
                    found.anomalies.iter().find(|anomaly| broken.iter().any(|l| l.implied().has(anomaly.level())));
                let shown =
                    worst.map_or(String::new(), |worst| format!(": {} ({})", worst.phenomenon.about(), worst.name()));
                Report::invalid(name, format!("{committed} {are} not {}{shown}.", names(broken.to_vec())))
            }
        };
        let strongest = found.holds.strongest();
        let held = if strongest.is_empty() { "none".to_string() } else { names(strongest) };
        let violated = found.violated.weakest();
        if !violated.is_empty() {
            report
                .explanation
                .push(format!("Strongest that holds: {held}. Weakest that is violated: {}.", names(violated)));
        }
        tell(operation, read, &found.anomalies, asked, &mut report);
        report.tables.push(table(&found));
        report.cover_operations(found.committed);
        report.figure("transactions", found.committed as f64);
        report.figure("micro_operations", read.history.micro_operations() as f64);
        for anomaly in &found.anomalies {
            report
                .figure(format!("anomalies_{}", anomaly.name().to_lowercase().replace('-', "_")), anomaly.count as f64);
        }
        report
    }
}

/// The same transactions on registers that held `nil` at first, which stands for what nobody wrote, instead of what is
/// given.
fn from_nil<'o>(
    operations: &'o [Operation],
    initial: &Initial,
) -> Result<Cow<'o, [Operation]>, duress_transactions::Unfit> {
    if !matches!(initial, Initial::Given(_)) {
        return Ok(Cow::Borrowed(operations));
    }
    let mut operations = operations.to_vec();
    for (at, operation) in operations.iter_mut().enumerate() {
        let held = initial.of(operation.op.key.as_ref()).cloned().map_or(Initial::Usual, Initial::Given);
        let happened = operation.outcome == Outcome::Ok && operation.result.as_ref().is_some_and(|said| !said.is_nil());
        let said = if happened { operation.result.as_mut() } else { Some(&mut operation.op.value) };
        let Some(Value::Vector(steps)) = said else { continue };
        for step in steps {
            let Value::Vector(step) = step else { continue };
            let [Value::Keyword(what) | Value::Text(what), key, value] = &mut step[..] else { continue };
            let Some(first) = held.of(Some(key)).filter(|first| !first.is_nil()) else { continue };
            match (matches!(what.as_str(), "r" | "read"), value) {
                (true, value) if value == first => *value = Value::Nil,
                (true, value) if value.is_nil() && happened => *value = first.clone(),
                (false, value) if value == first => {
                    let why = format!("it writes {first}, which was there at first: who read it can't be told");
                    return Err(duress_transactions::Unfit { operation: at, why });
                }
                _ => {}
            }
        }
    }
    Ok(Cow::Owned(operations))
}

/// The operation that a transaction is.
type Told<'o> = dyn Fn(u32) -> Cow<'o, Operation> + 'o;

/// Judges a long history that was read as numbers by the model of a name, if it is one of these, and gives the
/// operations of the report's core.
pub fn plain(name: &str, plain: &Plain, settings: &Settings) -> Option<(Report, Vec<Operation>)> {
    let Numbers::Transactions(history) = &plain.history else { return None };
    let appends = plain.examples.operations.iter().any(|example| example.op.value.to_string().contains(":append"));
    let kind = if appends { Kind::ListAppend } else { Kind::Register };
    let judge = Transactions { kind, level: None };
    if judge.name() != name || settings.initial != Initial::Usual {
        return None;
    }
    let deadline = Deadline::after(settings.budget.time);
    let read = read_numbers(history, kind).ok()?;
    let operation = |transaction: u32| Cow::Owned(history.operation(transaction as usize));
    let report = judge.report_of(&read, &operation, settings, deadline);
    let told = report.core.iter().map(|at| history.operation(*at)).collect();
    Some((report, told))
}

/// Has all that was found confirmed by the small checker.
fn confirm(
    read: &Read<'_>,
    found: &duress_transactions::Report,
    asked: Levels,
    deadline: Deadline,
) -> Result<(), String> {
    for level in asked.iter().filter(|level| found.holds.has(*level)) {
        read.history.verify_level(level, deadline.at()).map_err(|refuted| format!("{level}: {}", refuted.0))?;
    }
    for anomaly in &found.anomalies {
        verify(&read.history, anomaly).map_err(|refuted| format!("{}: {}", anomaly.name(), refuted.0))?;
    }
    let Some(order) = &found.order else { return Ok(()) };
    replay(&read.history, order).map_err(|refuted| format!("the serial order: {}", refuted.0))?;
    if found.holds.has(Level::StrictSerializable) {
        in_time(&read.history, order).map_err(|refuted| format!("the serial order: {}", refuted.0))?;
    }
    Ok(())
}

/// Tells anomalies, those first that violate what was asked for.
fn tell(operation: &Told<'_>, read: &Read<'_>, anomalies: &[Anomaly], asked: Levels, report: &mut Report) {
    let place = |transaction: u32| super::judgements::lines(&operation(transaction));
    let words = |transaction: u32| written(&operation(transaction));
    let story = Story::new(read, &place, &words);
    let counts = |anomaly: &&Anomaly| asked.iter().any(|level| level.implied().has(anomaly.level()));
    let (first, rest): (Vec<&Anomaly>, Vec<&Anomaly>) = anomalies.iter().partition(counts);
    for (number, anomaly) in first.iter().chain(&rest).enumerate() {
        let told = story.tell(anomaly);
        if number >= TOLD {
            report.explanation.push(told.headline);
            continue;
        }
        report.explanation.push(format!("{}; violates {}", told.headline, anomaly.level()));
        report.explanation.extend(told.lines.into_iter().map(|line| format!("  {line}")));
        if number == 0 && !first.is_empty() {
            report.drawing = story.draw(anomaly).map(|(nodes, edges)| Drawing { nodes, edges });
            report.core = told.transactions.iter().map(|transaction| *transaction as usize).collect();
        }
    }
}

/// What a transaction did: its result, or what was asked of it.
fn written(operation: &Operation) -> String {
    const LONGEST: usize = 100;
    let text = operation.result.as_ref().unwrap_or(&operation.op.value).to_string();
    let who = format!("process {}", operation.process.0);
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{who}, {}…", &text[..end]),
        None => format!("{who}, {text}"),
    }
}

fn table(found: &duress_transactions::Report) -> Table {
    let row = |level: Level| {
        let word = match (found.holds.has(level), found.violated.has(level)) {
            (true, _) => "holds",
            (_, true) => "violated",
            _ => "not known",
        };
        vec![level.name().to_string(), word.to_string(), level.about().to_string()]
    };
    Table {
        title: "Isolation levels".into(),
        columns: ["level", "", "what it promises"].map(String::from).to_vec(),
        rows: Level::ALL.into_iter().map(row).collect(),
    }
}
