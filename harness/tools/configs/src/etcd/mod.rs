//! etcd: reads the YAML file of `--config-file`, or an environment file of `ETCD_*` variables.

pub(crate) mod environment;
pub(crate) mod rules;
pub(crate) mod urls;

use std::sync::LazyLock;

use crate::Impact::{Rejected, Warning};
use crate::accounting::Part;
use crate::analysis::on_off;
use crate::catalog::{Catalog, Kind};
use crate::release::Fork;
use crate::shared_rules::{reject_value, warn_ignored};
use crate::source::{Loader, Source};
use crate::yaml::{self, Entry, Node};
use crate::{Analysis, Error, Finding, Guarantee, Location};

pub(crate) static SETTINGS: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(include_str!("settings.txt")));

/// The origin of the settings. etcd applies slightly different defaults to each.
#[derive(Clone, Copy, PartialEq)]
enum Format {
    Yaml,
    Environment,
}

pub(crate) fn analyze(file: &Source, loader: &mut Loader, analysis: &mut Analysis) -> Result<(), Error> {
    if analysis.launch.arguments.is_some() || environment::is_environment_file(&file.text) {
        environment::analyze(file, loader, analysis)?;
    } else {
        analyze_yaml(file, analysis)?;
    }
    // A release ignores the keys and variables that it does not know, whatever their value. No file can set a CRL.
    let release = analysis.launch.release;
    let may_be_ignored = |one: &mut Finding| {
        let name = one.setting.rsplit('.').next().unwrap_or_default().trim_start_matches("ETCD_");
        let key = name.to_ascii_lowercase().replace('_', "-");
        let is_read = Fork::Etcd.always_has(&key) || release.is_some_and(|release| release.has(&key));
        one.impact == Rejected && !key.starts_with("--") && (!is_read || key.ends_with("crl-file"))
    };
    for one in Vec::from_iter(analysis.findings.extract_if(.., may_be_ignored)) {
        let message = format!("{}, so the releases that read this setting do not start", one.message);
        analysis
            .report_part(&Part::new(&one.setting, &one.location.unwrap_or(file.at(1)), message), &Guarantee::OF_DATA);
    }
    Ok(())
}

fn analyze_yaml(file: &Source, analysis: &mut Analysis) -> Result<(), Error> {
    let Some(document) = yaml::load(file, analysis)? else { return Ok(()) };
    if let Some(line) = document.next_document {
        analysis.report_at(Warning, "", &file.at(line), "etcd ignores the second YAML document", "Merge the documents");
    }
    // etcd converts the YAML to JSON with sorted keys, and then matches the keys without regard to case.
    let mut entries: Vec<&Entry> = document.root.entries().iter().filter(|entry| !entry.value.is_null()).collect();
    entries.sort_by_key(|entry| &entry.key);
    for Entry { key: name, location: line, value: node } in entries {
        let key = name.to_ascii_lowercase();
        let at = file.at(*line);
        if let Some(section) = tls_section(&key) {
            let advice = format!("Write it under {section}, without the prefix `peer-`");
            analysis.report_at(
                Warning,
                name,
                &at,
                format!("etcd ignores {key} at the top level of a YAML file"),
                advice,
            );
            continue;
        }
        for entry in
            node.entries().iter().filter(|entry| key.ends_with("-transport-security") && !entry.value.is_null())
        {
            let inner = entry.key.to_ascii_lowercase();
            let at = file.at(entry.location);
            let path = format!("{key}.{inner}");
            match normalize(&inner, SETTINGS.get(&inner).map_or(Kind::List, |(_, kind)| kind), &entry.value) {
                Ok(value) => analysis.set(&path, &path, value, &at),
                Err(expected) => reject_value(analysis, &path, yaml::text(&entry.value), &at, &expected),
            }
        }
        match SETTINGS.get(&key).map(|(_, kind)| normalize(&key, kind, node)) {
            Some(Ok(value)) => analysis.set(&key, name, value, &at),
            Some(Err(expected)) => reject_value(analysis, name, yaml::text(node), &at, &expected),
            None => record_unknown(analysis, &key, name, yaml::text(node), &at),
        }
    }
    rules::check(analysis, Format::Yaml);
    Ok(())
}

/// The section of a YAML file that holds what is a flag elsewhere.
fn tls_section(key: &str) -> Option<&'static str> {
    const NESTED: [&str; 5] = ["cert-file", "key-file", "trusted-ca-file", "client-cert-auth", "auto-tls"];
    let section = if key.starts_with("peer-") { "peer-transport-security" } else { "client-transport-security" };
    NESTED.contains(&key.trim_start_matches("peer-")).then_some(section)
}

/// Records a setting that is not in the catalog, with a warning if it resembles one that is.
fn record_unknown(analysis: &mut Analysis, key: &str, name: &str, value: &str, at: &Location) {
    // Real settings that happen to resemble another one.
    const DISTINCT: [&str; 2] = ["log-output", "config-file"];
    analysis.set(key, name, value, at);
    // etcd refuses an unknown flag.
    if analysis.is_full(Warning) || name.starts_with("--") || DISTINCT.contains(&key) {
        return;
    }
    if let Some(known) = SETTINGS.suggest(key) {
        warn_ignored(analysis, name, at, known);
    }
}

/// The canonical form of a YAML value, or a description of the valid values. etcd converts no value to another type.
fn normalize(key: &str, kind: Kind, node: &Node) -> Result<String, String> {
    // Go's YAML library also takes single letters for booleans.
    let boolean = node.boolean().or(match node.plain() {
        Some("y" | "Y") => Some(true),
        Some("n" | "N") => Some(false),
        _ => None,
    });
    match kind {
        Kind::Bool => boolean.map(on_off).ok_or_else(|| "true or false, without quotes".into()),
        Kind::Number { min, max, unit, .. } => {
            let number = yaml::number(node).filter(|number| number.fract() == 0.0 && (min..=max).contains(number));
            let expected = if unit == "ns" { "a whole number of nanoseconds" } else { "a whole number" };
            number.map(|number| number.to_string()).ok_or_else(|| format!("{expected}, without quotes or a unit"))
        }
        Kind::List => match (node.scalar(), key) {
            (Some(_), "log-outputs" | "cipher-suites") => Err("a list, as in [a, b]".into()),
            _ if key.ends_with("-transport-security") && !node.is_map() => Err("a mapping".into()),
            _ => Ok(yaml::text(node).into()),
        },
        _ => match node.scalar() {
            None => Err("one string, with commas between multiple values".into()),
            Some(_) if boolean.is_some() || yaml::number(node).is_some() => {
                Err("a string: put the value in quotes".into())
            }
            Some(text) => check_enum(kind, text),
        },
    }
}

/// Checks a string against an enum, whose members are case-sensitive. An empty string selects the default.
fn check_enum(kind: Kind, value: &str) -> Result<String, String> {
    match kind {
        Kind::Enum(members) if !value.is_empty() && !members.split('|').any(|member| member == value) => {
            Err(members.replace('|', " or "))
        }
        _ => Ok(value.into()),
    }
}
