//! Runs the commands that the README and the docs show, and compares their exit codes and output.
//!
//! A command is a line that starts with `$ ` in a plain or `console` block. Text after two spaces is a comment.
//! The command must exit with 0, unless its comment contains `exits with N`. Commands that take minutes have the
//! comment `# slow`, and those for a server that CI lacks have `# needs …`. Only their flags are checked.
//! The lines below a command are an [`excerpt`] of its output.

mod excerpt;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use duress_testkit::requires;

use crate::support::{NO_DOCKER, TIMEOUT, Workspace, binary_path, printed, root, share_machine};

/// Commands that build or test the project, which this test does not run.
const BUILD: &[&str] = &["cargo ", ".ci/run", "duress suite suite.yaml --bisect"];

/// A run without a rate saturates every core, which would starve the tests that run next to it.
const SUBSTITUTIONS: &[(&str, &str)] = &[
    ("duress run --duration 10s", "duress run --duration 10s --rate 100 --seed 1"),
    ("duress validate --target quorum", "duress validate --rate 100 --target quorum"),
    ("duress hunt --target paxos", "duress hunt --rate 100 --target paxos"),
];

/// Creates the input files that a page shows or assumes.
fn create_inputs(page: &str, workspace: &Workspace) {
    fs::remove_file(workspace.path("s.yaml")).unwrap();
    assert_eq!(workspace.run("init examples").0, 0);
    if page == "docs/conformance.md" {
        let script = root().join("harness/cli/tests/conformance/paxos-leader-alone.script");
        fs::copy(script, workspace.path("my.script")).unwrap();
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
    let mut pages = vec![PathBuf::from("README.md"), "CONTRIBUTING.md".into()];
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

/// Splits a documented line into the command to run and its expected exit code.
fn parse(line: &str) -> (String, i32) {
    let (command, comment) = line.split_once("  ").unwrap_or((line, ""));
    if comment == "# slow" || comment.starts_with("# needs ") {
        return (format!("{command} --help"), 0);
    }
    let code = comment.split_once("exits with ").map_or(0, |(_, rest)| {
        rest.split(|c: char| !c.is_ascii_digit()).next().and_then(|code| code.parse().ok()).expect(line)
    });
    let command = SUBSTITUTIONS.iter().fold(command.to_owned(), |command, (from, to)| command.replace(from, to));
    (command, code)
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
    create_inputs(page, &workspace);
    let path = format!("{}:{}", Path::new(binary_path()).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let shell = |script: &str| {
        let mut command = Command::new("timeout");
        command
            .arg(TIMEOUT.as_secs().to_string())
            .args(["sh", "-c", script])
            .current_dir(workspace.path(""))
            .stdin(Stdio::null());
        command.env("PATH", &path).env("XDG_RUNTIME_DIR", workspace.path("")).envs(NO_DOCKER);
        let began = Instant::now();
        let output = command.output().unwrap();
        eprintln!("{page}: {script}: {} after {:.1?}", output.status, began.elapsed());
        output
    };
    let mut failures = Vec::new();
    for DocumentedCommand { command, output: lines } in commands {
        let (command, code) = parse(&command);
        let output = shell(&command);
        let text = printed(&output);
        if output.status.code() != Some(code) {
            failures.push(format!("`{command}` should exit with {code}, but ended with {}:\n{text}", output.status));
        } else if let Some(missing) = excerpt::missing_lines(&lines, &text) {
            failures.push(format!("`{command}` did not print:\n{}\n\nIt printed:\n{text}", missing.join("\n")));
        }
    }
    assert!(failures.is_empty(), "{page}:\n{}", failures.join("\n"));
}

/// Defines a test for each page with requirements.
macro_rules! page_tests {
    ($($name:ident: $page:literal, $requirements:tt;)*) => {
        $(
            #[requires $requirements]
            #[test]
            fn $name() {
                check_page($page);
            }
        )*

        const LISTED: &[&str] = &[$($page),*];
    };
}

/// The pages without requirements, in parts that can run at the same time.
mod other_pages {
    use super::{LISTED, check_page, pages};

    fn check_part(part: usize) {
        let pages = pages();
        let others = pages.iter().map(|page| page.to_str().unwrap()).filter(|page| !LISTED.contains(page));
        others.skip(part).step_by(3).for_each(check_page);
    }

    #[test]
    fn first() {
        check_part(0);
    }

    #[test]
    fn second() {
        check_part(1);
    }

    #[test]
    fn third() {
        check_part(2);
    }
}

page_tests! {
    readme: "README.md", ("userns");
    applications: "docs/applications.md", ("x86_64", "userns", "ptrace", "python3", "redis-server");
    bug_reports: "docs/bug-reports.md", ("userns", "python3");
    clients: "docs/clients.md", ("python3");
    configs: "docs/configs.md", ("patch");
    maelstrom: "docs/maelstrom.md", ("userns", "python3");
    operators: "docs/operators.md", ("userns", "ptrace", "curl");
    own_system: "docs/own-system.md", ("userns", "python3");
    races: "docs/races.md", ("x86_64", "userns", "ptrace", "go");
    regression_tests: "docs/regression-tests.md", ("x86_64", "userns", "ptrace", "python3");
    simulation: "docs/simulation.md", ("x86_64", "userns", "ptrace", "python3", "redis-server");
    troubleshooting: "docs/troubleshooting.md", ("userns");
    tutorial: "docs/tutorial.md", ("userns");
}
