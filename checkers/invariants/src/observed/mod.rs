//! Invariants on a program's own state: rules over the values that its nodes log or report when polled.
//!
//! - `record` defines how the values are stored in a history.
//! - `rule` declares and parses `target.invariants`.
//! - `monotonic` and `comparison` search the records for a violation, and `number` orders values.
//! - `restarts` decides which values a restart may lose.
//! - `evidence` decides whether every node has given records.
//!
//! Each invariant is a checker of its own, whose signature is the invariant's name. A target whose roles have terms
//! also gets the checker `terms`, which requires that a node's term never decreases.

mod comparison;
mod evidence;
mod monotonic;
mod number;
mod record;
mod restarts;
mod rule;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Class, Obligation, Reads, Report, Run, Settings, text};
use duress_core::plugin::Opts;
use smol_str::SmolStr;

use self::evidence::Gaps;
use self::number::Notation;
pub use self::record::{Entry, LOG_SOURCE, MAX_RECORDS, Reading, ready_fact, start_fact};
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
        vec![Obligation::Polls, Obligation::Invariant { name: self.name.to_string() }]
    }

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let (mut examination, gaps) = match &self.rule {
            Ok(rule) => self.check_rule(run, rule),
            Err(error) => {
                (Report::unknown(self.name(), Class::Inconclusive, format!("Invalid rule: {error}.")), Gaps::default())
            }
        };
        let name = &self.name;
        let sentence = |predicate: &str, clauses: Vec<String>| {
            (!clauses.is_empty()).then(|| format!("The invariant {name} {predicate}: {}.", clauses.join("; ")))
        };
        let Gaps { unanswered, missing, excused } = gaps;
        let unanswered = sentence("lacks evidence", unanswered);
        let missing = sentence("lacks input", missing);
        // The first shortfall becomes the summary.
        examination.explanation.extend(missing.clone().filter(|_| unanswered.is_some()));
        sentence("is checked only in part", excused).into_iter().for_each(|caveat| examination.caveats.push(caveat));
        (examination.with_signature(name.to_string()))
            .with(Evidence::new(Obligation::Polls, unanswered))
            .with(Evidence::new(Obligation::Invariant { name: name.to_string() }, missing))
    }
}

impl Invariant {
    /// Applies the rule. Only a rule that holds has gaps.
    fn check_rule(&self, run: &Run<'_>, rule: &Rule) -> (Report, Gaps) {
        let all = Records::read(run);
        let names = rule.names();
        let records: Vec<_> = all.records.iter().filter(|record| record.has(&names) && rule.selects(record)).collect();
        let scan = |notation| match &rule.condition {
            Condition::NeverDecreases(monotonic) => monotonic::scan(run, &records, monotonic, notation),
            Condition::Agree { value, at } => comparison::agree(run, &records, value, at),
            Condition::OneNodePer(key) => comparison::one_node_per(&records, key),
            Condition::Holds(comparison) => comparison::holds(&records, comparison, notation),
        };
        let (mut scan, other_reading) = read(rule, &scan);
        if all.entries.is_empty() {
            // Earlier releases did not record that a value was reported again.
            let polled = records.iter().filter(|record| record.source != LOG_SOURCE);
            polled.filter(|_| matches!(rule.condition, Condition::NeverDecreases(_))).for_each(|one| scan.compare(one));
        }
        let subject = format!("The invariant {}", self.name);
        let remedy = format!("Correct the value, or set `target.invariants.{}.numbers`.", self.name);
        let unknown = |summary: String| Report::unknown(self.name(), Class::Inconclusive, summary);
        let mut gaps = Gaps::default();
        let mut examination = if let Some((holds, fails, violation)) = other_reading {
            unknown(format!("{subject} holds for {holds}, but not for {fails}. {remedy}"))
                .with_explanation(explain(run, &violation))
        } else if let Some(violation) = scan.violation {
            Report::invalid(self.name(), format!("{subject} is violated: {}.", violation.summary))
                .with_explanation(explain(run, &violation))
                .at(Some(violation.record.time))
        } else if let Some((record, name)) = scan.unreadable {
            let value = if record.get(name).is_some() { record.show(&[name]) } else { name.into() };
            unknown(format!("{subject} needs a number, but got {value}. {remedy}"))
                .with_explanation(vec![record.to_string()])
        } else if let Some(doubt) = scan.doubt {
            let remedy = "If the node was still loading its state, make `target.ready` wait for that.";
            unknown(format!("{subject} may be violated: {}, just after it became ready. {remedy}", doubt.summary))
                .with_explanation(explain(run, &doubt))
        } else if let Some(record) = all.dropped.iter().find(|record| record.has(&names)) {
            unknown(format!("{subject} is unchecked {}.", limit_reached(record)))
        } else {
            gaps = evidence::gaps(run, &all, rule, &records, &scan.compared);
            Report::valid(self.name(), format!("{subject} holds in {}.", text::count(records.len(), "record")))
        };
        examination.set_metric("records", records.len() as f64);
        (examination, gaps)
    }
}

/// The names of a reading in which a rule holds and of one in which it fails, with the violation.
type Disagreement<'a> = (&'static str, &'static str, Violation<'a>);

/// Scans the records in the rule's notation. Without one, text such as `3.10` has two readings, which must agree.
fn read<'a>(rule: &Rule, scan: &dyn Fn(Notation) -> Scan<'a>) -> (Scan<'a>, Option<Disagreement<'a>>) {
    const DOTTED: &str = "dotted numbers";
    const DECIMAL: &str = "decimal fractions";
    let mut dotted = scan(rule.notation.unwrap_or(Notation::Dotted));
    if rule.notation.is_some() || matches!(rule.condition, Condition::Agree { .. } | Condition::OneNodePer(_)) {
        return (dotted, None);
    }
    let decimal = scan(Notation::Decimal);
    match (dotted.unreadable, decimal.unreadable) {
        (None, Some(_)) => return (dotted, None),
        (Some(_), None) => return (decimal, None),
        _ => {}
    }
    let disagreement = match decimal.violation {
        None => dotted.violation.take().map(|violation| (DECIMAL, DOTTED, violation)),
        Some(violation) => dotted.violation.is_none().then_some((DOTTED, DECIMAL, violation)),
    };
    (Scan { doubt: dotted.doubt.or(decimal.doubt), ..dotted }, disagreement)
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

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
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
                report.at(Some(violation.record.time))
            }
            (None, Some(record)) => {
                let summary = format!("Terms are unchecked {}.", limit_reached(record));
                Report::unknown(self.name(), Class::Inconclusive, summary)
            }
            (None, None) => Report::silent(self.name()),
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
