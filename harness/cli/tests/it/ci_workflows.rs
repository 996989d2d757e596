//! The example workflows for GitHub Actions and GitLab CI.

use std::process::Command;

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, finish, printed, root};

/// The example uses the action as a local one, so that actionlint checks the action's inputs and outputs too.
#[requires("actionlint")]
#[test]
fn actionlint_accepts_the_github_workflows() {
    let here = Workspace::new();
    let read = |file| std::fs::read_to_string(root().join(file)).unwrap();
    let example = read("examples/ci/github.yml").replace(concat!("OWNER/duress@v", env!("CARGO_PKG_VERSION")), "./");
    for folder in [".git", ".github/workflows"] {
        std::fs::create_dir_all(here.path(folder)).unwrap();
    }
    here.write("action.yml", &read("action.yml"));
    here.write(".github/workflows/example.yml", &example);
    for workflow in [".github/workflows/ci.yml", ".github/workflows/release.yml"] {
        here.write(workflow, &read(workflow));
    }
    let mut command = Command::new("actionlint");
    command.current_dir(here.path(""));
    let output = finish(command);
    assert!(output.status.success(), "{}", printed(&output));
}

#[test]
fn attachments_are_relative_to_the_gitlab_project() {
    let here = Workspace::new();
    let mut command = crate::support::duress(&["run", "--backend", "sim", "--seed", "1", "--junit", "../junit.xml"]);
    std::fs::create_dir(here.path("tests")).unwrap();
    command.arg(root().join("examples/atc-split-brain.yaml")).args(["--runs-dir", "runs"]);
    command.current_dir(here.path("tests")).env("CI_PROJECT_DIR", here.path(""));
    let output = finish(command);
    assert!(here.read("junit.xml").contains("[[ATTACHMENT|tests/runs/"), "{}", printed(&output));
}

/// The files that actionlint does not cover use only known keys, and each step has an action or a command.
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
    let action = known(
        &["name", "description", "runs"],
        json!({ "name": {}, "description": {}, "author": {}, "branding": {},
        "inputs": {}, "outputs": {}, "runs": known(&["using", "steps"], json!({ "using": { "const": "composite" }, "steps": steps })) }),
    );
    // Every other top-level key is a job. A job has no variables, because they would override the user's.
    let script = json!({ "type": ["array", "string"] });
    let job = known(
        &[],
        json!({ "image": {}, "stage": {}, "script": script, "before_script": script, "after_script": script,
        "cache": {}, "artifacts": {}, "rules": { "items": known(&["if"], json!({ "if": {} })) }, "parallel": {}, "needs": {}, "extends": {}, "timeout": {},
        "tags": {}, "interruptible": {}, "retry": {}, "allow_failure": {} }),
    );
    let gitlab = json!({ "type": "object", "properties": { "stages": {}, "variables": texts, "default": {}, "include": {}, "workflow": {} },
        "additionalProperties": job });
    for (file, schema) in [("action.yml", action), ("examples/ci/gitlab.yml", gitlab)] {
        let text = std::fs::read_to_string(root().join(file)).unwrap();
        let workflow: Value = serde_yaml::from_str(&text).unwrap();
        let validator = jsonschema::validator_for(&schema).unwrap();
        let failures: Vec<String> =
            validator.iter_errors(&workflow).map(|e| format!("{}: {e}", e.instance_path())).collect();
        assert!(failures.is_empty(), "{file}: {}", failures.join("\n"));
    }
}
