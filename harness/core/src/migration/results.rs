//! A run's `results.json` and `run.json` from before they had a format.
//!
//! A report had its coverage, its limit and its counts among its metrics. Early results have their anomalies only in a
//! table, and their caveats only in an explanation.

use serde_json::{Map, Value, json};

use super::{items, names, rename, take};

const ANOMALY_COLUMNS: [&str; 6] = ["anomaly", "count", "violates", "prohibited", "cycle", "lines"];

/// Upgrades a `results.json` without a format.
pub fn upgrade(results: &mut Value) {
    if !results.is_object() || results.get("format").is_some() {
        return;
    }
    let mut anomalies = Vec::new();
    let mut caveats = Vec::new();
    for report in items(results, "reports") {
        anomalies.extend(anomalies_in_table(report));
        caveats.extend(texts(&report["explanation"]).filter(|line| is_caveat(line)).map(Value::from));
        upgrade_report(report);
    }
    for (field, found) in [("anomalies", anomalies), ("caveats", caveats)] {
        if results.get(field).is_none() {
            results[field] = found.into();
        }
    }
    for unmet in items(results, "unmet") {
        if let Some(Value::String(kind)) = unmet.pointer_mut("/obligation/fault") {
            *kind = names::current(kind).to_owned();
        }
    }
}

/// Upgrades the `run.json` of a real run.
pub fn upgrade_run_summary(summary: &mut Value) {
    rename(summary, &[("incidents", "mishaps")]);
}

fn upgrade_report(report: &mut Value) {
    for bar in items(report, "bars") {
        rename(bar, &[("holder", "who")]);
    }
    let Some(Value::Object(mut metrics)) = take(report, "figures") else { return };
    let whole = |number: Value| number.as_f64().unwrap_or_default() as u64;
    let is_out_of_time = metrics.remove("out_of_time").is_some();
    if metrics.remove("given_up").is_some() {
        report["limit"] = if is_out_of_time { "time" } else { "memory" }.into();
    }
    let supported = metrics.remove("supported_operations").map_or(0, whole);
    if metrics.remove("unfit").is_some() {
        report["supported_operations"] = supported.into();
    }
    let mut coverage = Vec::new();
    let mut counts = Map::new();
    for name in metrics.keys().cloned().collect::<Vec<_>>() {
        if let Some(label) = name.strip_prefix("coverage.").and_then(|rest| rest.strip_suffix(".examined")) {
            let examined = metrics.remove(&name).map_or(0, whole);
            let total = metrics.remove(&format!("coverage.{label}.total")).map_or(0, whole);
            coverage.push(json!({"label": label.replace('_', " "), "examined": examined, "total": total}));
        } else if let Some(signature) = counted_signature(&name) {
            counts.insert(signature, metrics.remove(&name).map_or(0, whole).into());
        }
    }
    report["coverage"] = coverage.into();
    report["counts"] = counts.into();
    report["metrics"] = metrics.into();
}

/// The signature of the anomalies that a metric counts.
fn counted_signature(metric: &str) -> Option<String> {
    match metric {
        "unexpected" | "lost" | "duplicated" | "stale" => Some(metric.into()),
        _ => Some(metric.strip_prefix("anomalies_")?.replace('_', "-")),
    }
}

fn is_caveat(line: &str) -> bool {
    line.starts_with("Power losses used the ")
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

fn anomalies_in_table(report: &Value) -> Vec<Value> {
    let tables = report["tables"].as_array().into_iter().flatten();
    let tables = tables.filter(|table| table["title"] == "Anomalies" && table["columns"] == json!(ANOMALY_COLUMNS));
    let rows = tables.filter_map(|table| table["rows"].as_array()).flatten();
    rows.filter_map(|row| anomaly(report, row)).collect()
}

fn anomaly(report: &Value, row: &Value) -> Option<Value> {
    let [name, count, violates, prohibited, cycle, lines] = texts(row).collect::<Vec<_>>()[..] else { return None };
    let is_headline = |line: &str| line.strip_prefix(name).is_some_and(|rest| rest.starts_with([':', ',']));
    let below_headline = texts(&report["explanation"]).skip_while(|line| !is_headline(line)).skip(1);
    Some(json!({
        "checker": report["checker"],
        "type": name,
        "count": count.parse::<u64>().ok()?,
        "violates": violates,
        "prohibited": prohibited == "yes",
        "cycle": cycle.split_whitespace().collect::<Vec<_>>(),
        "lines": lines.split_whitespace().filter_map(|line| line.parse::<u64>().ok()).collect::<Vec<_>>(),
        "explanation": below_headline.map_while(|line| line.strip_prefix("  ")).collect::<Vec<_>>(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_among_the_metrics_of_a_report_gets_fields() {
        let figures = json!({
            "coverage.keys_read_back.examined": 80.0,
            "coverage.keys_read_back.total": 100.0,
            "anomalies_g_single": 2.0,
            "lost": 0.0,
            "given_up": 1.0,
            "out_of_time": 1.0,
            "unfit": 1.0,
            "registers": 3.0,
        });
        let mut results = json!({"reports": [{"figures": figures}]});
        upgrade(&mut results);
        let expected = json!({
            "coverage": [{"label": "keys read back", "examined": 80, "total": 100}],
            "counts": {"g-single": 2, "lost": 0},
            "limit": "time",
            "supported_operations": 0,
            "metrics": {"registers": 3.0},
        });
        assert_eq!(results["reports"][0], expected);
    }
}
