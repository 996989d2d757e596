//! The smallest change of settings that provides the required guarantees.
//!
//! Each edit answers one finding. The rules then run again on the edited settings, which verifies the edit and can
//! reveal the next finding: `appendfsync` matters only once `appendonly` is on. A patch contains only values from
//! `remedy`, never text from the files, so it cannot show a secret.

mod diff;
mod live;
mod remedy;
mod rewrite;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use self::remedy::Remedy;
use crate::analysis::Directive;
use crate::launch::Additions;
use crate::{Analysis, Finding, Guarantee, Impact, Location, Product};
use crate::{etcd, mongodb, mysql, patroni, postgresql, redis, zookeeper};

/// The limit on the edits of one server's settings. No product has that many remedies.
const MAX_EDITS: usize = 16;

/// A new value for one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The setting's name, as the file spells it.
    pub setting: String,
    /// The file to edit.
    pub file: PathBuf,
    /// The line that takes effect; `None` if the setting must be added.
    pub line: Option<usize>,
    /// The YAML mapping that contains the setting, as a dotted path. Empty for the top level and for other formats.
    pub section: String,
    /// The setting with its new value, in the file's syntax.
    pub text: String,
    /// Whether the setting is a flag or a variable, which a running server cannot reload.
    pub is_argument: bool,
    /// The place of an added setting.
    additions: Additions,
    /// The canonical name.
    key: String,
    remedy: Remedy,
}

impl Edit {
    /// The place of an added flag, as a noun phrase.
    pub fn command_line(&self) -> Option<String> {
        match &self.additions {
            Additions::Arguments((at, _)) | Additions::NewArguments(at) => {
                Some(format!("the arguments of the server at line {}", at.line))
            }
            Additions::Variable(name) => Some(format!("the variable {name}")),
            Additions::File | Additions::After(_) => None,
        }
    }
}

/// The edits that provide some guarantees, and the guarantees that no edit provides.
#[derive(Debug)]
pub struct Patch {
    /// The edits, in the order in which they were found. Empty if no setting helps.
    pub edits: Vec<Edit>,
    /// The broken guarantees that no rule finds broken after the edits.
    pub fixed: Vec<Guarantee>,
    /// The guarantees that stay broken, each with the reason as a sentence without a full stop.
    pub unfixed: Vec<(Guarantee, String)>,
    /// The steps that apply the edits to a running system without losing data, in order.
    pub live_steps: Vec<String>,
    /// The analysis of the edited settings.
    pub patched: Analysis,
}

impl Patch {
    /// The patch for the broken guarantees among `required`. `None` if there are none, or if the product rejects the files.
    pub fn new(analysis: &Analysis, required: &[Guarantee]) -> Option<Patch> {
        let is_broken = |one: &Guarantee| {
            required.contains(one) && analysis.findings.iter().any(|finding| needs_edit(analysis, finding, &[*one]))
        };
        let broken: Vec<_> = Guarantee::ALL.into_iter().filter(is_broken).collect();
        if broken.is_empty() || analysis.rejected() {
            return None;
        }
        if !analysis.deployments.is_empty() {
            return Patch::of_deployments(analysis, &broken);
        }
        let mut fixed = Vec::new();
        let mut unfixed = Vec::new();
        for guarantee in broken {
            let (patched, _) = apply(analysis, &[guarantee]);
            // A name alone gives a replica set no second member.
            let patched = if analysis.product == Product::MongoDb && guarantee == Guarantee::Failover {
                analysis
            } else {
                &patched
            };
            match patched.findings.iter().find(|finding| needs_edit(patched, finding, &[guarantee])) {
                Some(finding) => unfixed.push((guarantee, obstacle(analysis.product, guarantee, finding))),
                None => fixed.push(guarantee),
            }
        }
        let (patched, edits) = apply(analysis, &fixed);
        Some(Patch { live_steps: live::steps(analysis, &edits), edits, fixed, unfixed, patched })
    }

