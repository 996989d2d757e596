//! The report files that a command was asked to write: JUnit, SARIF, Markdown, HTML and Perfetto traces.
//!
//! A CI system reads those files whatever happens to the command. So that it never finds the passing report of an earlier
//! command, [`begin`] replaces them with an "unfinished" report before any work starts. That also covers SIGKILL.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, PoisonError};

use duress_checker_api::{Class, Verdict};
use duress_engine::output::{self, Output};
use duress_engine::{Failure, exit, program};
use duress_report::ci;
use duress_report::ci::{CiCheck, CiRun};

use crate::args::ReportArgs;
use crate::output_kinds::{HTML, JUNIT, MARKDOWN, PERFETTO, SARIF};

/// The state of this process's report files.
enum State {
    Untouched,
    /// These files hold the "unfinished" report.
    Pending(ReportArgs),
    Written,
}

fn state() -> MutexGuard<'static, State> {
    static STATE: Mutex<State> = Mutex::new(State::Untouched);
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Checks the files against the command's `inputs`. Then marks the CI reports as unfinished, and empties `other`, a file in
/// a format that cannot say so.
pub(crate) fn begin(args: &ReportArgs, other: Option<Output<'_>>, inputs: &[&Path]) -> Result<(), Failure> {
    let mut outputs = Vec::from_iter(other);
    for (kind, path) in [(JUNIT, &args.junit), (SARIF, &args.sarif), (MARKDOWN, &args.markdown)] {
        outputs.extend(path.as_deref().map(|path| kind.at(path)));
    }
    output::check(&outputs, inputs)?;
    write_unfinished(args, Vec::new(), other.map(|other| other.path));
    Ok(())
}

/// Rewrites the CI reports with the results so far, still marked as unfinished, so that SIGKILL loses none of them.
pub(crate) fn progress(args: &ReportArgs, finished: Vec<CiRun>) {
    write_unfinished(args, finished, None);
}

fn write_unfinished(args: &ReportArgs, mut reports: Vec<CiRun>, other: Option<&Path>) {
    let summary = "The command has not finished: it is still running, or it was interrupted or killed.";
    reports.push(whole_command(Verdict::Unknown, Some(Class::Inconclusive), summary));
    let emptied = other.filter(|path| path.is_file()).map(|path| (path, String::new()));
    for (path, text) in render(args, &reports).into_iter().chain(emptied) {
        // A stream keeps no old report, and its reader expects exactly one.
        if !output::is_stream(path) && write(path, &text).is_err() {
            // The final write reports the error.
            let _ = std::fs::remove_file(path);
        }
    }
    *state() = State::Pending(args.clone());
}

/// Writes the CI reports. Returns whether all were written; errors are printed.
pub(crate) fn publish(args: &ReportArgs, reports: &[CiRun]) -> bool {
    *state() = State::Written;
    let failed = render(args, reports).into_iter().filter(|(path, text)| !succeeded(path, write(path, text)));
    failed.count() == 0
}

/// Completes the CI reports of a command that has not published any, from its exit code or its error.
pub(crate) fn finish(result: &Result<ExitCode, Failure>) {
    let state = std::mem::replace(&mut *state(), State::Written);
    let args = match state {
        State::Pending(args) => args,
        State::Untouched if result.is_err() => return discard_stale(),
        State::Untouched | State::Written => return,
    };
    let report = match result {
        Ok(code) if *code == exit::code_for(Verdict::Valid) => {
            whole_command(Verdict::Valid, None, "The command passed.")
        }
        Ok(code) if *code == exit::code_for(Verdict::Invalid) => {
            whole_command(Verdict::Invalid, Some(Class::Bug), "The command found a violation; see its output.")
        }
        Ok(_) => whole_command(Verdict::Unknown, Some(Class::Inconclusive), "The command reached no verdict."),
        Err(Failure::Interrupted(reason)) => whole_command(Verdict::Unknown, Some(Class::Inconclusive), reason),
        Err(failure) => whole_command(Verdict::Unknown, Some(Class::Infrastructure), &failure.to_string()),
    };
    publish(&args, &[report]);
}

/// Empties the old reports that a rejected command line names. Any other word of such a line may be an input.
pub(crate) fn discard_stale() {
    let flags =
        [("--junit", JUNIT), ("--sarif", SARIF), ("--markdown", MARKDOWN), ("--html", HTML), ("--perfetto", PERFETTO)];
    let arguments: Vec<OsString> = std::env::args_os().skip(1).take_while(|word| word != "--").collect();
    let mut words = arguments.iter().map(|word| word.as_bytes());
    let mut reports = Vec::new();
    let mut inputs = Vec::new();
    let as_path = |word| Path::new(OsStr::from_bytes(word));
    while let Some(word) = words.next() {
        let mut parts = word.splitn(2, |byte| *byte == b'=');
        let name = parts.next().unwrap_or_default();
        match flags.iter().find(|(flag, _)| flag.as_bytes() == name) {
            Some((_, kind)) => reports.extend(parts.next().or_else(|| words.next()).map(|path| kind.at(as_path(path)))),
            None => inputs.push(as_path(word)),
        }
    }
    for report in reports {
        if report.path.is_file() && !output::is_stream(report.path) && output::check(&[report], &inputs).is_ok() {
            succeeded(report.path, write(report.path, ""));
        }
    }
}

/// A report with one test case that stands for the whole command.
fn whole_command(verdict: Verdict, class: Option<Class>, summary: &str) -> CiRun {
    let check = CiCheck::new("finished", verdict, class, summary);
    let name = program::name().to_string();
    CiRun { file: name.clone(), name, summary: summary.into(), checks: vec![check], ..CiRun::default() }
}

/// The path and the text of each CI report that was asked for.
fn render<'a>(args: &'a ReportArgs, reports: &[CiRun]) -> Vec<(&'a Path, String)> {
    let junit = args.junit.as_deref().map(|path| (path, duress_artifacts::ci::junit(reports)));
    let sarif =
        args.sarif.as_deref().map(|path| (path, format!("{:#}\n", ci::sarif(reports, env!("CARGO_PKG_VERSION")))));
    let markdown = args.markdown.as_deref().map(|path| (path, ci::markdown(reports)));
    [junit, sarif, markdown].into_iter().flatten().collect()
}

/// Writes a file that has passed [`output::check`].
pub(crate) fn write(path: &Path, text: &str) -> io::Result<()> {
    output::create(path)?.write_all(text.as_bytes())
}

/// Prints the error of writing to `path`, if there is one, and returns whether there was none.
pub(crate) fn succeeded(path: &Path, written: io::Result<()>) -> bool {
    written.inspect_err(|error| eprintln!("{}: cannot write {}: {error}", program::name(), path.display())).is_ok()
}

/// The exit code of a verdict. A file that could not be written fails a valid run, but never hides another verdict.
pub(crate) fn exit_code(verdict: Verdict, all_written: bool) -> ExitCode {
    match verdict {
        Verdict::Valid if !all_written => Failure::Infrastructure(String::new()).code(),
        _ => exit::code_for(verdict),
    }
}
