//! Stores scenarios, and restores them in the same checkout and in another.

use std::fs;
use std::path::Path;

use super::*;

const SCENARIO: &str = "\
name: shop
target:
  command: [server, --requirepass, 'planted''flag', --name, shop]
  environment:
    API_KEY: planted$key
    DATABASE: postgres://app:plantedurl@db/shop
    SIGNING_SECRET: plantedlisted
    POSTGRES_PASSWORD: postgres
  client: {login: AUTH planted'flag}
";

const FILES: [(&str, &str); 4] = [
    ("shop.yaml", "target: {command: [server, --requirepass, \"planted'flag\"]}"),
    ("compose.yaml", "services: {app: {env_file: [settings/app.vars]}}"),
    ("settings/app.vars", "SIGNING_SECRET=plantedlisted"),
    ("deep/er/.env", "API_KEY='planted$key'\nDATABASE_URL=postgres://app:plantedurl@db/shop"),
];

/// A checkout in which each secret starts with `prefix`.
fn checkout(prefix: &str) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in FILES {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text.replace("planted", prefix)).unwrap();
    }
    directory
}

fn resolved(text: &str, here: &Path) -> String {
    let mut scenario: Value = duress_yaml::from_str(text).unwrap();
    scenario["target"]["here"] = here.to_str().unwrap().into();
    serde_yaml::to_string(&scenario).unwrap()
}

#[test]
fn each_checkout_supplies_its_own_secrets() {
    let [first, second] = ["planted", "other"].map(checkout);
    let original = resolved(SCENARIO, first.path());
    let stored = StoredScenario::new(original.clone()).yaml;
    assert!(!stored.contains("planted") && stored.contains("POSTGRES_PASSWORD: postgres"), "{stored}");
    assert_eq!(restore(&stored, &Values::default()).unwrap(), original);
    assert_eq!(StoredScenario::new(stored.clone()).yaml, stored);

    let moved = resolved(&stored, second.path());
    let expected = resolved(&SCENARIO.replace("planted", "other"), second.path());
    assert_eq!(restore(&moved, &Values::default()).unwrap(), expected);

    fs::remove_file(second.path().join("deep/er/.env")).unwrap();
    assert_eq!(
        restore(&moved, &Values::default()).unwrap_err().to_string(),
        "the secret API_KEY is missing: it was the variable API_KEY of deep/er/.env; restore it, or set the \
         environment variable API_KEY"
    );
}

#[test]
fn a_secret_of_the_command_line_is_known_only_to_its_own_command() {
    let here = tempfile::tempdir().unwrap();
    let original = resolved("workload: {command: [env, TYPED_PASSWORD=plantedtyped, test]}", here.path());
    let StoredScenario { yaml, values } = StoredScenario::new(original.clone());
    assert!(!yaml.contains("planted"), "{yaml}");
    assert_eq!(restore(&yaml, &values).unwrap(), original);
    let error = restore(&yaml, &Values::default()).unwrap_err().to_string();
    assert!(
        error.ends_with("on the command line; restore it, or set the environment variable TYPED_PASSWORD"),
        "{error}"
    );
}

#[test]
fn a_weak_password_of_a_private_file_is_replaced_in_its_position() {
    let here = tempfile::tempdir().unwrap();
    fs::write(here.path().join(".env"), "DB_PASSWORD=postgres\nCACHE=redis://app:41@cache").unwrap();
    let text = "target: {command: [postgres], environment: {DB_PASSWORD: postgres, CACHE: 'redis://app:41@cache'}}";
    let original = resolved(text, here.path());
    let stored = StoredScenario::new(original.clone()).yaml;
    assert_eq!((stored.matches("postgres").count(), stored.contains(":41@")), (1, false), "{stored}");
    assert_eq!(restore(&stored, &Values::default()).unwrap(), original);
}
