//! SARIF 2.1.0 output, which code hosts show as findings in the program's source or on the scenario file.

use std::collections::BTreeMap;

use duress_checker_api::Verdict;
use serde_json::{Value, json};

use super::{CiRun, outcome_name, percent_encode};

/// The maximum number of results that code hosts accept per file.
const MAX_RESULTS: usize = 5_000;
/// Code hosts truncate longer messages.
const MAX_MESSAGE_CHARS: usize = 1_000;

/// Renders the checks that are not valid as SARIF. `version` is the version of Duress.
pub fn sarif(all: &[CiRun], version: &str) -> Value {
    let bad = |ci_run: &&CiRun| ci_run.verdict() != Verdict::Valid;
    let mut rules: BTreeMap<&str, usize> = BTreeMap::new();
    for check in all.iter().flat_map(|ci_run| &ci_run.checks).filter(|check| check.verdict != Verdict::Valid) {
        rules.entry(&check.name).or_default();
    }
    rules.values_mut().enumerate().for_each(|(at, index)| *index = at);
    let results: Vec<Value> =
        all.iter().filter(bad).flat_map(|ci_run| results(ci_run, &rules)).take(MAX_RESULTS).collect();
    let rule = |name: &&str| {
        json!({
            "id": format!("duress/{name}"),
            "name": name,
            "shortDescription": { "text": format!("The {name} check failed or was inconclusive") },
            "fullDescription": { "text": format!("The {name} check found a violation, or could not reach a verdict.") },
            "help": { "text": "Run `duress list checkers` for a description of each checker." },
        })
    };
    json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": { "driver": {
                "name": "Duress",
                "semanticVersion": version,
                "rules": rules.keys().map(rule).collect::<Vec<_>>(),
            }},
            "results": results,
        }],
    })
}

fn results(ci_run: &CiRun, rules: &BTreeMap<&str, usize>) -> Vec<Value> {
    let location = physical_location((&ci_run.file, ci_run.line.max(1)));
    let step =
        |point: &String| json!({ "location": { "physicalLocation": location, "message": { "text": clip(point) } } });
    let steps: Vec<Value> = ci_run.counterexample.iter().map(step).collect();
    let bad = ci_run.checks.iter().filter(|check| check.verdict != Verdict::Valid);
    let result = |check: &super::CiCheck| {
        let replay = if ci_run.replay.is_empty() { String::new() } else { format!("\nRerun: {}", ci_run.replay) };
        let mut result = json!({
            "ruleId": format!("duress/{}", check.name),
            "ruleIndex": rules[check.name.as_str()],
            "level": if check.is_error() { "error" } else { "warning" },
            "message": { "text": format!("{}: {}{replay}", ci_run.name, clip(&check.message())) },
            "locations": [{ "physicalLocation": physical_location(check.location(ci_run)) }],
            // A stable fingerprint deduplicates findings across runs.
            "partialFingerprints": { "duress/v1": format!("{}/{}", ci_run.name, check.name) },
            "properties": { "outcome": outcome_name(check.class), "seed": ci_run.seed },
        });
        if check.verdict == Verdict::Invalid && !steps.is_empty() {
            result["codeFlows"] = json!([{ "threadFlows": [{ "locations": steps }] }]);
        }
        result
    };
    bad.map(result).collect()
}

fn physical_location((file, line): (&str, usize)) -> Value {
    json!({ "artifactLocation": { "uri": uri(file) }, "region": { "startLine": line } })
}

fn clip(text: &str) -> String {
    text.chars().take(MAX_MESSAGE_CHARS).collect()
}

/// A path as a URI reference. Relative paths stay relative.
fn uri(file: &str) -> String {
    percent_encode(file.trim_start_matches("./"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn findings_have_scenario_location_and_counterexample() {
        let sarif = super::sarif(&super::super::examples(), "1.2.3");
        let run = &sarif["runs"][0];
        let results = run["results"].as_array().unwrap();
        assert_eq!(results.len(), 2, "valid checks produce no findings");
        for result in results {
            let rule = &run["tool"]["driver"]["rules"][result["ruleIndex"].as_u64().unwrap() as usize];
            assert_eq!(rule["id"], result["ruleId"]);
        }
        let location = &results[0]["locations"][0]["physicalLocation"];
        assert_eq!(
            (&location["artifactLocation"]["uri"], &location["region"]["startLine"]),
            (&"examples/atc.yaml".into(), &3.into())
        );
        assert_eq!(results[0]["codeFlows"][0]["threadFlows"][0]["locations"].as_array().unwrap().len(), 2);
        assert_eq!([&results[0]["level"], &results[1]["level"]], ["error", "warning"]);
        assert_eq!(super::uri("./a b%.yaml"), "a%20b%25.yaml");
    }
}
