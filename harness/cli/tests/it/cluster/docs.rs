//! Runs the commands that the README and the docs show, and compares their exit codes and output.
//!
//! A command is a line that starts with `$ ` in a plain or `console` block. Text after two spaces is a comment.
//! The command must exit with 0, unless its comment contains `exits with N`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use duress_testkit::requires;

use crate::support::{BINARY, NO_DOCKER, Workspace, printed, retry, root, share_machine};

/// Commands that build or test the project, which this test does not run.
const BUILD: &[&str] = &[
    "cargo nextest",
    "cargo install",
    "cargo test",
    "cargo build",
    "cargo xtask",
    ".ci/run",
    "duress suite suite.yaml --bisect",
];

/// Substitutions for placeholders and for commands that would take too long.
const SUBSTITUTIONS: &[(&str, &str)] = &[
    ("duress compare", "duress compare --runs 2"),
    (" --time 10s", ""),
    (" --time 20s", ""),
    ("cargo run --release --", "duress"),
    ("FILE.repro.yaml", "duress-runs/quorum-r1w1-hunt/latest/linearizable.repro.yaml"),
    ("duress clock 4711", "duress clock $$"),
    ("run/history.jsonl", "duress-runs/atc-split-brain/latest/history.jsonl"),
    ("--at 127.0.0.1", "--at $HERE"),
    ("--times 20", "--times 2"),
    ("--times 10", "--times 2"),
    ("--time-limit 10", "--time-limit 3"),
    ("--time 20m", "--time 2m"),
    ("--keep-going", "--keep-going --seed 41 --seeds 40 --shrink 2s"),
    ("duress validate", "duress validate --time 500ms"),
    ("read_quorum=1..3,write_quorum=1..3", "read_quorum=1..2,write_quorum=1..2"),
    ("hunt examples/quorum-r1w1.yaml", "hunt examples/quorum-r1w1.yaml --seed 1"),
    // On real processes this loses a write only by chance.
    ("run --target primary-backup", "run --world sim --seed 2 --time 10s --rate 1000 --target primary-backup"),
    ("run --target", "run --time 3s --rate 300 --seed 1 --target"),
    ("run --faults", "run --time 3s --rate 300 --seed 1 --faults"),
    ("run --workload", "run --time 3s --workload"),
    ("run examples/own-program", "run --time 10s --rate 50 --seed 1 examples/own-program"),
    ("run mine/kv.yaml", "run --time 10s --rate 50 --seed 1 mine/kv.yaml"),
];

/// A script that creates the input files that a page assumes.
fn setup_script(page: &str) -> &'static str {
    match page {
        "README.md" | "docs/transactions.md" => "duress generate --model list-append --ops 200 --seed 1 -o history.edn",
        "docs/bug-reports.md" => {
            "duress hunt examples/atc-split-brain.yaml --seed 1 --shrink 2s
             duress generate --model register --ops 60 --anomaly stale-read --seed 3 -o history.edn
             duress run --target quorum --nodes 3 --time 2s --rate 300 --seed 1
             duress bundle duress-runs/quorum-register/latest -o real.zip"
        }
        "docs/checking.md" => {
            "duress generate --model cas-register --ops 100 --seed 1 -o history.edn
             mkdir -p store/etcd/latest store/latest && cp history.edn store/etcd/latest && cp history.edn store/latest
             gzip < history.edn > h.edn.gz
             sed 's/:process 0/:process 10/; s/:process 1,/:process 11,/' history.edn > part.edn
             printf 'id,client,op,arg,from,to\\n1,1,write,5,10,20\\n2,2,read,5,30,40\\n' > ops.csv
             for c in 1 2 3; do
               echo \"{\\\"process\\\": $c, \\\"type\\\": \\\"invoke\\\", \\\"f\\\": \\\"write\\\", \\\"value\\\": $c, \\\"time\\\": $((c * 10))}\"
               echo \"{\\\"process\\\": $c, \\\"type\\\": \\\"ok\\\", \\\"f\\\": \\\"write\\\", \\\"value\\\": $c, \\\"time\\\": $((c * 10 + 5))}\"
             done | split -l 2 --numeric-suffixes=1 -a 1 --additional-suffix=.json - c
             sed -i 's/write/read/; s/\"value\": 3/\"value\": 2/' c3.json
             duress generate --model queue --ops 100 --anomaly duplicate --seed 7 -o queue.json
             duress run examples/atc-split-brain.yaml --world sim --seed 1"
        }
        "docs/ci.md" => "cp examples/ci/suite.yaml . && sed -i 's,\\.\\./,examples/,' suite.yaml",
        "docs/clients.md" => {
            "cp examples/own-program/client.py .
             timeout 60 python3 examples/own-program/server.py $HERE $HERE > /dev/null 2>&1 &
             curl --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused $HERE:8000"
        }
        "docs/maelstrom.md" => {
            "printf '#!/bin/sh\nexec python3 %s/examples/maelstrom/broadcast.py\n' \"$PWD\" > node && chmod +x node"
        },
        "docs/reports.md" => {
            "duress hunt examples/atc-split-brain.yaml --seed 1 --shrink 2s
             duress run examples/atc-split-brain.yaml --world sim --seed 1"
        }
        "docs/usage.md" => {
            "cp examples/../harness/cli/tests/conformance/paxos-all-crash.script my.script
             duress run --world sim --time 3s --seed 1"
        }
        _ => "true",
    }
}

/// A documented command and its documented output.
struct DocumentedCommand {
    command: String,
    output: Vec<String>,
}

