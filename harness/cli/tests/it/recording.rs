//! The form in which `duress record` writes a scenario.

use std::path::PathBuf;

use duress_scenario::Scenario;

use crate::support::{root, with_plugins};

#[test]
fn every_example_reads_back_from_its_editable_form() {
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let files = entries(root().join("examples")).flat_map(|path| entries(path.clone()).chain([path]));
    let mut scenarios = 0;
    for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "yaml")) {
        let text = std::fs::read_to_string(&file).unwrap();
        if !text.lines().any(|line| line.starts_with("target:")) {
            continue;
        }
        with_plugins(|plugins| {
            let scenario = Scenario::parse(&text, file.to_str().unwrap(), &[], plugins).unwrap();
            let written = scenario.to_editable_yaml();
            let again = Scenario::parse(&written, "/elsewhere/drill.yaml", &[], plugins);
            assert_eq!(again.as_ref(), Ok(&scenario), "{written}");
            assert!(written.len() < scenario.to_yaml().len(), "{written}");
        });
        scenarios += 1;
    }
    assert!(scenarios > 100, "only {scenarios} examples");
}
