//! SARIF 2.1.0 output, which code hosts show as findings on the scenario file.

use std::collections::BTreeMap;

use duress_checker_api::{Class, Verdict};
use serde_json::{Value, json};

use super::{Told, encoded, word};

/// The maximum number of results that code hosts accept per file.
const RESULTS: usize = 5_000;
/// Code hosts truncate longer messages.
const LONGEST: usize = 1_000;

/// Renders the checks that are not valid as SARIF. `version` is the version of Duress.
pub fn sarif(all: &[Told], version: &str) -> Value {
    let bad = |told: &&Told| told.verdict() != Verdict::Valid;
    let mut rules: BTreeMap<&str, usize> = BTreeMap::new();
    for promise in all.iter().flat_map(|told| &told.promises).filter(|promise| promise.verdict != Verdict::Valid) {
        rules.entry(&promise.name).or_default();
    }
    rules.values_mut().enumerate().for_each(|(at, place)| *place = at);
    let results: Vec<Value> = all.iter().filter(bad).flat_map(|told| results(told, &rules)).take(RESULTS).collect();
    let rule = |name: &&str| {
        json!({
            "id": format!("duress/{name}"),
            "name": name,
            "shortDescription": { "text": format!("A promise that {name} judges was broken, or could not be judged") },
            "help": { "text": "`duress list checkers` says what each judge looks at." },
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

fn results(told: &Told, rules: &BTreeMap<&str, usize>) -> Vec<Value> {
    let place = json!({
        "artifactLocation": { "uri": uri(&told.file) },
        "region": { "startLine": told.line.max(1) },
    });
    let step =
        |point: &String| json!({ "location": { "physicalLocation": place, "message": { "text": clip(point) } } });
    let steps: Vec<Value> = told.story.iter().map(step).collect();
    let bad = told.promises.iter().filter(|promise| promise.verdict != Verdict::Valid);
    let result = |promise: &super::Promise| {
        let again = if told.replay.is_empty() { String::new() } else { format!("\nAgain: {}", told.replay) };
        let mut result = json!({
            "ruleId": format!("duress/{}", promise.name),
            "ruleIndex": rules[promise.name.as_str()],
            "level": if promise.class == Some(Class::Bug) { "error" } else { "warning" },
            "message": { "text": format!("{}: {}{again}", told.name, clip(&promise.summary)) },
            "locations": [{ "physicalLocation": place }],
            // A stable fingerprint deduplicates findings across runs.
            "partialFingerprints": { "duress/v1": format!("{}/{}", told.name, promise.name) },
            "properties": { "outcome": word(promise.class), "seed": told.seed },
        });
        if promise.verdict == Verdict::Invalid && !steps.is_empty() {
            result["codeFlows"] = json!([{ "threadFlows": [{ "locations": steps }] }]);
        }
        result
    };
    bad.map(result).collect()
}

fn clip(text: &str) -> String {
    text.chars().take(LONGEST).collect()
}

/// A path as a URI reference. Relative paths stay relative.
fn uri(file: &str) -> String {
    encoded(file.trim_start_matches("./"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn findings_stand_at_the_scenarios_line_with_their_story() {
        let sarif = super::sarif(&super::super::examples(), "1.2.3");
        let run = &sarif["runs"][0];
        let results = run["results"].as_array().unwrap();
        assert_eq!(results.len(), 2, "valid checks produce no findings");
        for result in results {
            let rule = &run["tool"]["driver"]["rules"][result["ruleIndex"].as_u64().unwrap() as usize];
            assert_eq!(rule["id"], result["ruleId"]);
        }
        let place = &results[0]["locations"][0]["physicalLocation"];
        assert_eq!(
            (&place["artifactLocation"]["uri"], &place["region"]["startLine"]),
            (&"examples/atc.yaml".into(), &3.into())
        );
        assert_eq!(results[0]["codeFlows"][0]["threadFlows"][0]["locations"].as_array().unwrap().len(), 2);
        assert_eq!([&results[0]["level"], &results[1]["level"]], ["error", "warning"]);
        assert_eq!(super::uri("./a b%.yaml"), "a%20b%25.yaml");
    }
}
