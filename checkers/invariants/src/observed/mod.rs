//! Invariants on a program's own state: rules over the values that its nodes log or report when polled.
//!
//! - `record` defines how the values are stored in a history.
//! - `rule` declares and parses `target.invariants`.
//! - `monotonic` and `comparison` search the records for a violation, and `number` orders values.
//! - `restarts` decides which values a restart may lose.
//!
//! Each invariant is a checker of its own, whose signature is the invariant's name. A target whose roles have terms
//! also gets the checker `terms`, which requires that a node's term never decreases.

mod comparison;
mod monotonic;
mod number;
mod record;
mod restarts;
mod rule;

use duress_checker_api::evidence::{Evidence, Examination};
use duress_checker_api::{Checker, Class, Obligation, Report, Run, Settings, text};
use duress_core::plugin::Opts;
use smol_str::SmolStr;

use self::number::Notation;
pub use self::record::{LOG_SOURCE, MAX_RECORDS, Reading, ready_fact, start_fact};
use self::record::{Record, Records, Scan, Violation, printable};
use self::rule::{Condition, Monotonic};
pub use self::rule::{INVARIANTS, Rule, TERM, checks_terms, rules};

/// The checkers that the options of a target ask for.
pub fn checkers(options: &Opts) -> Vec<Box<dyn Checker>> {
    if !options.has(INVARIANTS.name) {
        return Vec::new();
    }
    let declared = options.groups(INVARIANTS.name).iter().map(|(name, options)| {
        // Stored scenarios are not validated.
        let rule = Rule::parse(name, options).map_err(|error| error.message);
        Box::new(Invariant { name: name.clone(), rule }) as Box<dyn Checker>
    });
    declared.chain(checks_terms(options).then(|| Box::new(Terms) as Box<dyn Checker>)).collect()
}

/// Checks one entry of `target.invariants`.
struct Invariant {
    name: SmolStr,
    rule: Result<Rule, String>,
}

impl Checker for Invariant {
    fn name(&self) -> &'static str {
        "invariant"
    }

    fn about(&self) -> &'static str {
        "the values that nodes report satisfy an entry of `target.invariants`: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Invariant { name: self.name.to_string() }]
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn examine(&self, run: &Run<'_>, _: &Settings) -> Examination {
        let (report, shortfall) = match &self.rule {
            Ok(rule) => self.check(run, rule),
            Err(error) => (Report::unknown(self.name(), Class::Inconclusive, format!("Invalid rule: {error}.")), None),
        };
        let evidence = Evidence::new(Obligation::Invariant { name: self.name.to_string() }, shortfall);
        Examination::new(report).with_signature(self.name.to_string()).with(evidence)
    }
}

