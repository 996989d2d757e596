//! Tests the generator of `frozen/33621d4`, whose only check is that it compiles.

use std::process::Command;

#[duress_testkit::requires("python3")]
#[test]
fn a_frozen_api_notices_breaking_changes() {
    let test = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../xtask/freeze/test_freeze.py");
    let output = Command::new("python3").args(["-B", test]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
