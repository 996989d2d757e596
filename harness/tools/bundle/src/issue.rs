//! Renders `ISSUE.md`, a bug report for a maintainer who does not know Duress.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use duress_engine::simulation::{simulator, trace};
use duress_engine::{Engine, program, scenario};
use duress_hunt::Finding;
use duress_hunt::{MachineRepro, budget_of, check_run, counterexample};
use duress_invariants::observed::{INVARIANTS, rules};
use duress_report::text::{markdown, shell_path, shell_word};
use duress_scenario::Scenario;
use duress_secrets::Mask;
use duress_secrets::PortableScenario;
use serde_yaml::Value;

use crate::collect::Part;
use crate::layout::{Layout, SYSTEM_FOLDER};
use crate::open::MANIFEST;

/// Maximum number of lines shown of a checker's explanation.
const MAX_LINES: usize = 30;

/// The files that the report describes if the bundle has them. `*` stands for any text.
const CONTENTS: [(&str, &str); 11] = [
    ("report.html", "the HTML report"),
    ("scenario.yaml", "the complete scenario"),
    ("*.repro.yaml", "a finding, with its complete scenario"),
    ("files/project/*", "the project's files that the run needs"),
    ("images/*", "the container images"),
    ("files/system/*", "the libraries and interpreter files that the run has read"),
    ("results.json", "the verdict of each checker"),
    ("history.jsonl", "every operation, fault and measurement, one per line"),
    ("*.history.jsonl", "the history of a finding that is not repeatable"),
    ("nodes/*/log", "node logs"),
    (MANIFEST, "versions, machine, SHA-256 checksums"),
];

/// The facts of a bug report.
pub(crate) struct Issue<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) scenario: &'a Scenario,
    pub(crate) repro: Option<&'a MachineRepro>,
    /// The violation of a run or of a finding on processes.
    pub(crate) violation: Option<&'a Finding>,
    pub(crate) parts: &'a [Part],
    pub(crate) portable: Option<&'a PortableScenario>,
    pub(crate) layout: Option<&'a Layout>,
    /// The files that the run needs and the bundle lacks.
    pub(crate) omitted: &'a BTreeMap<PathBuf, &'static str>,
    pub(crate) mask: &'a Mask,
    pub(crate) simulated: bool,
    pub(crate) simulated_programs: bool,
    /// Whether the run took its images from the cache, without a container engine.
    pub(crate) has_pinned_images: bool,
}

