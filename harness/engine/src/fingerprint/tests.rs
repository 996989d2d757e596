//! The files whose changes alter the inputs, and those whose changes do not.

use super::*;

const SCENARIO: &str = r#"
name: s
target:
  kind: exec
  here: ROOT/tests
  command: ["{here}/start.sh", "{here}/my server.conf", "--classpath={here}/lib", "--log={here}/server.log"]
  setup: [{run: [sh, -c, "admin init $MODE $HOME"]}]
  client: {command: [python3, "{here}/client.py"], redis: {read: "tool {key}"}, tls: {ca: ROOT/tests/ca.pem}}
faults: {grudges: [tool]}
checkers: [{command: [./check], here: ROOT/tests}]
"#;

/// Each file, and the input that covers it.
const FILES: [(&str, Option<&str>); 13] = [
    ("tests/start.sh", Some("start.sh")),
    ("tests/my server.conf", Some("my server.conf")),
    ("tests/client.py", Some("client.py")),
    ("tests/ca.pem", Some("ca.pem")),
    ("tests/check", Some("check")),
    ("tests/lib/deep/a.jar", Some("lib")),
    ("bin/admin", Some("the program admin")),
    ("bin/tool", None),
    ("tests/unrelated", None),
    ("tests/server.log", None),
    ("tests/lib/runs/kv/20270131T120000Z/history.jsonl", None),
    ("tests/lib/shard-1-of-2.json", None),
    ("tests/lib/__pycache__/a.pyc", None),
];

struct Checkout(tempfile::TempDir);

impl Checkout {
    fn new() -> Checkout {
        let checkout = Checkout(tempfile::tempdir().unwrap());
        for (name, _) in FILES {
            checkout.write(name, "");
        }
        checkout
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    }

    fn inputs(&self, mode: &str) -> Inputs {
        let root = self.0.path().canonicalize().unwrap().display().to_string();
        let variables = [("PATH", format!("{root}/bin")), ("HOME", root.clone()), ("MODE", mode.into())];
        let environment = Environment(variables.into_iter().map(|(name, value)| (name.into(), value)).collect());
        Inputs::default().with_yaml(&SCENARIO.replace("ROOT", &root), None, &environment)
    }
}

#[test]
fn two_checkouts_differ_only_in_the_files_that_the_scenario_names() {
    let original = Checkout::new().inputs("fast");
    assert!(original.is_complete());
    for (name, input) in FILES {
        let edited = Checkout::new();
        edited.write(name, "# edited");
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
