//! A set to which unique elements are added, and which is read at the end from every node.
//!
//! | element | means |
//! |---|---|
//! | acknowledged | its add succeeded |
//! | lost | acknowledged, and in no node's final read |
//! | stale | acknowledged, in one node's final read and missing in another's |
//! | unexpected | read, but never added, or its add definitely failed |
//! | recovered | its add was indeterminate, and it is present |
//! | never read | its add was indeterminate, and it is absent |

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{AnomalyKind, Checker, Class, Reads, Report, Run, Settings, Table, recovery, text};
use duress_core::history::{Function, Host, Operation, Outcome, Phase, Value};
use duress_core::plugin::{Opt, Opts};

/// Maximum number of elements listed.
const MAX_LISTED: usize = 12;

/// Checks that no acknowledged element is lost and no element appears from nowhere.
#[derive(Clone, Copy, Debug)]
pub struct Set {
    /// Every node must have every acknowledged element at the end; otherwise stale nodes are only
    /// reported.
    pub require_convergence: bool,
    /// The number of trailing nodes that are witnesses: they store no elements and serve no clients.
    pub witnesses: usize,
}

/// A summary of one element's adds.
#[derive(Clone, Copy)]
struct ElementAdds {
    /// Position of the first invocation.
    invoked: usize,
    /// Position of the first acknowledgement, and the operation.
    acknowledged: Option<(usize, usize)>,
    /// Some add of it may have happened.
    possible: bool,
}

/// A final read.
struct ReplicaRead<'a> {
    operation: usize,
    invoked: usize,
    elements: BTreeSet<&'a Value>,
}

const CONVERGENCE: Opt = Opt::flag(
    "require_convergence",
    true,
    "Whether every node must have every acknowledged element at the end; otherwise stale nodes are only reported.",
);

impl Checker for Set {
    fn name(&self) -> &'static str {
        "set-replicas"
    }

    fn about(&self) -> &'static str {
        "final reads from every node of a run contain all acknowledged elements: add x, read -> all"
    }

    fn options(&self) -> &'static [Opt] {
        &[CONVERGENCE]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        Some(Box::new(Set { require_convergence: options.flag(CONVERGENCE.name), ..*self }))
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let unsupported =
            run.operations.iter().filter(|o| !is_set_operation(o) && !o.op.is_probe()).collect::<Vec<_>>();
        let added = added(run);
        let unexpected = unexpected(run, &added);
        let (finals, refused) = finals(run);
        let acknowledged = added.values().filter(|a| a.acknowledged.is_some()).count();

        let mut lost = Vec::new();
        let mut stale: BTreeMap<&Host, Vec<&Value>> = BTreeMap::new();
        let mut recovered = 0;
        let mut never_read = 0;
        for (element, add) in &added {
            let present = finals.values().any(|read| read.elements.contains(element));
            match add.acknowledged {
                Some((at, _)) => {
                    // A read that began before the acknowledgement need not show the element.
                    let mut later_reads = finals.values().filter(|read| read.invoked > at).peekable();
                    if !present && later_reads.peek().is_some() && later_reads.count() == finals.len() {
                        lost.push(*element);
                        continue;
                    }
                    for (node, read) in &finals {
                        if read.invoked > at && !read.elements.contains(element) {
                            stale.entry(node).or_default().push(element);
                        }
                    }
                }
                None if !add.possible || finals.is_empty() => {}
                None if present => recovered += 1,
                None => never_read += 1,
            }
        }
        let nodes = run.header.as_ref().map_or(&[][..], |header| &header.nodes);
        let replicas = &nodes[..nodes.len().saturating_sub(self.witnesses)];
        let outside = duress_core::history::admin::non_members(run.events);
        let replicas: Vec<&Host> = replicas.iter().filter(|node| !outside.contains(node)).collect();
        let unread: Vec<&Host> = replicas.iter().copied().filter(|node| !finals.contains_key(node)).collect();
        let stale_count = stale.values().flatten().collect::<BTreeSet<_>>().len();
        let findings = ReplicaFindings {
            run,
            added: &added,
            finals: &finals,
            lost: &lost,
            stale: &stale,
            stale_count,
            unexpected: &unexpected,
        };

        let elements = text::count(acknowledged, "acknowledged element");
        let reads = text::count(finals.len(), "node");
        let doubt = (!lost.is_empty() && unexpected.is_empty()).then(|| findings.doubt()).flatten();
        let mut report = if let Some(doubt) = &doubt {
            let missing = text::count(lost.len(), "acknowledged element");
            Report::unknown(self.name(), Class::Inconclusive, format!("Cannot prove the loss of {missing}: {doubt}"))
        } else if !lost.is_empty() || !unexpected.is_empty() || (self.require_convergence && stale_count > 0) {
            let mut report = Report::invalid(self.name(), findings.summary(acknowledged));
            report.core = findings.core().unwrap_or_default();
            report
        } else if let Some(first) = unsupported.first() {
            Report::unknown(self.name(), Class::Inconclusive, text::unsupported("a set", unsupported.len(), first))
        } else if finals.is_empty() {
            let class = if refused > 0 { Class::Unavailable } else { Class::Inconclusive };
            let reason = if refused > 0 { "every final read failed" } else { "there were no final reads" };
            Report::unknown(self.name(), class, format!("Cannot check for lost elements: {reason}."))
        } else if self.require_convergence && !unread.is_empty() {
            let class = if refused > 0 { Class::Unavailable } else { Class::Inconclusive };
            let names: Vec<&str> = unread.iter().map(|node| node.as_str()).collect();
            Report::unknown(self.name(), class, format!("No final read succeeded on {}.", text::list(&names, 9)))
        } else {
            Report::valid(self.name(), format!("None of {elements} is missing from the final reads of {reads}."))
        };
        if doubt.is_none() {
            findings.explain(&mut report);
        }
        findings.duplicates().into_iter().for_each(|caveat| report.caveats.push(caveat));
        let last_read = finals.values().map(|read| read.invoked).max();
        let before_reads = added.values().filter_map(|add| add.acknowledged).filter(|(at, _)| Some(*at) < last_read);
        report.cover("elements read back", before_reads.count(), acknowledged);
        report.cover("replicas read", replicas.len() - unread.len(), replicas.len());
        if !unread.is_empty() && !self.require_convergence && !finals.is_empty() {
            let names: Vec<&str> = unread.iter().map(|node| node.as_str()).collect();
            report.explanation.push(format!("No final read succeeded on {}.", text::list(&names, 9)));
        }
        for (name, value) in [
            ("attempted", added.len()),
            ("acknowledged", acknowledged),
            ("recovered", recovered),
            ("never_read", never_read),
            ("final_reads", finals.len()),
        ] {
            report.set_metric(name, value as f64);
        }
        report.count(AnomalyKind::Lost, lost.len());
        report.count(AnomalyKind::Stale, stale_count);
        report.count(AnomalyKind::Unexpected, unexpected.len());
        let mut report = recovery::allow_for_backlog(report, run.events);
        report.tables.push(Table {
            title: "Final reads".into(),
            columns: vec!["node".into(), "elements".into(), "stale".into()],
            rows: finals
                .iter()
                .map(|(node, read)| {
                    let stale = stale.get(node).map_or(0, Vec::len);
                    vec![node.to_string(), read.elements.len().to_string(), stale.to_string()]
                })
                .collect(),
        });
        report
    }
}

