//! Applies the options with which `run` and `hunt` take a project's own tests.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_core::history::commands::UnrepeatableTests;
use duress_deploy_api::image_name;
use duress_engine::Failure;
use duress_engine::real::{self, ProjectTests};
use duress_scenario::{Scenario, format_duration};
use serde_json::json;

use crate::args::{ProjectArgs, ScenarioArgs};
use crate::frontend::engine;
use crate::{console, options};

/// The files that mark the root of a project without a scenario.
const MANIFESTS: [&str; 9] = [
    "go.mod",
    "Cargo.toml",
    "pyproject.toml",
    "setup.py",
    "package.json",
    "pom.xml",
    "build.gradle",
    "CMakeLists.txt",
    "Makefile",
];

impl ProjectArgs {
    /// The scenario that all arguments describe, without drawing a seed.
    pub(crate) fn scenario(
        &self,
        args: &ScenarioArgs,
        time: Option<&str>,
        backend: Option<&str>,
    ) -> Result<Scenario, Failure> {
        let args = ScenarioArgs { set: [self.previous_release()?, args.set.clone()].concat(), ..args.clone() };
        let mut scenario = self.with_tests(&args, time)?;
        if let Some(backend) = backend.filter(|_| args.faults.is_none())
            && args.scenario.as_deref().map_or(Ok(false), real::is_compose_project)?
        {
            real::fit_default_faults(engine(), backend, &mut scenario)?;
        }
        Ok(scenario)
    }

    /// The values of `--previous`, as assignments for `--set`. Their paths start at the current directory.
    fn previous_release(&self) -> Result<Vec<String>, Failure> {
        let absolute = |path: &str| std::path::absolute(path).unwrap_or_else(|_| path.into());
        let mut images = serde_json::Map::new();
        let mut assignments = Vec::new();
        for value in &self.previous {
            match value.split_once('=').filter(|_| !Path::new(value).exists()) {
                Some((service, image)) => {
                    drop(images.insert(service.into(), image_name::with_path(image, absolute).into()))
                }
                None if assignments.is_empty() => {
                    assignments.push(format!("target.previous={}", json!(absolute(value).to_string_lossy())));
                }
                None => {
                    return Err(Failure::Usage("--previous takes one path, and any number of SERVICE=IMAGE".into()));
                }
            }
        }
        assignments.extend((!images.is_empty()).then(|| format!("target.previous_images={}", json!(images))));
        Ok(assignments)
    }

    fn with_tests(&self, args: &ScenarioArgs, time: Option<&str>) -> Result<Scenario, Failure> {
        let tests = self.tests();
        if tests.is_empty() {
            return options::unseeded_scenario(args, time);
        }
        if self.is_single_test(args) {
            return real::scenario_for_command(engine(), &self.command, &args.options(time))
                .inspect(console::hide_secrets_of);
        }
        if let Some(file) = &args.scenario
            && let Some(scenario) = real::scenario_for_compose_file(engine(), file, &tests, &args.options(time))?
        {
            console::hide_secrets_of(&scenario);
            return Ok(scenario);
        }
        Err(Failure::Usage(
            "--test, --audit and `-- COMMAND` need the directory or the file of a Compose project, such as `.`".into(),
        ))
    }

    /// The scenario's file, and the words of the test command, which may name files too.
    pub(crate) fn inputs<'a>(&'a self, args: &'a ScenarioArgs) -> Vec<&'a Path> {
        let files = self.command.iter().map(Path::new).filter(|word| word.is_file());
        args.inputs().into_iter().chain(files).collect()
    }

    /// Whether the arguments are a command without a project.
    pub(crate) fn is_single_test(&self, args: &ScenarioArgs) -> bool {
        args.scenario.is_none() && !self.command.is_empty() && self.test.is_none() && self.audit.is_none()
    }

    /// The file by which a stored run finds another checkout. For a single test, a manifest is preferred to a file of the
    /// command, which a checkout may lack before its build.
    pub(crate) fn source(&self, args: &ScenarioArgs) -> Option<PathBuf> {
        if !self.is_single_test(args) {
            return args.scenario.clone();
        }
        let mut files: Vec<&Path> = MANIFESTS.iter().map(Path::new).collect();
        // pytest names a test as `FILE::NAME`.
        files.extend(self.command.iter().filter_map(|word| word.split("::").next()).map(Path::new));
        let current = std::env::current_dir().ok()?.canonicalize().ok()?;
        for file in files {
            if file.is_file() && file.canonicalize().is_ok_and(|file| file.starts_with(&current)) {
                return Some(file.into());
            }
        }
        None
    }

    /// Takes a single word after `--` for the scenario, if none precedes it and the word is no program.
    pub(crate) fn yield_scenario(&mut self, args: &mut ScenarioArgs) {
        if args.scenario.is_none() && self.command.len() == 1 && !is_program(&self.command[0]) {
            args.scenario = self.command.pop().map(Into::into);
        }
    }

    /// Runs the named tests without faults, and adapts the scenario to them.
    pub(crate) fn try_tests(
        &self,
        args: &ScenarioArgs,
        backend: &str,
        scenario: &mut Scenario,
        time_limit: Option<Duration>,
    ) -> Result<(), Failure> {
        if self.tests().is_empty() || self.is_single_test(args) {
            return Ok(());
        }
        if !args.json {
            let bound = time_limit.map(|limit| format!(", for at most {}", format_duration(limit)));
            println!("Running the tests without faults first{}.", bound.unwrap_or_default());
        }
        let cause = match real::try_tests(engine(), backend, &args.out, scenario, time_limit)? {
            None => return Ok(()),
            Some(UnrepeatableTests::AfterInterruption) => "fail on the data of an interrupted execution",
            Some(_) => "cannot run twice on the same data",
        };
        engine().warn(&format!(
            "warning: the tests {cause}, so they run only after healing. Give their data unique names to run them under faults too."
        ));
        Ok(())
    }

    fn tests(&self) -> ProjectTests {
        ProjectTests { service: self.test.clone(), command: self.command.clone(), audit: self.audit.clone() }
    }
}

/// Whether a word names an executable file that is no scenario, directly or through `PATH`.
fn is_program(word: &str) -> bool {
    let is_executable = |path: &Path| path.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0);
    let path = Path::new(word);
    if !path.exists() {
        return which::which_global(word).is_ok();
    }
    // Some file systems make every file executable.
    let mut start = [0; 4];
    let is_read = is_executable(path) && File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok();
    let is_scenario = path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
    is_read && !is_scenario && (start == *b"\x7fELF" || start.starts_with(b"#!"))
}
