//! Every file in `tests/malformed/` is rejected with a helpful error. Review the wording in the snapshot.

use std::fmt::Write as _;
use std::path::Path;

use duress_core::plugin::PluginCatalog;
use duress_scenario::Scenario;

#[test]
fn malformed_files_are_refused_with_clear_errors() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/malformed");
    let mut names: Vec<String> = std::fs::read_dir(&folder)
        .expect("the directory of malformed scenarios exists")
        .map(|entry| entry.expect("a readable folder").file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    assert!(names.len() >= 50, "only {} malformed scenarios", names.len());
    let plugins = PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    };
    let mut all = String::new();
    for name in &names {
        let bytes = std::fs::read(folder.join(name)).expect("a readable file");
        match Scenario::parse_bytes(&bytes, name, &[], &plugins) {
            Ok(scenario) => panic!("{name} is accepted: {scenario:?}"),
            Err(error) => {
                assert!(error.message.len() < 300, "{name}: the message is too long");
                writeln!(all, "{error}\n").expect("writing to a string can't fail");
            }
        }
    }
    insta::assert_snapshot!(all);
}
