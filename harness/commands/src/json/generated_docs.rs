//! Generates `docs/schema/output.json`. The test rewrites the file if `DURESS_WRITE_DOCS` is set.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::*;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/schema/output.json");

fn generate() -> Value {
    let generator = &mut SchemaSettings::draft2020_12().for_serialize().into_generator();
    let reference = |name: &str| json!({ "$ref": format!("#/$defs/{name}") });
    let commands = command_schemas(generator);
    let mut envelope = Envelope::json_schema(generator).to_value();
    envelope["properties"]["schema"]["const"] = SCHEMA_VERSION.into();
    envelope["properties"]["command"]["enum"] = commands.iter().map(|(command, _)| *command).collect();

    // One output is described by several parts, so only the root states that it is an object.
    let mut parts =
        vec![("envelope".to_owned(), envelope), ("error".to_owned(), ErrorOutput::json_schema(generator).into())];
    let mut conditions = vec![reference("envelope")];
    for (command, schema) in commands {
        let name = format!("command-{command}");
        conditions
            .push(json!({ "if": { "properties": { "command": { "const": command } } }, "then": reference(&name) }));
        parts.push((name, schema.into()));
    }
    for (_, part) in &mut parts {
        part.as_object_mut().unwrap().remove("type");
    }
    let mut definitions = generator.take_definitions(true);
    definitions.extend(parts);
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "$id": format!("urn:duress:output:{SCHEMA_VERSION}"),
        "title": "The output of Duress with --json",
        "description": "A result on standard output, or an error on standard error. Later releases may add fields.",
        "type": "object",
        "if": { "required": ["error"] },
        "then": reference("error"),
        "else": { "allOf": conditions },
        "$defs": definitions,
    })
}

#[test]
fn the_schema_matches_the_types() {
    let schema = format!("{:#}\n", generate());
    if std::env::var_os("DURESS_WRITE_DOCS").is_some() {
        std::fs::write(FILE, &schema).unwrap();
    }
    assert!(std::fs::read_to_string(FILE).unwrap() == schema, "{FILE} is stale; run `cargo xtask docs`");
}
