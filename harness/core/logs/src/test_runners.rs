//! Recognizes the output of a test runner that has run no test. Most runners then exit with 0.

/// The texts around the number of tests in a runner's summary. Some runners print one for each file or package.
const COUNTS: [(&str, &str); 9] = [
    ("running ", " test"),         // Rust
    ("Ran ", " test"),             // unittest
    ("[==========] ", " test"),    // GoogleTest
    ("Tests run: ", ", Failures"), // Maven and JUnit
    ("# tests ", ""),              // Node.js, as TAP
    ("ℹ tests ", ""),              // Node.js
    ("", " passing"),              // Mocha
    ("", " example"),              // RSpec
    ("", " runs, "),               // Minitest
];
/// The texts with which runners report that nothing has matched.
const NO_TESTS: [&str; 8] = [
    "testing: warning: no tests to run", // Go
    "[no tests to run]",
    "[no test files]",
    "no tests ran in ", // pytest
    " / 0 selected",
    "No tests found",                            // Jest
    "No tests were found",                       // CTest
    "No test matches the given testcase filter", // .NET
];

/// Whether the output shows that no test has run, and none that one has.
pub fn has_no_tests(output: &str) -> bool {
    let mut is_empty = false;
    for line in output.lines().map(str::trim) {
        if NO_TESTS.iter().any(|text| line.contains(text)) || has_only_deselected(line) {
            is_empty = true;
        } else if let Some(count) = count_in(line) {
            if count > 0 {
                return false;
            }
            is_empty = true;
        } else if ["ok  \t", "FAIL\t", "--- "].iter().any(|start| line.starts_with(start))
            || line.contains(" passed") && !line.contains(" 0 passed")
        {
            return false;
        }
    }
    is_empty
}

/// Whether the line is pytest's summary of a filter without a match, such as `3 deselected in 0.01s`.
fn has_only_deselected(line: &str) -> bool {
    line.trim_matches(['=', ' ']).trim_start_matches(|c: char| c.is_ascii_digit()).starts_with(" deselected in ")
}

fn count_in(line: &str) -> Option<u64> {
    let line = line.trim_start_matches("[INFO] ");
    COUNTS.iter().find_map(|(before, after)| {
        let rest = line.strip_prefix(before)?;
        let (number, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
        number.parse().ok().filter(|_| rest.starts_with(after))
    })
}