struct ReplicaFindings<'f, 'r> {
    run: &'f Run<'r>,
    added: &'f BTreeMap<&'f Value, ElementAdds>,
    finals: &'f BTreeMap<&'f Host, ReplicaRead<'f>>,
    lost: &'f [&'f Value],
    stale: &'f BTreeMap<&'f Host, Vec<&'f Value>>,
    stale_count: usize,
    unexpected: &'f [(&'f Value, usize)],
}

impl ReplicaFindings<'_, '_> {
    fn summary(&self, acknowledged: usize) -> String {
        let mut parts = Vec::new();
        if !self.lost.is_empty() {
            let elements = text::count(acknowledged, "acknowledged element");
            parts.push(format!("{} of {elements} lost", self.lost.len()));
        }
        if !self.unexpected.is_empty() {
            parts.push(format!("{} read but never added", text::count(self.unexpected.len(), "element")));
        }
        if self.stale_count > 0 {
            parts.push(format!("{} missing on some nodes", text::count(self.stale_count, "acknowledged element")));
        }
        format!("{}.", text::list(&parts, 3))
    }

    /// The operations that show one anomaly. The last missing element is chosen, because it is nearest to the loss.
    fn core(&self) -> Option<Vec<usize>> {
        let (missing, read) = if !self.lost.is_empty() {
            (self.lost, self.finals.values().next()?)
        } else if let Some((_, read)) = self.unexpected.first() {
            return Some(vec![*read]);
        } else {
            let (node, elements) = self.stale.first_key_value()?;
            (&elements[..], &self.finals[node])
        };
        let (_, add) = missing.iter().filter_map(|element| self.added[element].acknowledged).max()?;
        Some(vec![add, read.operation])
    }

    /// Why the final reads may be only one page of the set.
    fn doubt(&self) -> Option<String> {
        let is_present = |element| self.finals.values().any(|read| read.elements.contains(element));
        let acknowledged = self.added.iter().filter_map(|(element, adds)| {
            Some((self.run.operations[adds.acknowledged?.1].completed_at()?, is_present(element)))
        });
        let size = self.finals.values().map(|read| read.elements.len()).max()?;
        super::pages::doubt(self.run, size, acknowledged.collect())
    }

    /// Describes the elements that a final read lists more than once.
    fn duplicates(&self) -> Option<String> {
        let mut repeated = BTreeSet::new();
        for last in self.finals.values() {
            let listed = read(&self.run.operations[last.operation]).filter(|all| all.len() > last.elements.len());
            let mut seen = BTreeSet::new();
            repeated.extend(listed.into_iter().flatten().filter(|element| !seen.insert(*element)));
        }
        let first = repeated.first()?;
        let count = text::count(repeated.len(), "element");
        Some(format!(
            "The final reads list {count} more than once, such as {first}. A set allows duplicates; the job-queue workload \
             checks them."
        ))
    }

