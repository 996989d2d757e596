//! Validates `--json` output against `docs/schema/output.json`.

use std::sync::LazyLock;

use jsonschema::Validator;
use serde_json::Value;

pub(crate) static SCHEMA: LazyLock<(Value, Validator)> = LazyLock::new(|| {
    let mut schema: Value = serde_json::from_str(include_str!("../../../../../docs/schema/output.json")).unwrap();
    // The published schema allows extra fields, but the tests do not. The top-level fields come from several
    // subschemas, so they are closed together.
    close(&mut schema["$defs"]);
    schema["unevaluatedProperties"] = false.into();
    let validator = jsonschema::validator_for(&schema).unwrap();
    (schema, validator)
});

fn close(schema: &mut Value) {
    match schema {
        Value::Object(members) => {
            members.values_mut().for_each(close);
            if members.get("type") == Some(&"object".into()) && members.contains_key("properties") {
                members.entry("additionalProperties").or_insert(false.into());
            }
        }
        Value::Array(items) => items.iter_mut().for_each(close),
        _ => {}
    }
}

#[track_caller]
pub(crate) fn assert_matches_schema(output: &Value) {
    let failures: Vec<String> = SCHEMA.1.iter_errors(output).map(|e| format!("{}: {e}", e.instance_path())).collect();
    assert!(failures.is_empty(), "{}\n{output:#}", failures.join("\n"));
}
