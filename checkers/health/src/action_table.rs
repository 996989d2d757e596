//! The table of actions, membership changes and other lasting faults, with their evidence.

use duress_checker_api::{FaultSpan, Table, text};

/// The maximum number of rows. The history has the evidence of every fault.
const MAX_ROWS: usize = 200;

/// One row for each fault that was injected. `None` if there is none.
pub(crate) fn table<'a>(faults: impl Iterator<Item = &'a FaultSpan>) -> Option<Table> {
    let rows: Vec<Vec<String>> =
        faults.filter(|fault| !fault.hosts.is_empty()).filter_map(row).take(MAX_ROWS).collect();
    let columns = ["fault", "start", "took", "evidence"].map(Into::into).into();
    (!rows.is_empty()).then(|| Table { title: "Actions".into(), columns, rows })
}

fn row(fault: &FaultSpan) -> Option<Vec<String>> {
    let start = fault.start?;
    let evidence = fault.evidence.iter().map(|evidence| match evidence.proven {
        true => evidence.what.clone(),
        false => format!("NOT VERIFIED: {}", evidence.what),
    });
    Some(vec![
        format!("{} {}", fault.fault, fault.what),
        format!("{:.1} s", start.seconds()),
        fault.end.map_or("unfinished".into(), |end| text::span(text::between(start, end))),
        evidence.collect::<Vec<_>>().join("; "),
    ])
}