fn documented(text: &str) -> Vec<DocumentedCommand> {
    let mut all: Vec<DocumentedCommand> = Vec::new();
    // Whether a block is open, and if so whether it shows commands.
    let mut block = None;
    for line in text.lines() {
        if line.starts_with("```") {
            block = if block.is_some() { None } else { Some(["```", "```console"].contains(&line)) };
            // Output belongs to the last command of its own block.
            all.push(DocumentedCommand { command: String::new(), output: Vec::new() });
        } else if let Some(command) = line.strip_prefix("$ ").filter(|_| block == Some(true)) {
            all.push(DocumentedCommand { command: command.into(), output: Vec::new() });
        } else if let Some(last) = all.last_mut().filter(|last| block == Some(true) && !last.command.is_empty()) {
            last.output.push(line.to_owned());
        }
    }
    all.retain(|one| !one.command.is_empty());
    all
}

fn pages() -> Vec<PathBuf> {
    let mut pages = vec![PathBuf::from("README.md"), "CONTRIBUTING.md".into(), "examples/README.md".into()];
    let mut folders = vec![PathBuf::from("docs")];
    while let Some(folder) = folders.pop() {
        for entry in root().join(&folder).read_dir().unwrap().map(Result::unwrap) {
            let path = folder.join(entry.file_name());
            match entry.file_type().unwrap().is_dir() {
                true => folders.push(path),
                false if path.extension().is_some_and(|kind| kind == "md") => pages.push(path),
                false => {}
            }
        }
    }
    pages.sort();
    pages
}

/// The prefix of a line before its first number, since counts vary between real runs.
fn stable(line: &str) -> &str {
    line[..line.find(|c: char| c.is_ascii_digit()).unwrap_or(line.len())].split("...").next().unwrap_or_default().trim()
}

/// Splits a documented line into the command to run and its expected exit code.
fn parse(line: &str) -> (String, i32) {
    let (command, comment) = line.split_once("  ").unwrap_or((line, ""));
    let code = comment.split_once("exits with ").map_or(0, |(_, rest)| {
        rest.split(|c: char| !c.is_ascii_digit()).next().and_then(|code| code.parse().ok()).expect(line)
    });
    let command = SUBSTITUTIONS.iter().fold(command.to_owned(), |command, (from, to)| command.replace(from, to));
    (if command == "duress run" { "duress run --time 3s --rate 300 --seed 1".into() } else { command }, code)
}

/// Runs the commands of a page in order, in a new directory.
fn check_page(page: &str) {
    let mut commands = documented(&fs::read_to_string(root().join(page)).unwrap());
    commands.retain(|documented| !BUILD.iter().any(|build| documented.command.starts_with(build)));
    if commands.is_empty() {
        return;
    }
    let _machine = share_machine();
    let workspace = Workspace::new();
    std::os::unix::fs::symlink(root().join("examples"), workspace.path("examples")).unwrap();
    let path = format!("{}:{}", Path::new(BINARY).parent().unwrap().display(), std::env::var("PATH").unwrap());
    // A private loopback address, because the documented port may be in use on 127.0.0.1.
    let address = std::net::Ipv4Addr::from(0x7f80_0000 | std::process::id()).to_string();
    let shell = |script: &str| {
        let mut command = Command::new("timeout");
        command.args(["240", "sh", "-c", script]).current_dir(workspace.path("")).stdin(Stdio::null());
        command.env("PATH", &path).env("HERE", &address).env("XDG_RUNTIME_DIR", workspace.path("")).envs(NO_DOCKER);
        let began = Instant::now();
        let output = command.output().unwrap();
        eprintln!("{page}: {script}: {} after {:.1?}", output.status, began.elapsed());
        output
    };
    // The setup includes hunts that find violations, so its exit code is not checked.
    shell(setup_script(page));
    let mut failures = Vec::new();
    for DocumentedCommand { command, output: lines } in commands {
        let (command, code) = parse(&command);
        let output = match code {
            // Real runs and time-limited searches can miss a violation.
            1 => retry(&format!("a violation in `{command}` ({page})"), 3, |_| {
                Some(shell(&command)).filter(|output| !output.status.success())
            }),
            _ => shell(&command),
        };
        let text = printed(&output);
        if output.status.code() != Some(code) {
            failures.push(format!("`{command}` should exit with {code}, but ended with {}:\n{text}", output.status));
        } else if let Some(missing) = lines.iter().map(|line| stable(line)).find(|line| !text.contains(line)) {
            failures.push(format!("`{command}` did not print {missing:?}:\n{text}"));
        }
    }
    assert!(failures.is_empty(), "{page}:\n{}", failures.join("\n"));
}

/// Defines a test for each page with requirements, and one test for all other pages.
macro_rules! page_tests {
    ($($name:ident: $page:literal, $requirements:tt;)*) => {
        $(
            #[requires $requirements]
            #[test]
            fn $name() {
                check_page($page);
            }
        )*

        #[test]
        fn other_pages() {
            let pages = pages();
            let pages = pages.iter().map(|page| page.to_str().unwrap());
            pages.filter(|page| ![$($page),*].contains(page)).for_each(check_page);
        }
    };
}

page_tests! {
    readme: "README.md", ("userns", "python3");
    bug_reports: "docs/bug-reports.md", ("userns");
    clients: "docs/clients.md", ("python3", "curl");
    maelstrom: "docs/maelstrom.md", ("userns", "python3");
    operators: "docs/operators.md", ("userns", "ip");
    tutorial: "docs/tutorial.md", ("userns");
    usage: "docs/usage.md", ("userns", "fuse", "ptrace", "python3");
}
