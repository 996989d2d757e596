//! Keeps the default target from standing in for the user's own system.
//!
//! A command without a scenario tests the default target. In a project, that is more likely a forgotten argument, and a
//! valid verdict would mislead.

use std::path::Path;

use duress_engine::{Failure, real};
use duress_report::text::shell_path;

use crate::args::ScenarioArgs;
use crate::frontend::engine;

/// Refuses arguments that fall back on the default target, if they may mean a project or a scenario nearby.
pub(crate) fn check(args: &ScenarioArgs) -> Result<(), Failure> {
    let sets_target = args.set.iter().any(|one| one.starts_with("target=") || one.starts_with("target.kind="));
    if args.scenario.is_some() || args.target.is_some() || args.bug.is_some() || sets_target {
        return Ok(());
    }
    // In a binary that cannot test other programs, the default target is the user's own.
    let Some(default) = engine().targets().next().filter(|target| target.programs().is_none()) else { return Ok(()) };
    if engine().targets().all(|target| target.programs().is_none()) {
        return Ok(());
    }
    // `--runs-dir` takes the project for its value if its own is forgotten.
    for directory in [Path::new("."), &args.out] {
        let found = real::testable_in(directory);
        let (noun, path) = match found.scenarios.first() {
            _ if found.has_compose_project => ("Compose project", directory),
            Some(file) => ("scenario", file.strip_prefix(".").unwrap_or(file)),
            None => continue,
        };
        return Err(Failure::Usage(format!(
            "the command names nothing to test; add `{}` for that {noun}, or `--target {}` for the bundled system",
            shell_path(path),
            default.target().name()
        )));
    }
    Ok(())
}
