//! Gives generated scripts to the reader and to real shells. If the reader calls its result exact, the server's
//! arguments and variables must be those that each shell passes. `DURESS_CONFIGS` sets the seeds.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::files::Context;
use super::process::{Platform, Process};
use super::shell::Script;
use crate::Location;
use crate::launch::Workload;
use crate::tests::generated::{Random, seeds};

const SERVER: &str = "#!/bin/sh\nprintf '<%s>' \"$@\" \"$A\" \"$B\" \"$C\"\n";
const PIECES: &str =
    "a|--b|=|$A|$A|${B}|$C|\"$A\"|\"$B c\"|'d  e'|''|\\ |\\\n|\"\\\"\\f\"|#|1|~|*|{g,h}|${A:-i}|$'j'|$(A=k)";
const STEPS: &str = "A=W|B=W|C=W|C=W A=W|export A=W|export C=W|export C=W B=W|export C|B=W true|env B=W true|: W|set -a|\
    set -e|IFS=a|sh -c 'A=l'|sh -c 'export C=l'|# W|exec true|exit|false|env C=W >/dev/null|printf -v A m";
const STARTS: &str = "server W W|server W W|exec server W W|A=W server W|env C=W server W|server W 2>&1 W|\
    server W '1'</dev/null|sh -c 'server $A $C'|B=W sh -c 'server $B'|sh -c \"server $A\"|server W; A=n";

fn generate(random: &mut Random) -> String {
    let mut text: String = (0..random.below(3)).flat_map(|_| [random.pick(STEPS), random.pick("\n|; | && ")]).collect();
    text += random.pick(STARTS);
    while text.contains('W') {
        text = text.replacen('W', &(0..=random.below(2)).map(|_| random.pick(PIECES)).collect::<String>(), 1);
    }
    text
}

/// The output of [`SERVER`], if the reader claims to know it.
fn predict(text: &str) -> Option<String> {
    let at = Location { file: std::path::Path::new("a").into(), line: 1 };
    let context = Context::default();
    let mut process = Process::new(Platform::Compose, Workload::new("a", &at), &context);
    process.set_variable("A", &at, " x y");
    process.set_variable("B", &at, "");
    let script = Script::run(&mut process, &["sh", "-c", text].map(|word| (at.clone(), word.into())));
    let index = script.commands.iter().rposition(|words| words[0].1 == "server").filter(|at| script.is_exact(*at))?;
    let variables = ["A", "B", "C"].map(|name| process.variable(name).map_or(String::new(), |(_, value)| value));
    let words = script.commands[index][1..].iter().map(|(_, word)| word).chain(&variables);
    Some(words.flat_map(|word| ["<", word, ">"]).collect::<String>()).filter(|output| !output.contains('$'))
}

#[test]
fn exact_results_equal_those_of_real_shells() {
    let directory = tempfile::tempdir().unwrap();
    let server = directory.path().join("server");
    fs::write(&server, SERVER).unwrap();
    fs::set_permissions(&server, fs::Permissions::from_mode(0o755)).unwrap();
    let mut compared = 0;
    let mut differences = Vec::new();
    for text in seeds(2000).map(|seed| generate(&mut Random::new(seed))) {
        let Some(ours) = predict(&text) else { continue };
        for shell in ["sh", "bash"] {
            let variables = [("A", " x y"), ("B", ""), ("PATH", ".:/usr/bin:/bin"), ("HOME", "/home")];
            let mut command = Command::new(shell);
            let output = command.args(["-c", &text]).current_dir(&directory).env_clear().envs(variables).output();
            let real = String::from_utf8(output.unwrap().stdout).unwrap();
            compared += 1;
            differences.extend((real != ours).then(|| format!("{text:?}: {shell} gives {real:?}, not {ours:?}")));
        }
    }
    differences.sort_by_key(String::len);
    assert!(
        differences.is_empty(),
        "{} differ:\n{}",
        differences.len(),
        differences[..differences.len().min(20)].join("\n")
    );
    assert!(compared > 400, "only {compared} results were exact");
}
