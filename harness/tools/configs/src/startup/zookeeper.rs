//! Starts one ZooKeeper server, which has started once it serves clients or looks for a leader.

use std::{fs, io};

use super::jail::{self, Outcome};
use super::stand_ins::{Shape, StandIns, shape};
use super::{Entry, Objection, Refusal, Trial};
use crate::zookeeper::{BOOLEANS, SECURITY_BOOLEANS, known_keys};
use crate::{Analysis, Product};

const JVM: [&str; 4] = ["-Xmx128m", "-XX:-UsePerfData", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

pub(super) fn entries(analysis: &Analysis, stand_ins: &mut StandIns<'_>) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for (key, setting) in &analysis.settings {
        let text = setting.value.as_str();
        let is_boolean = BOOLEANS.contains(&&**key) || SECURITY_BOOLEANS.contains(&&**key);
        let is_typed = is_boolean
            || (text.parse::<i64>().is_ok() && key != "dynamicConfigFile" && known_keys().any(|known| known == key));
        let value = match shape(Product::ZooKeeper, key, text, is_typed) {
            _ if key.starts_with("server.") => {
                let address = |part: &str| match part.split('|').next().unwrap_or(part).split_once(':') {
                    Some((host, ports)) if !host.starts_with('[') => format!("{}:{ports}", stand_ins.host(host)),
                    _ => part.into(),
                };
                text.split(';').map(address).collect::<Vec<_>>().join(";")
            }
            Shape::Omit => continue,
            _ if is_boolean => (text == "on").to_string(),
            shape => stand_ins.value(shape, text)?,
        };
        entries.push(Entry {
            name: key.clone(),
            value,
            at: Some(setting.location.clone()),
            objection: Objection::Final,
        });
    }
    // The file does not say which server it is for.
    let port = analysis.value("clientPort").unwrap_or_default();
    let mut servers = entries.iter().filter_map(|entry| Some((entry.name.strip_prefix("server.")?, &entry.value)));
    let id = servers
        .find(|(_, definition)| !definition.contains(';') || definition.ends_with(port))
        .map_or("1", |(id, _)| id);
    for data in entries.iter().filter(|entry| entry.name == "dataDir" && !entry.value.is_empty()) {
        fs::write(stand_ins.directory.join(&data.value).join("myid"), id)?;
    }
    Ok(entries)
}

pub(super) fn start(trial: &Trial<'_>, entries: &[Entry]) -> io::Result<Option<Refusal>> {
    let escape = |text: &str| text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect::<Vec<_>>().concat();
    let lines: Vec<_> =
        entries.iter().map(|entry| format!("{}={}\n", escape(&entry.name), escape(&entry.value))).collect();
    fs::write(trial.directory.join("zoo.cfg"), format!("dataDir=data\nadmin.enableServer=false\n{}", lines.concat()))?;
    let class_path =
        trial.servers.programs.zookeeper_class_path().map_err(|_| io::Error::other("ZooKeeper is not installed"))?;
    let mut command = jail::command(trial.program, trial.directory);
    command.args(JVM).args(["-cp", &class_path, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"]);
    let is_ready = |output: &str| output.contains("Using checkIntervalMs") || output.contains("New election");
    let Outcome::Exited(output) = jail::run(command, is_ready)? else { return Ok(None) };
    let cause = output.lines().rev().find_map(|line| Some(line.split_once("Exception: ")?.1));
    Ok(Some(Refusal::naming(cause.or(output.lines().last()).unwrap_or_default(), entries, false)))
}
