//! The example workflows for GitHub Actions and GitLab CI.

use serde_json::{Value, json};

use crate::support::root;

/// The example workflows use only known keys, and each step has an action or a command.
#[test]
fn workflows_fit_their_hosts() {
    let texts = json!({ "type": "object", "additionalProperties": { "type": ["string", "number", "boolean"] } });
    let known = |required: &[&str], properties: Value| {
        let free = properties.as_object().unwrap().clone();
        json!({ "type": "object", "required": required, "properties": free, "additionalProperties": false })
    };
    let mut step = known(
        &[],
        json!({ "name": {}, "id": {}, "if": {}, "uses": {}, "run": {}, "shell": {}, "with": texts, "env": texts,
        "working-directory": {}, "continue-on-error": {}, "timeout-minutes": {} }),
    );
    step["oneOf"] = json!([{ "required": ["uses"] }, { "required": ["run"] }]);
    let steps = json!({ "type": "array", "minItems": 1, "items": step });
    let job = known(
        &["runs-on", "steps"],
        json!({ "name": {}, "runs-on": { "type": "string" }, "strategy": {}, "needs": {},
        "if": {}, "env": texts, "permissions": {}, "timeout-minutes": {}, "container": {}, "steps": steps }),
    );
    let github = known(
        &["on", "jobs"],
        json!({ "name": {}, "on": {}, "permissions": {}, "env": texts, "concurrency": {},
        "jobs": { "type": "object", "minProperties": 1, "additionalProperties": job } }),
    );
    let action = known(
        &["name", "description", "runs"],
        json!({ "name": {}, "description": {}, "author": {}, "branding": {},
        "inputs": {}, "outputs": {}, "runs": known(&["using", "steps"], json!({ "using": { "const": "composite" }, "steps": steps })) }),
    );
    // Every other top-level key is a job.
    let script = json!({ "type": ["array", "string"] });
    let job = known(
        &[],
        json!({ "image": {}, "stage": {}, "script": script, "before_script": script, "after_script": script,
        "variables": texts, "cache": {}, "artifacts": {}, "rules": {}, "parallel": {}, "needs": {}, "extends": {}, "timeout": {},
        "tags": {}, "interruptible": {}, "retry": {}, "allow_failure": {} }),
    );
    let gitlab = json!({ "type": "object", "properties": { "stages": {}, "variables": texts, "default": {}, "include": {}, "workflow": {} },
        "additionalProperties": job });
    for (file, schema) in [
        (".github/workflows/release.yml", github.clone()),
        ("examples/ci/github.yml", github),
        ("action.yml", action),
        ("examples/ci/gitlab.yml", gitlab),
    ] {
        let text = std::fs::read_to_string(root().join(file)).unwrap();
        let workflow: Value = serde_yaml::from_str(&text).unwrap();
        let validator = jsonschema::validator_for(&schema).unwrap();
        let failures: Vec<String> =
            validator.iter_errors(&workflow).map(|e| format!("{}: {e}", e.instance_path())).collect();
        assert!(failures.is_empty(), "{file}: {}", failures.join("\n"));
    }
}
