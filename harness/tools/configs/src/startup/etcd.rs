//! Starts one etcd member. Each setting stays a key, a variable or a flag, because etcd reads these differently.

use std::{fs, io};

use serde_json::{Value, json};

use super::jail::{self, Outcome};
use super::stand_ins::{Shape, StandIns, shape};
use super::{Entry, Objection, Refusal, Trial, is_typed};
use crate::catalog::Kind;
use crate::etcd::SETTINGS;
use crate::etcd::urls::{Url, parse_list, parse_members};
use crate::sandbox::etcd::is_environment;
use crate::{Analysis, Product};

/// The settings that identify a member in its cluster.
const IDENTITY: [&str; 3] = ["name", "initial-cluster", "initial-advertise-peer-urls"];

pub(super) fn entries(analysis: &Analysis, stand_ins: &mut StandIns<'_>) -> io::Result<Vec<Entry>> {
    let is_yaml = !is_environment(analysis);
    let mut entries = Vec::new();
    let urls = |urls: &[Url], prefix: &str, stand_ins: &mut StandIns<'_>| {
        urls.iter()
            .map(|url| prefix.to_owned() + &url.with_host(|host| stand_ins.host(host)))
            .collect::<Vec<_>>()
            .join(",")
    };
    let has_unresolved_urls = analysis.settings.keys().any(|key| key.starts_with('$') && key.ends_with("-urls"));
    for (marked, setting) in &analysis.settings {
        let key = marked.trim_start_matches('$');
        let text = setting.value.as_str();
        let kind = SETTINGS.get(key.rsplit('.').next().unwrap_or(key)).map(|(_, kind)| kind);
        // These sections exist only in YAML.
        let kind = kind.filter(|_| !key.ends_with("-transport-security"));
        let value = match (kind, shape(Product::Etcd, key, text, kind.is_some_and(is_typed))) {
            (None, _) if setting.name.starts_with("--") && !key.contains("config-file") => {
                entries.push(Entry {
                    name: setting.name.clone(),
                    value: "0".into(),
                    at: Some(setting.location.clone()),
                    objection: Objection::Placeholder,
                });
                continue;
            }
            (Some(_), _) if key.ends_with("-urls") && !has_unresolved_urls && !IDENTITY.contains(&key) => {
                urls(&parse_list(text).unwrap_or_default(), "", stand_ins)
            }
            _ if marked == "name" && text.is_empty() && analysis.members.is_empty() => String::new(),
            (None, _) | (_, Shape::Omit) => continue,
            (_, Shape::Copy) if key != marked || IDENTITY.contains(&key) => continue,
            (Some(Kind::Bool), _) => (text == "on").to_string(),
            (_, shape) => stand_ins.value(shape, text)?,
        };
        let is_string = is_yaml && !matches!(kind, Some(Kind::Bool | Kind::Number { .. }));
        let value = if is_string { json!(value).to_string() } else { value };
        entries.push(Entry {
            name: setting.name.clone(),
            value,
            at: Some(setting.location.clone()),
            objection: Objection::Name,
        });
    }
    // The rules compare the member's own URLs with its entry, because etcd would need DNS for that.
    let members = analysis.value("initial-cluster").and_then(|text| parse_members(text).ok()).unwrap_or_default();
    let own = members.keys().position(|name| Some(name.as_str()) == analysis.value("name")).unwrap_or(0);
    if let Some(advertised) = members.values().nth(own) {
        let all: Vec<_> =
            members.values().zip(0..).map(|(member, index)| urls(member, &format!("m{index}="), stand_ins)).collect();
        for (key, value) in
            IDENTITY.into_iter().zip([format!("m{own}"), all.join(","), urls(advertised, "", stand_ins)])
        {
            entries.push(if is_yaml {
                Entry::added(key, json!(value).to_string())
            } else {
                Entry::added(&format!("--{key}"), value)
            });
        }
    }
    Ok(entries)
}

pub(super) fn start(trial: &Trial<'_>, entries: &[Entry]) -> io::Result<Option<Refusal>> {
    let mut command = jail::command(trial.program, trial.directory);
    // Older releases start on other architectures than amd64 only with this variable.
    command.env("ETCD_UNSUPPORTED_ARCH", "arm64").arg("--logger=zap");
    let mut file = json!({"logger": "zap", "log-outputs": ["stderr"]});
    for Entry { name, value, .. } in entries {
        if name.starts_with("--") {
            command.arg(format!("{name}={value}"));
        } else if name.starts_with("ETCD_") {
            command.env(name, value);
        } else {
            super::patroni::insert(&mut file, name, serde_json::from_str(value)?);
            command.arg("--config-file=etcd.yml");
        }
    }
    fs::write(trial.directory.join("etcd.yml"), file.to_string())?;
    let Outcome::Exited(output) = jail::run(command, |output| output.contains("now serving peer/client/metrics"))?
    else {
        return Ok(None);
    };
    let error = |line: &str| Some(serde_json::from_str::<Value>(line).ok()?.get("error")?.as_str()?.to_owned());
    let is_cause = |line: &&str| {
        !line.starts_with('{') && !line.contains(" I | ") && !line.contains(" W | ") && !line.starts_with("[WARNING]")
    };
    let plain = output.lines().find(is_cause).or(output.lines().last()).and_then(|line| line.rsplit(" | ").next());
    let quoted = output.lines().rev().find_map(error).unwrap_or(plain.unwrap_or_default().into());
    Ok(Some(Refusal::naming(&quoted, entries, quoted.contains("not defined"))))
}
