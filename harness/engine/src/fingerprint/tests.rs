//! The files whose changes alter the inputs, and those whose changes do not.

use super::*;

const SCENARIO: &str = r#"
name: unrelated
target:
  kind: exec
  here: ROOT/tests
  command: ["{here}/start.sh", "{here}/my server.conf", "--classpath={here}/../lib", "--log={here}/server.log"]
  setup: [{run: [sh, -c, "admin init $MODE $HOME >> {here}/attempts"]}]
  client: {command: [python3, "{here}/client.py", "{here}/jars/*.jar", "ROOT/tests/v*/db"], redis: {read: "tool {key}"}, tls: {ca: ROOT/tests/ca.pem}}
faults: {grudges: [tool]}
checkers: [{command: [./check], here: ROOT/tests}]
"#;

/// Each file with its contents, and the input that covers it.
const FILES: [(&str, &str, Option<&str>); 21] = [
    ("tests/start.sh", "# unrelated\nhelper\nexec \"$(dirname \"$0\")/server\"", Some("{here}/start.sh")),
    ("tests/server", "", Some("{here}/start.sh")),
    ("bin/helper", "", Some("{here}/start.sh")),
    ("tests/my server.conf", "include tuning.conf", Some("{here}/my server.conf")),
    ("tests/tuning.conf", "", Some("{here}/my server.conf")),
    ("tests/client.py", "from protocol.wire import connect", Some("{here}/client.py")),
    ("tests/protocol/wire.py", "", Some("{here}/client.py")),
    ("tests/ca.pem", "", Some("{here}/ca.pem")),
    ("tests/check", "", Some("./check")),
    ("lib/deep/a.jar", "", Some("{here}/../lib")),
    ("bin/admin", "", Some("admin")),
    ("tests/jars/a.jar", "", Some("{here}/jars/*.jar")),
    ("tests/v15/db", "", Some("{here}/v*/db")),
    ("tests/jars/notes", "", None),
    ("bin/tool", "", None),
    ("tests/unrelated", "", None),
    ("tests/attempts", "", None),
    ("tests/server.log", "", None),
    ("lib/runs/kv/20270131T120000Z/history.jsonl", "", None),
    ("lib/shard-1-of-2.json", "", None),
    ("lib/__pycache__/a.pyc", "", None),
];

struct Checkout(tempfile::TempDir);

impl Checkout {
    fn new() -> Checkout {
        let checkout = Checkout(tempfile::tempdir().unwrap());
        for (name, text, _) in FILES {
            checkout.write(name, text);
        }
        checkout
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn inputs(&self, mode: &str) -> Inputs {
        let root = self.0.path().canonicalize().unwrap();
        let variables = [("PATH", root.join("bin")), ("HOME", root.clone()), ("MODE", mode.into())];
        let variables = variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        let environment = Environment { working_directory: root.clone(), variables };
        Inputs::default().with_yaml(&SCENARIO.replace("ROOT", root.to_str().unwrap()), None, &environment)
    }
}

#[test]
fn two_checkouts_differ_only_in_the_files_that_the_scenario_uses() {
    let original = Checkout::new().inputs("fast");
    assert!(original.is_complete());
    for (name, text, input) in FILES {
        let edited = Checkout::new();
        edited.write(name, &format!("{text}\n# edited"));
        let difference = edited.inputs("fast").difference(&original);
        let changed = difference.as_ref().and_then(|text| text.strip_prefix("the hash of ")?.split(" is ").next());
        assert_eq!(changed, input, "{name}: {difference:?}");
    }
}

#[test]
fn a_variable_is_an_input_and_its_value_is_not_stored() {
    let checkout = Checkout::new();
    let difference = checkout.inputs("secret").difference(&checkout.inputs("fast")).unwrap();
    assert!(difference.starts_with("the hash of $MODE is") && !difference.contains("secret"), "{difference}");
}