    fn of_deployments(analysis: &Analysis, broken: &[Guarantee]) -> Option<Patch> {
        let patches = analysis.deployments.iter().filter_map(|one| {
            let is_waived = |guarantee: &Guarantee| {
                analysis.default_guarantees.contains(guarantee) && !one.default_guarantees.contains(guarantee)
            };
            let mut patch = Patch::new(one, &Vec::from_iter(broken.iter().copied().filter(|one| !is_waived(one))))?;
            patch.live_steps.splice(..0, (!patch.edits.is_empty()).then(|| format!("# For {}:", one.name())));
            patch.unfixed.iter_mut().for_each(|(_, text)| text.insert_str(0, &format!("{}: ", one.name())));
            Some(patch)
        });
        patches.reduce(|mut all, mut patch| {
            patch.edits.retain(|edit| !all.edits.contains(edit));
            patch.fixed.retain(|guarantee| !all.fixed.contains(guarantee));
            all.edits.append(&mut patch.edits);
            all.fixed.append(&mut patch.fixed);
            all.unfixed.append(&mut patch.unfixed);
            all.live_steps.append(&mut patch.live_steps);
            all
        })
    }
}

/// Whether a finding is about a setting that names a data directory.
fn moves_directory(analysis: &Analysis, finding: &Finding) -> bool {
    !matches!(finding.impact, Impact::Warning | Impact::Risk)
        && edit_for(analysis, finding).is_some_and(|edit| edit.remedy.is_directory())
}

/// An edit can conflict with another setting, so a rejection needs an edit too.
fn needs_edit(analysis: &Analysis, finding: &Finding, guarantees: &[Guarantee]) -> bool {
    match finding.impact {
        Impact::Violates(guarantee) => guarantees.contains(&guarantee),
        Impact::Undetermined(guarantee) => {
            guarantees.contains(&guarantee) && finding.can_be_trusted && moves_directory(analysis, finding)
        }
        impact => impact == Impact::Rejected,
    }
}

/// The reason that `finding` remains after all edits.
fn obstacle(product: Product, guarantee: Guarantee, finding: &Finding) -> String {
    let id = guarantee.id();
    match (product, guarantee) {
        (Product::Redis | Product::Sentinel, Guarantee::Failover) => {
            format!("No setting can provide {id}: Redis acknowledges a write before any replica has it")
        }
        (Product::Etcd | Product::ZooKeeper, Guarantee::Failover) => {
            format!("No setting can provide {id} with these servers: it needs more of them, on separate hosts")
        }
        _ => format!("No patch is known for {id}. {}", finding.message),
    }
}

/// Edits the settings of every server until no finding on `guarantees` has a remedy.
fn apply(original: &Analysis, guarantees: &[Guarantee]) -> (Analysis, Vec<Edit>) {
    let mut patched = original.clone();
    let mut edits = Vec::new();
    for node in &mut patched.nodes {
        let (edited, own) = apply(node, guarantees);
        *node = edited;
        edits.extend(own);
    }
    let has_nodes = !edits.is_empty();
    let all = |analysis: &Analysis| analysis.nodes.iter().chain([analysis]).flat_map(rule_findings).collect::<Vec<_>>();
    let before = all(original);
    // Another file can supersede a setting, as Patroni's dynamic configuration does with `bootstrap.dcs`.
    let applies = |finding: &Finding| contains(&original.findings, finding) || !contains(&before, finding);
    for _ in 0..MAX_EDITS {
        let findings = rule_findings(&patched);
        let mut open = findings.iter().filter(|finding| needs_edit(&patched, finding, guarantees) && applies(finding));
        let Some(edit) = open.find_map(|finding| edit_for(&patched, finding)) else { break };
        set(&mut patched, &edit);
        // The settings of a joined analysis repeat those of a node.
        edits.extend((!has_nodes).then_some(edit));
    }
    let after = all(&patched);
    patched.findings.retain(|finding| !contains(&before, finding) || contains(&after, finding));
    patched.findings.extend(after.into_iter().filter(|finding| !contains(&before, finding)));
    patched.findings.sort_by_key(|finding| finding.impact);
    let mut distinct = Vec::new();
    for edit in edits {
        // Nodes can include the same file.
        if !distinct.contains(&edit) {
            distinct.push(edit);
        }
    }
    (patched, distinct)
}

fn contains(findings: &[Finding], one: &Finding) -> bool {
    findings.iter().any(|other| other.impact == one.impact && other.setting == one.setting)
}