    fn explain(&self, report: &mut Report) {
        for element in self.lost.iter().take(MAX_LISTED) {
            let Some((_, by)) = self.added[element].acknowledged else { continue };
            let operation = &self.run.operations[by];
            let node = operation.node.as_ref().map_or(String::new(), |node| format!(" by {node}"));
            let nodes: Vec<&str> = self.finals.keys().map(|node| node.as_str()).collect();
            let at = operation.completed_at().unwrap_or_default();
            report.explanation.push(format!(
                "lost: {element}, added by {}, acknowledged{node} at {at}, is missing from all final reads ({}).",
                text::invoker(operation),
                text::list(&nodes, 9)
            ));
        }
        if self.lost.len() > MAX_LISTED {
            report.explanation.push(format!("lost: {} more.", self.lost.len() - MAX_LISTED));
        }
        for (element, read) in self.unexpected.iter().take(MAX_LISTED) {
            let operation = &self.run.operations[*read];
            let reason = if self.added.contains_key(element) {
                "no add of that element can have succeeded"
            } else {
                "it was never added"
            };
            let at = operation.completed_at().unwrap_or_default();
            report
                .explanation
                .push(format!("unexpected: {element} was read by {} at {at}, but {reason}.", text::invoker(operation)));
        }
        for (node, elements) in self.stale {
            let at = self.run.operations[self.finals[node].operation].completed_at().unwrap_or_default();
            let names: Vec<String> = elements.iter().map(ToString::to_string).collect();
            report.explanation.push(format!(
                "stale: {node} is missing {} at {at} that other nodes have: {}.",
                text::count(elements.len(), "acknowledged element"),
                text::list(&names, MAX_LISTED)
            ));
        }
    }
}

fn added<'r>(run: &'r Run<'_>) -> BTreeMap<&'r Value, ElementAdds> {
    let mut added: BTreeMap<&Value, ElementAdds> = BTreeMap::new();
    for (at, (operation, span)) in run.operations.iter().zip(&run.spans).enumerate() {
        if operation.op.f != Function::Add {
            continue;
        }
        let element = &operation.op.value;
        let this =
            added.entry(element).or_insert(ElementAdds { invoked: span.invoked, acknowledged: None, possible: false });
        this.possible |= operation.outcome != Outcome::Fail;
        if let (Outcome::Ok, Some(completed)) = (operation.outcome, span.completed)
            && this.acknowledged.is_none_or(|(earlier, _)| completed < earlier)
        {
            this.acknowledged = Some((completed, at));
        }
    }
    added
}

/// Whether an operation and its result are well-formed for a set.
fn is_set_operation(operation: &Operation) -> bool {
    match (&operation.op.f, operation.outcome) {
        (Function::Add, _) => true,
        (Function::Read, Outcome::Ok) => read(operation).is_some(),
        (Function::Read, _) => true,
        _ => false,
    }
}

/// The elements that a successful read of the set gave.
fn read(operation: &Operation) -> Option<&[Value]> {
    match (&operation.op.f, operation.outcome, &operation.result) {
        (Function::Read, Outcome::Ok, Some(elements)) => elements.as_elements(),
        _ => None,
    }
}

/// Elements that were read but can't be there, each with the first operation that read it.
fn unexpected<'r>(run: &'r Run<'_>, added: &BTreeMap<&Value, ElementAdds>) -> Vec<(&'r Value, usize)> {
    let mut first: BTreeMap<&Value, usize> = BTreeMap::new();
    for (at, operation) in run.operations.iter().enumerate() {
        let completed = run.spans[at].completed;
        for element in read(operation).unwrap_or_default() {
            let possible = added.get(element).is_some_and(|a| a.possible && completed.is_some_and(|c| a.invoked < c));
            if !possible {
                first.entry(element).or_insert(at);
            }
        }
    }
    first.into_iter().collect()
}

/// The last successful final read of each node, and the number of unsuccessful ones. A read belongs to the responding
/// node if known, otherwise to the contacted node.
fn finals<'a>(run: &'a Run<'_>) -> (BTreeMap<&'a Host, ReplicaRead<'a>>, usize) {
    let mut finals = BTreeMap::new();
    let mut refused = 0;
    for (at, (operation, span)) in run.operations.iter().zip(&run.spans).enumerate() {
        if operation.op.f != Function::Read || run.phase_at(span.invoked) < Phase::Final {
            continue;
        }
        let node = operation.node.as_ref().or(operation.client.as_ref().map(|client| &client.node));
        match (read(operation), node) {
            (Some(elements), Some(node)) => {
                let elements = elements.iter().collect();
                finals.insert(node, ReplicaRead { operation: at, invoked: span.invoked, elements });
            }
            _ => refused += 1,
        }
    }
    (finals, refused)
}