impl Issue<'_> {
    /// The report, for a bundle that is attached as `file`.
    pub(crate) fn text(&self, file: &Path) -> String {
        let Issue { scenario, repro, violation, .. } = *self;
        let summary = repro.map(|repro| &repro.summary).or(violation.map(|violation| &violation.summary));
        let (system, details) = self.system();
        let headline = format!("{system}: {}", summary.map_or("no violation was found", String::as_str));
        let mut text = format!("# {}\n\n## System under test\n\n", self.inline(&headline));
        // A minimized repro has only the faults in its schedule.
        let run = match repro.map(|repro| repro.case.schedule.len()) {
            None => scenario::describe(scenario),
            Some(0) => scenario::describe_with(scenario, "no faults"),
            Some(1) => scenario::describe_with(scenario, "one fault"),
            Some(count) => scenario::describe_with(scenario, &duress_checker_api::text::count(count, "fault")),
        };
        let _ = writeln!(text, "Scenario {}.\n", self.inline(&run));
        self.block(&mut text, &details);

        let property =
            repro.map(|repro| repro.property.name()).or(violation.map(|violation| violation.property.name()));
        let _ = writeln!(text, "## Expected behavior\n\n{}\n", self.expectation(property.unwrap_or_default()));
        let facts = scenario.target.facts();
        for (label, claim) in [("Guarantees", &facts.promises), ("Assumptions", &facts.assumes)] {
            if !claim.is_empty() {
                let _ = writeln!(text, "{label}: {}\n", self.inline(claim));
            }
        }
        text.push_str("## Actual behavior\n\n");
        match (repro, violation) {
            (Some(repro), _) => self.counterexample(&mut text, repro),
            (None, Some(violation)) => {
                // The excerpt keeps its promise, because it may explain another violation of the run.
                if !violation.excerpt.is_empty() {
                    self.block(&mut text, &violation.excerpt);
                    text.push_str("The checker's explanation:\n\n");
                }
                self.block(&mut text, &violation.explanation);
            }
            (None, None) => text.push_str("The bundle records no violation.\n\n"),
        }
        self.instructions(&mut text, file);
        self.contents(&mut text);
        text
    }

    /// The violated property, for readers who do not know its name.
    fn expectation(&self, property: &str) -> String {
        let options = self.scenario.target.options();
        let name = self.violation.map_or("", |one| &one.signature);
        let violated = || {
            let at = options.groups(INVARIANTS.name).iter().position(|(own, _)| own == name)?;
            rules(options).ok()?.into_iter().nth(at)
        };
        match (property == "invariant" && options.has(INVARIANTS.name)).then(violated).flatten() {
            Some(rule) => self.inline(&format!("The invariant {name} holds: {}", rule.statement())),
            None => duress_explain::promise(property).into(),
        }
    }

    fn contents(&self, text: &mut String) {
        let files = self.portable.into_iter().flat_map(|portable| &portable.files).map(|file| &*file.name);
        let names: Vec<&str> = self.parts.iter().map(|part| &*part.name).chain(files).chain([MANIFEST]).collect();
        let is_present = |pattern: &str| match pattern.split_once('*') {
            Some((start, end)) => names.iter().any(|name| name.starts_with(start) && name.ends_with(end)),
            None => names.contains(&pattern),
        };
        text.push_str("\n## Bundle contents\n\n| file | contents |\n|---|---|\n");
        for (pattern, description) in CONTENTS.into_iter().filter(|(pattern, _)| is_present(pattern)) {
            let _ = writeln!(text, "| `{pattern}` | {description} |");
        }
    }

    /// The command that repeats the run from the bundle at `file`.
    pub(crate) fn command(&self, file: &Path) -> String {
        let file = shell_path(file);
        let name = shell_word(program::name());
        if self.repro.is_some() {
            return format!("{name} replay {file}");
        }
        if self.simulated && self.violation.is_some() {
            return format!("{name} replay {file}");
        }
        if self.simulated {
            return format!("unzip -p {file} scenario.yaml | {name} run /dev/stdin --backend sim");
        }
        let consent = if self.portable.is_some() { " --allow-programs" } else { "" };
        let needs_images = self.scenario.target.kind() == "compose" || self.scenario.hosts.image.is_some();
        let backend = if needs_images && !self.has_pinned_images { " --backend docker" } else { "" };
        // The scenario configures both the cluster and its clients, so any value works as a password.
        let required = self.portable.into_iter().flat_map(PortableScenario::required).zip(1..);
        let variables: String =
            required.map(|(secret, number)| format!("{0}=\"${{{0}:-stand-in-{number}}}\" ", secret.variable)).collect();
        let options = if self.simulated_programs { String::new() } else { format!("{backend} --runs 10") };
        format!("{variables}{name} replay {file}{consent}{options}")
    }

    fn instructions(&self, text: &mut String, file: &Path) {
        let _ = writeln!(
            text,
            "## Steps to reproduce\n\nDuress {} runs a cluster, injects faults and checks the client history. Run:\n",
            program::version()
        );
        let command = self.command(file);
        let fence = "`".repeat(command.matches('`').count().max(2) + 1);
        let remark = match (self.repro, self.simulated) {
            (Some(_), _) => "The simulation is deterministic. Add `--trace` to print every message.",
            (None, true) => {
                "The simulation is deterministic, but another version of Duress may produce a different run."
            }
            (None, false) if self.layout.is_some_and(|layout| layout.folders.contains_key(SYSTEM_FOLDER)) => {
                "The programs run in a deterministic simulator, with the libraries in the bundle. Add `--trace` to print \
                 messages and logs. After a fix, add `--check-fix` in your checkout to test the programs there."
            }
            (None, false) if self.simulated_programs => {
                "The programs run in a deterministic simulator. The replay is exact with the same credentials and with \
                 the binaries in `fingerprint.json`. Add `--trace` to print messages and logs. After a fix, add \
                 `--check-fix` in your checkout to test the programs there."
            }
            (None, false) => "The replay uses real processes and the same fault schedule. Some runs may pass.",
        };
        let _ = writeln!(text, "{fence}sh\n{command}\n{fence}\n\n{remark}");
        let Some(portable) = self.portable else { return };
        text.push_str(
            "`--allow-programs` runs the programs in `scenario.yaml` with your permissions, so read it first.\n",
        );
        if portable.required().next().is_some() {
            text.push_str(
                "\nCredentials were masked. The command uses stand-in values unless you export these variables:\n\n",
            );
            text.push_str("| variable | used as |\n|---|---|\n");
        }
        for secret in portable.required() {
            let _ = writeln!(text, "| `{}` | {} |", secret.variable, self.inline(&secret.origin));
        }
        let dependencies = self.layout.iter().flat_map(|layout| &layout.dependencies);
        let dependencies: Vec<String> = dependencies.map(|path| self.inline(&path.to_string_lossy())).collect();
        if !dependencies.is_empty() {
            let names = dependencies.join(", ");
            let _ =
                writeln!(text, "\nRun the command in a checkout with the project's dependencies installed in {names}.");
        } else if self.layout.is_some_and(|layout| layout.needs_checkout) {
            text.push_str("\nRun the command in a checkout of the project.\n");
        }
        if !self.omitted.is_empty() {
            text.push_str("\nThe run also used these files, which are not in the bundle:\n\n");
        }
        for (path, reason) in self.omitted.iter().take(MAX_LINES) {
            let _ = writeln!(text, "- {} ({reason})", self.inline(&path.to_string_lossy()));
        }
    }

    /// The name of the tested system, and lines that say how it was started.
    fn system(&self) -> (String, Vec<String>) {
        let target = &self.scenario.target;
        let Some(portable) = self.portable else {
            return (target.kind().into(), vec![format!("{}: {}", target.kind(), target.plugin.about())]);
        };
        let masked: Value = duress_yaml::from_str(&portable.scenario).unwrap_or_default();
        let project: Value =
            masked["target"]["file"].as_str().and_then(|file| duress_yaml::from_str(file).ok()).unwrap_or_default();
        let mut names = Vec::new();
        let mut lines = Vec::new();
        for (service, definition) in project["services"].as_mapping().into_iter().flatten() {
            let service = service.as_str().unwrap_or_default();
            let image = definition["image"].as_str();
            lines.push(format!("{service}: {}", image.unwrap_or("built from its Dockerfile")));
            names.extend(Some(image.unwrap_or(service)).filter(|name| !names.contains(name)));
        }
        let command: Vec<&str> =
            masked["target"]["command"].as_sequence().into_iter().flatten().filter_map(Value::as_str).collect();
        if !command.is_empty() {
            lines.push(command.iter().map(|word| shell_word(word).to_string()).collect::<Vec<_>>().join(" "));
            names.push(program_name(&command).unwrap_or(&self.scenario.name));
        }
        lines.extend(self.scenario.hosts.image.iter().map(|image| format!("image: {image}")));
        (if names.is_empty() { target.kind().into() } else { names.join(", ") }, lines)
    }

    /// Appends the steps of a finding and the checker's explanation.
    fn counterexample(&self, text: &mut String, repro: &MachineRepro) {
        let mut simulator = simulator(self.engine);
        let run = simulator.simulate(&repro.case);
        if let Some(mismatch) = trace::repro_mismatch(repro, &run) {
            let note = format!("The finding's steps are omitted because {mismatch}.");
            let _ = writeln!(text, "{}\n\n{}\n", self.inline(&repro.summary), self.inline(&note));
            return;
        }
        let outcome = check_run(
            &run,
            &simulator.checkers_for(&repro.case.scenario, &repro.property),
            &budget_of(&repro.case.scenario),
        );
        let violation = outcome.violation_of(&repro.property);
        for point in counterexample::render(&run.events, violation.map_or(&[][..], |violation| &violation.core)) {
            let _ = writeln!(text, "{}", self.inline(&point));
        }
        text.push_str("\nThe checker's explanation:\n\n");
        self.block(text, violation.map_or(&[][..], |violation| &violation.explanation));
    }

    /// Foreign text, masked and escaped, for use within a line.
    fn inline(&self, text: &str) -> String {
        markdown(&self.mask.text(text).0).to_string()
    }

    /// Appends foreign lines as an indented code block, which no content can close.
    fn block(&self, text: &mut String, lines: &[String]) {
        let masked = self.mask.text(&lines.join("\n")).0;
        for line in masked.lines().take(MAX_LINES) {
            let _ = writeln!(text, "    {}", line.replace(char::is_control, " "));
        }
        text.push('\n');
    }
}

/// The file name of the program or script that a command starts. `None` for an inline script.
fn program_name<'a>(command: &[&'a str]) -> Option<&'a str> {
    const LAUNCHERS: [&str; 9] = ["env", "sh", "bash", "python", "node", "ruby", "perl", "java", "bb"];
    let word = command.iter().find(|word| {
        let name = word.rsplit('/').next().unwrap_or(word).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        !LAUNCHERS.contains(&name) && !word.starts_with('-') && (word.contains(' ') || !word.contains('='))
    })?;
    word.rsplit('/').next().filter(|_| !word.contains(char::is_whitespace))
}