/// The findings of the rules that examine a setting with a remedy. No edit can change the other findings.
fn rule_findings(analysis: &Analysis) -> Vec<Finding> {
    let mut copy = Analysis::new(analysis.product);
    copy.settings = analysis.settings.clone();
    copy.launch = analysis.launch.clone();
    match analysis.product {
        Product::PostgreSql => {
            postgresql::rules::startup(&mut copy);
            postgresql::rules::single_server(&mut copy, "");
            postgresql::rules::replication(&mut copy);
        }
        Product::Patroni => {
            postgresql::rules::single_server(&mut copy, patroni::PARAMETER);
            crate::shared_rules::persistent_directory(&mut copy, "postgresql.data_dir");
            let has = |section: &str| analysis.settings.keys().any(|key| key.contains(section));
            let is_standby =
                ["host", "port", "restore_command"].iter().any(|key| has(&format!("standby_cluster.{key}")));
            let prefix = if analysis.is_dynamic { "" } else { "bootstrap.dcs." };
            patroni::replication(&mut copy, prefix, has("citus."), is_standby);
        }
        Product::Redis => redis::rules::durability(&mut copy),
        Product::Sentinel => {}
        Product::Etcd => etcd::rules::durability(&mut copy),
        Product::ZooKeeper => zookeeper::durability(&mut copy),
        Product::MySql | Product::MariaDb => mysql::rules::durability(&mut copy),
        Product::MongoDb => {
            mongodb::rules::startup(&mut copy);
            mongodb::rules::writes(&mut copy);
        }
    }
    copy.findings
}

fn edit_for(analysis: &Analysis, finding: &Finding) -> Option<Edit> {
    let mut settings = analysis.settings.iter();
    let current =
        settings.find(|(_, one)| one.name == finding.setting && Some(&one.location) == finding.location.as_ref());
    let key = current.map_or(&finding.setting, |(key, _)| key);
    let remedy = remedy::find(analysis.product, key)?;
    if current.is_some_and(|(_, setting)| setting.value == remedy.canonical()) {
        return None;
    }
    let at = finding.location.as_ref();
    let launch = &analysis.launch;
    let (spelling, place) = match (at, &launch.additions) {
        (Some(at), _) => (launch.spellings.get(&(at.clone(), finding.setting.to_lowercase())).cloned(), Some(at)),
        (None, Additions::File) => (None, None),
        (None, Additions::After(at)) => (None, Some(at)),
        (None, _) if analysis.product == Product::MongoDb => (Some(format!("--{}=", remedy.name)), None),
        (None, _) => (Some(format!("--{key}{}", if analysis.product == Product::Redis { ' ' } else { '=' })), None),
    };
    // A prefix would turn the new value around.
    let is_negated = ["skip", "disable"]
        .iter()
        .any(|prefix| finding.setting.trim_start_matches("loose").trim_start_matches(['-', '_']).starts_with(prefix));
    let (section, text) = match &spelling {
        Some(_) if is_negated => (String::new(), format!("--{key}={}", remedy.value)),
        None if is_negated => remedy.render(analysis.product, key),
        Some(spelling) => (String::new(), format!("{spelling}{}", remedy.value)),
        None => remedy.render(analysis.product, &finding.setting),
    };
    let place = place.or(match &launch.additions {
        Additions::Arguments((at, _)) | Additions::NewArguments(at) => Some(at),
        _ => None,
    });
    let file = place.map(|at| at.file.to_path_buf()).or_else(|| analysis.files.first().cloned())?;
    Some(Edit {
        setting: finding.setting.clone(),
        file,
        line: at.map(|at| at.line),
        section,
        text,
        is_argument: spelling.is_some(),
        additions: if at.is_some() { Additions::File } else { launch.additions.clone() },
        key: key.clone(),
        remedy,
    })
}

fn set(analysis: &mut Analysis, edit: &Edit) {
    let at = Location { file: edit.file.as_path().into(), line: edit.line.unwrap_or(1) };
    analysis.set(&edit.key, &edit.setting, edit.remedy.canonical(), &at);
    if analysis.product == Product::Redis {
        let arguments = vec![edit.remedy.value.into()];
        analysis.server_directives.retain(|directive| directive.name != edit.key);
        analysis.server_directives.push(Directive { name: edit.key.clone(), arguments, at });
    }
}
