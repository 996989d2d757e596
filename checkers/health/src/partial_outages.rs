//! Measures the outages of each kind of operation, so that reads which succeed cannot hide writes which fail.

use std::time::Duration;

use duress_checker_api::{Report, Table, text};
use smol_str::format_smolstr;

use crate::load::Load;

/// Fewer failures in a row may all have hit one faulty node.
const MIN_REQUESTS: usize = 5;
/// The summary mentions an outage that is twice as long as any of the whole service, and at least this long.
const MIN_NOTABLE: Duration = Duration::from_secs(1);

/// Successive requests of one function that were not served. Times are in nanoseconds.
#[derive(Clone, Copy, Default)]
struct Streak {
    from: u64,
    to: u64,
    requests: usize,
}

impl Streak {
    fn length(self) -> Duration {
        Duration::from_nanos(if self.requests >= MIN_REQUESTS { self.to - self.from } else { 0 })
    }
}

/// The longest streak of each function.
fn longest_streaks(load: &Load<'_>) -> Vec<Streak> {
    let mut current = vec![Streak::default(); load.functions.len()];
    let mut longest = current.clone();
    for request in &load.requests {
        let function = request.function as usize;
        let streak = &mut current[function];
        if request.served || request.ordinary {
            streak.requests = 0;
            continue;
        }
        if streak.requests == 0 {
            streak.from = request.invoked;
        }
        (streak.to, streak.requests) = (request.ended, streak.requests + 1);
        if streak.length() > longest[function].length() {
            longest[function] = *streak;
        }
    }
    longest
}

/// Adds the metrics and the table. `overall` is the longest time in which no request at all was served.
pub(crate) fn report(load: &Load<'_>, overall: Duration, report: &mut Report) {
    let mut rows = Vec::new();
    for (name, streak) in load.functions.iter().zip(longest_streaks(load)) {
        let length = streak.length();
        if length.is_zero() {
            continue;
        }
        report.set_metric(format_smolstr!("{name}_longest_outage_ms"), length.as_secs_f64() * 1e3);
        let start = text::span(Duration::from_nanos(streak.from));
        let span = text::span(length);
        if length >= MIN_NOTABLE && length > overall * 2 {
            report.caveats.push(format!("No `{name}` succeeded for {span} from {start}, while other operations did."));
        }
        rows.push(vec![name.to_string(), start, span, streak.requests.to_string()]);
    }
    if !rows.is_empty() {
        rows.sort();
        let columns = ["operation", "start", "longest outage", "requests"].map(Into::into).into();
        report.tables.push(Table { title: "Outages by operation".into(), columns, rows });
    }
}