impl Invariant {
    /// Returns the report, and the reason if the rule had nothing to examine.
    fn check(&self, run: &Run<'_>, rule: &Rule) -> (Report, Option<String>) {
        let (all, names) = (Records::read(run), rule.names());
        let has_values = |record: &&Record<'_>| names.iter().all(|name| record.get(name).is_some());
        let records: Vec<_> = all.records.iter().filter(has_values).filter(|record| rule.selects(record)).collect();
        let scan = |notation| match &rule.condition {
            Condition::NeverDecreases(monotonic) => monotonic::scan(run, &records, monotonic, notation),
            Condition::Agree { value, at } => comparison::agree(run, &records, value, at),
            Condition::OneNodePer(key) => comparison::one_node_per(&records, key),
            Condition::Holds(comparison) => comparison::holds(&records, comparison, notation),
        };
        let Scan { violation, unreadable, compared } = scan(rule.notation.unwrap_or(Notation::Dotted));
        let subject = format!("The invariant {}", self.name);
        let remedy = format!("Correct the value, or set `target.invariants.{}.numbers`.", self.name);
        let unknown = |summary: String| Report::unknown(self.name(), Class::Inconclusive, summary);
        let is_ambiguous = || {
            let decimal = scan(Notation::Decimal);
            rule.notation.is_none() && decimal.violation.is_none() && decimal.unreadable.is_none()
        };
        let mut shortfall = None;
        let mut report = match (violation, unreadable) {
            (Some(violation), _) if is_ambiguous() => Report {
                explanation: explain(run, &violation),
                ..unknown(format!("{subject} holds for decimal fractions, but not for dotted numbers. {remedy}"))
            },
            (Some(violation), _) => Report {
                explanation: explain(run, &violation),
                ..Report::invalid(self.name(), format!("{subject} is violated: {}.", violation.summary))
            },
            (None, Some((record, name))) => Report {
                explanation: vec![record.to_string()],
                ..unknown(format!("{subject} needs a number, but got {}. {remedy}", record.show(&[name])))
            },
            (None, None) => match all.dropped.iter().find(has_values) {
                Some(record) => unknown(format!("{subject} is unchecked {}.", limit_reached(record))),
                None => {
                    // A single node has no peer to agree with.
                    let lacks_peer = compared == Some(0) && all.nodes > 1;
                    if records.is_empty() {
                        let names = text::list(&names, usize::MAX);
                        let selected = if rule.filter.is_empty() { "" } else { " that `where` selects" };
                        shortfall = Some(format!("{subject} had no input: no node reported {names}{selected}."));
                    } else if lacks_peer {
                        shortfall = Some(format!("{subject} had no input: it never compared two nodes."));
                    }
                    let count = text::count(records.len(), "record");
                    Report::valid(self.name(), format!("{subject} holds in {count}."))
                }
            },
        };
        report.set_metric("records", records.len() as f64);
        (report, shortfall)
    }
}

/// Checks the terms of `target.role`. It reports only a problem, because the scenario did not ask for it.
struct Terms;

impl Checker for Terms {
    fn name(&self) -> &'static str {
        "terms"
    }

    fn about(&self) -> &'static str {
        "no node's term decreases, and no node is elected twice in one term: any operations"
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn examine(&self, run: &Run<'_>, _: &Settings) -> Examination {
        let all = Records::read(run);
        // Any other term may be an identifier without an order.
        let has_term = |record: &&Record<'_>| {
            record.leads.is_some() && record.get(TERM).is_some_and(|term| term.parse::<u64>().is_ok())
        };
        let records: Vec<_> = all.records.iter().filter(has_term).collect();
        let rule = Monotonic { value: TERM.into(), by: Vec::new(), per_node: true, is_implied: true };
        let violation = monotonic::scan(run, &records, &rule, Notation::Dotted).violation;
        let examination = match (violation, all.dropped.iter().find(has_term)) {
            (Some(violation), _) => {
                let mut report = Report::invalid(self.name(), format!("A term went back: {}.", violation.summary));
                report.explanation = explain(run, &violation);
                report.explanation.push("If that is allowed, set `target.role.monotonic_terms: false`.".into());
                Examination::new(report)
            }
            (None, Some(record)) => {
                let summary = format!("Terms are unchecked {}.", limit_reached(record));
                Examination::new(Report::unknown(self.name(), Class::Inconclusive, summary))
            }
            (None, None) => Examination::silent(self.name()),
        };
        // A target need not have terms.
        examination.with(Evidence::new(Obligation::Input { checker: self.name().into() }, None))
    }
}

fn limit_reached(dropped: &Record<'_>) -> String {
    format!("after {}, when {} exceeded the limit of {MAX_RECORDS} records", dropped.time, printable(dropped.node))
}

/// Quotes the records of a violation, and lists the faults between them.
fn explain(run: &Run<'_>, violation: &Violation<'_>) -> Vec<String> {
    let from = violation.earlier.unwrap_or(violation.record).time;
    let quoted = violation.earlier.into_iter().chain([violation.record]).map(ToString::to_string);
    quoted.chain(text::faults(run, from, violation.record.time)).collect()
}
