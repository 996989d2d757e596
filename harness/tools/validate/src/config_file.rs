//! The verdict of the static rules on a configuration file, as text, as JSON and for CI reports.

use std::path::Path;

use duress_artifacts::ci::relative_path;
use duress_checker_api::{Tally, Verdict, text};
use duress_configs::{Analysis, Finding, Guarantee, Impact, Member, Product, Setting, Startup, Status};
use duress_report::ci::{CiCheck, CiRun};

use crate::output::config_file::{DeploymentRow, GuaranteeRow, SettingRow};
use crate::output::{RuleRow, ValidateDetails, ValidateOutput};

/// The limit on the unexamined settings that the text lists. JSON has all of them.
const MAX_LISTED_SETTINGS: usize = 200;

/// An analysis together with the guarantees that decide its verdict.
pub struct ConfigAssessment<'a> {
    path: &'a Path,
    analysis: &'a Analysis,
    selected: Vec<Guarantee>,
    required: Vec<Guarantee>,
    /// Invalid if the product rejects the file, and otherwise the worst verdict on a required guarantee.
    pub verdict: Verdict,
}

impl<'a> ConfigAssessment<'a> {
    /// An empty `selected` stands for the default guarantees.
    pub fn new(path: &'a Path, analysis: &'a Analysis, selected: &[Guarantee]) -> ConfigAssessment<'a> {
        let wanted = if selected.is_empty() { &analysis.default_guarantees } else { selected };
        let required: Vec<_> = Guarantee::ALL.into_iter().filter(|guarantee| wanted.contains(guarantee)).collect();
        let worst = required.iter().map(|guarantee| analysis.status(*guarantee)).max().unwrap_or(Status::Undetermined);
        let verdict = if analysis.rejected() { Verdict::Invalid } else { verdict_of(worst) };
        ConfigAssessment { path, analysis, selected: selected.into(), required, verdict }
    }

    /// The required guarantees that have this status, as in "durability and failover".
    fn required_with(&self, status: Status) -> String {
        let matching = self.required.iter().filter(|guarantee| self.analysis.status(**guarantee) == status);
        match &matching.map(|guarantee| guarantee.id()).collect::<Vec<_>>()[..] {
            [first, second, third] => format!("{first}, {second} and {third}"),
            fewer => fewer.join(" and "),
        }
    }

    /// The assumed topology, if the verdict depends on it.
    fn assumption(&self) -> Option<&str> {
        let matters = self.verdict == Verdict::Valid && self.required.contains(&Guarantee::Failover);
        self.analysis.assumption.as_deref().filter(|_| matters)
    }

    /// The verdict, with the limits of the evidence for it.
    fn summary(&self) -> String {
        let mut sentences = vec![self.conclusion()];
        let trusted = Vec::from_iter(self.analysis.trusted.iter().cloned());
        sentences.extend(self.releases_text());
        sentences.extend((!trusted.is_empty()).then(|| format!("Trusted: {}.", trusted.join(", "))));
        sentences.extend(self.analysis.startup.iter().filter(|_| !self.analysis.rejected()).map(startup_text));
        sentences.join(" ")
    }

    /// The releases for which a safe verdict holds.
    fn releases_text(&self) -> Option<String> {
        let releases = Vec::from_iter(self.analysis.releases.iter().map(String::as_str));
        let matters = self.verdict == Verdict::Valid && !releases.is_empty();
        matters.then(|| format!("This holds for {}.", releases.join("; ")))
    }

    /// The names of the input's products.
    fn products(&self) -> String {
        let all = || self.analysis.deployments.iter().chain([self.analysis]);
        let present = Product::ALL.into_iter().filter(|product| all().any(|one| one.product == *product));
        present.map(Product::name).collect::<Vec<_>>().join(" and ")
    }

    /// The verdict on each of several unrelated deployments.
    fn deployments(&self) -> Vec<DeploymentRow> {
        let row = |one: &Analysis| DeploymentRow {
            name: one.name(),
            product: one.product.id().into(),
            verdict: ConfigAssessment::new(self.path, one, &self.selected).verdict,
        };
        self.analysis.deployments.iter().map(row).collect()
    }

    fn conclusion(&self) -> String {
        let rejected = self.analysis.deployments.iter().find(|one| one.rejected());
        let product = rejected.map_or_else(|| self.products(), |one| one.product.name().into());
        let provided = self.required_with(Status::Provided);
        match self.verdict {
            _ if self.analysis.rejected() => format!("UNSAFE: {product} does not start with this configuration."),
            Verdict::Valid => {
                let assuming = self.assumption().map(|text| format!(", assuming that {text}")).unwrap_or_default();
                format!("SAFE for {provided} with these {product} settings{assuming}.")
            }
            Verdict::Unknown => {
                format!(
                    "UNKNOWN: these {product} settings do not determine {}.",
                    self.required_with(Status::Undetermined)
                )
            }
            Verdict::Invalid => {
                let violated = self.required_with(Status::Violated);
                let mut summary = format!("UNSAFE: these {product} settings break {violated}.");
                if provided == Guarantee::Durability.id() {
                    summary.push_str(" To require only durability, add --guarantee durability.");
                }
                summary
            }
        }
    }

    fn note(&self, guarantee: Guarantee) -> &'static str {
        if self.required.contains(&guarantee) { "" } else { " (not required)" }
    }

    fn breaks_verdict(&self, finding: &Finding) -> bool {
        match finding.impact {
            Impact::Rejected => true,
            Impact::Violates(guarantee) => self.required.contains(&guarantee),
            Impact::Undetermined(_) | Impact::Risk | Impact::Warning => false,
        }
    }

    fn location_text(&self, finding: &Finding) -> String {
        if let Some(location) = &finding.location {
            return location.to_string();
        }
        let nodes = self.analysis.nodes.iter().filter(|node| node.findings.contains(finding));
        let mut files: Vec<_> = nodes.filter_map(|node| Some(node.files.first()?.display().to_string())).collect();
        files.dedup();
        match &files[..] {
            [] => format!("{} does not set {}", self.path.display(), finding.setting),
            [file] => format!("{file} does not set {}", finding.setting),
            _ => format!("{} do not set {}", files.join(", "), finding.setting),
        }
    }

    /// The settings that no rule examined, in the order of their files and lines.
    fn unexamined(&self) -> Vec<&Setting> {
        let mut settings: Vec<_> = self.analysis.settings.values().filter(|setting| !setting.examined).collect();
        settings.sort_by_key(|setting| (&setting.location.file, setting.location.line));
        settings
    }

    /// The limits of the verdict's coverage. Values are left out, because they can be passwords.
    fn coverage(&self) -> Vec<String> {
        let unexamined = self.unexamined();
        let total = self.analysis.settings.len();
        let mut lines =
            vec![format!("Rules examined {} of {}.", total - unexamined.len(), text::count(total, "setting"))];
        if !unexamined.is_empty() {
            let names: Vec<_> = unexamined.iter().take(MAX_LISTED_SETTINGS).map(|setting| &*setting.name).collect();
            let more = if unexamined.len() > names.len() { ", and more (see --json)" } else { "" };
            lines.push(format!("Harmless unless reported above: {}{more}.", names.join(", ")));
        }
        if !self.analysis.unexamined_services.is_empty() {
            let names = self.analysis.unexamined_services.join(", ");
            lines.push(format!("Services that were not examined: {}.", names.escape_debug()));
        }
        lines.push(format!("Not visible in the input: {}.", self.analysis.external_overrides()));
        lines
    }

    /// The findings, the coverage and the verdict, for a terminal.
    pub fn text(&self) -> String {
        let analysis = self.analysis;
        let mut lines = vec![format!("{}: {}", self.path.display(), self.products())];
        lines.extend(analysis.files.iter().skip(1).map(|file| format!("  also read {}", file.display())));
        if !analysis.members.is_empty() {
            let members: Vec<_> = analysis.members.iter().take(MAX_LISTED_SETTINGS).map(member_text).collect();
            lines.push(format!("  members: {}", members.join(", ")));
        }
        for finding in &analysis.findings {
            let has_twin = |guarantee| {
                analysis.findings.contains(&Finding { impact: Impact::Undetermined(guarantee), ..finding.clone() })
            };
            let label = match finding.impact {
                Impact::Undetermined(Guarantee::Failover) if has_twin(Guarantee::Durability) => continue,
                Impact::Undetermined(Guarantee::Durability) if has_twin(Guarantee::Failover) => "undetermined".into(),
                Impact::Rejected => "rejected at startup".into(),
                Impact::Violates(guarantee) => format!("breaks {}{}", guarantee.id(), self.note(guarantee)),
                Impact::Undetermined(guarantee) => format!("{} undetermined{}", guarantee.id(), self.note(guarantee)),
                Impact::Risk => "risk to availability".into(),
                Impact::Warning => "warning".into(),
            };
            lines.extend([String::new(), format!("{label}: {}", self.location_text(finding))]);
            lines.extend([&finding.message, &finding.advice].map(|text| format!("  {}", sentence(text))));
        }
        if analysis.omitted_findings > 0 {
            lines.extend([
                String::new(),
                format!("Omitted: {}.", text::count(analysis.omitted_findings, "more finding")),
            ]);
        }
        lines.push(String::new());
        lines.extend(self.coverage());
        lines.push(String::new());
        for guarantee in Guarantee::ALL {
            let status = status_name(analysis.status(guarantee));
            let note = self.note(guarantee);
            lines.push(format!("{:<12}  {status:<12}  {}{note}", guarantee.id(), guarantee.statement()));
        }
        lines.extend((!analysis.deployments.is_empty()).then(String::new));
        lines.extend(
            self.deployments()
                .iter()
                .map(|one| format!("{:<10}  {} ({})", safety_name(one.verdict), one.name, one.product)),
        );
        lines.extend([String::new(), self.summary()]);
        lines.iter().map(|line| printable(line) + "\n").collect()
    }

    /// The output of `--json`.
    pub fn json(&self) -> ValidateOutput {
        let analysis = self.analysis;
        let rule = |finding: &Finding| {
            let (impact, guarantee) = match finding.impact {
                Impact::Rejected => ("rejected", None),
                Impact::Violates(guarantee) => ("violated", Some(guarantee.id())),
                Impact::Undetermined(guarantee) => ("undetermined", Some(guarantee.id())),
                Impact::Risk => ("undetermined", Some(Guarantee::Availability.id())),
                Impact::Warning => ("warning", None),
            };
            RuleRow {
                breaks: self.breaks_verdict(finding),
                what: finding.message.to_string(),
                why: finding.advice.to_string(),
                place: Some(self.location_text(finding).to_string()),
                impact: Some(impact.to_string()),
                guarantee: Some(guarantee.as_ref().map(ToString::to_string)),
                setting: Some(finding.setting.to_string()),
            }
        };
        let guarantee = |guarantee: Guarantee| GuaranteeRow {
            name: guarantee.id().to_string(),
            statement: guarantee.statement().to_string(),
            status: status_name(analysis.status(guarantee)).to_string(),
            required: self.required.contains(&guarantee),
        };
        let setting =
            |setting: &Setting| SettingRow { setting: setting.name.to_string(), place: setting.location.to_string() };
        ValidateOutput {
            verdict: self.verdict,
            safety: safety_name(self.verdict).into(),
            summary: self.summary().to_string(),
            report: None,
            details: ValidateDetails {
                product: Some(analysis.product.id().to_string()),
                files: Some(analysis.files.iter().map(|file| file.to_string_lossy().into_owned()).collect()),
                guarantees: Some(Guarantee::ALL.map(guarantee).into()),
                rules: Some(analysis.findings.iter().map(rule).collect()),
                omitted_rules: Some(analysis.omitted_findings),
                examined: Some(analysis.settings.values().filter(|one| one.examined).map(setting).collect()),
                unexamined: Some(self.unexamined().into_iter().map(setting).collect()),
                unexamined_services: analysis.unexamined_services.clone(),
                assumption: self.assumption().map(String::from),
                startup_checked: Some(
                    !analysis.startup.is_empty()
                        && analysis.startup.iter().all(|one| matches!(one, Startup::Checked { .. })),
                ),
                releases: Some(analysis.releases.iter().cloned().collect()),
                trusted: Some(analysis.trusted.iter().cloned().collect()),
                deployments: Some(self.deployments()).filter(|rows| !rows.is_empty()),
                real_runs: Some(Vec::new()),
                ..Default::default()
            },
        }
    }

    /// One report for startup and one for each required guarantee, so that each can point at its own line.
    pub fn ci_reports(&self) -> Vec<CiRun> {
        let accepted = if self.analysis.rejected() { Verdict::Invalid } else { Verdict::Valid };
        let statement = format!("{} accepts the settings that were checked", self.analysis.product.name());
        let mut reports = vec![self.ci_report("startup", &statement, accepted, |impact| impact == Impact::Rejected)];
        for &guarantee in &self.required {
            let verdict = verdict_of(self.analysis.status(guarantee));
            let is_cause = |impact: Impact| impact != Impact::Rejected && impact.status(guarantee) != Status::Provided;
            let report = self.ci_report(guarantee.id(), guarantee.statement(), verdict, is_cause);
            // A rejection leaves the guarantees undetermined without a finding of their own.
            if verdict == Verdict::Valid || !report.counterexample.is_empty() {
                reports.push(report);
            }
        }
        reports
    }

    fn ci_report(&self, name: &str, statement: &str, verdict: Verdict, is_cause: impl Fn(Impact) -> bool) -> CiRun {
        let findings: Vec<_> = self.analysis.findings.iter().filter(|one| is_cause(one.impact)).collect();
        let describe = |finding: &&Finding| {
            printable(&format!(
                "{}: {} {}",
                self.location_text(finding),
                sentence(&finding.message),
                sentence(&finding.advice)
            ))
        };
        let steps: Vec<String> = findings.iter().map(describe).collect();
        let summary = printable(&sentence(findings.first().map_or(statement, |finding| &finding.message)));
        let location = findings.first().and_then(|finding| finding.location.as_ref());
        let class = Tally::of(verdict, None).conclusion().class;
        let explanation = steps.iter().cloned().chain(self.coverage().iter().map(|line| printable(line))).collect();
        CiRun {
            name: format!("{} ({name})", relative_path(self.path)),
            file: relative_path(location.map_or(self.path, |location| &location.file)),
            line: location.map_or(1, |location| location.line),
            summary: summary.clone(),
            checks: vec![CiCheck { explanation, ..CiCheck::new(name, verdict, class, &summary) }],
            counterexample: steps,
            ..CiRun::default()
        }
    }
}

