//! Checks the small histories listed in `histories/index.txt`.

use std::path::Path;

use crate::support::binary;

/// Runs one line of the index: exit code, arguments and expected text.
fn is_as_expected(line: &str) -> Result<(), String> {
    let [code, arguments, tokens] = line.splitn(3, '|').map(str::trim).collect::<Vec<_>>()[..] else {
        return Err(format!("{line}: malformed index line"));
    };
    // A space within an argument is written as `_`.
    let arguments = arguments.split(' ').map(|argument| match argument.starts_with(['{', '[', '#']) {
        true => argument.replace('_', " "),
        false => argument.to_string(),
    });
    let output = binary()
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories"))
        .args(["check", "--verbose"])
        .args(arguments)
        .output()
        .map_err(|error| error.to_string())?;
    let actual = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    let missing: Vec<&str> = tokens.split(';').map(str::trim).filter(|word| !actual.contains(word)).collect();
    match output.status.code().map(|code| code.to_string()) {
        Some(exit) if exit == code && missing.is_empty() => Ok(()),
        exit => Err(format!("{line}\n  exited with {exit:?}; missing output {missing:?}:\n{actual}")),
    }
}

#[test]
fn every_history_has_its_expected_verdict() {
    let index = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories/index.txt");
    let index = std::fs::read_to_string(index).unwrap();
    let lines = index.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let failures: Vec<String> = lines.filter_map(|line| is_as_expected(line).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