fn startup_text(startup: &Startup) -> String {
    match startup {
        Startup::Checked { server, omitted } if omitted.is_empty() => format!("Start-up was checked with {server}."),
        Startup::Checked { server, omitted } => format!(
            "Start-up was checked with {server}, except for {}, which that release refuses.",
            text::list(omitted, 5)
        ),
        Startup::NotChecked(cause) => format!("Start-up was not checked: {cause}."),
    }
}

fn member_text(Member { name, host, votes }: &Member) -> String {
    let host = host.as_ref().map(|host| format!(" on {host}")).unwrap_or_default();
    format!("{name}{host}{}", if *votes { "" } else { " (no vote)" })
}

/// The label of a verdict in JSON.
pub fn safety_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "safe",
        Verdict::Unknown => "unknown",
        Verdict::Invalid => "unsafe",
    }
}

fn verdict_of(status: Status) -> Verdict {
    match status {
        Status::Provided => Verdict::Valid,
        Status::Undetermined => Verdict::Unknown,
        Status::Violated => Verdict::Invalid,
    }
}

fn status_name(status: Status) -> &'static str {
    match status {
        Status::Provided => "provided",
        Status::Undetermined => "undetermined",
        Status::Violated => "violated",
    }
}

/// Adds a full stop, unless the text is a question.
pub fn sentence(text: &str) -> String {
    if text.ends_with('?') { text.into() } else { format!("{text}.") }
}

/// Escapes control characters, so that names and paths from a file cannot control the terminal.
pub fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_default().to_string() } else { c.to_string() }).collect()
}
