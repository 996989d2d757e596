//! Builds manual faults in scenario syntax, and measures recovery after they are healed.

use std::time::Duration;

use duress_engine::{Engine, Failure, scenario};
use duress_fault::{Effect, Fault, Grudge, Host, Kind, On, Selector};
use duress_scenario::fault_to_yaml;
use serde_json::{Map, Value, json};

use crate::protocol::ClusterRequest;
use crate::registry::RegisteredCluster;

/// The scenario settings of a typical fault of this kind on `node`, or on its links to `others`.
pub(crate) fn typical(kind: Kind, node: &str, others: &[&str]) -> Value {
    let mut settings = default_settings(kind);
    match kind.on() {
        On::Links => settings.insert("links".into(), others.iter().map(|other| json!([node, other])).collect()),
        On::Hosts => settings.insert("who".into(), node.into()),
    };
    match settings.remove("who") {
        Some(selector) if settings.is_empty() => selector,
        selector => {
            settings.extend(selector.map(|selector| ("who".to_owned(), selector)));
            Value::Object(settings)
        }
    }
}

/// Formats a fault as one line of scenario YAML, quoting only where necessary.
pub fn to_inline_yaml(value: &Value) -> String {
    let plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.+%".contains(c));
    match value {
        Value::Object(members) => {
            let members: Vec<String> =
                members.iter().map(|(key, value)| format!("{key}: {}", to_inline_yaml(value))).collect();
            format!("{{{}}}", members.join(", "))
        }
        Value::Array(items) => format!("[{}]", items.iter().map(to_inline_yaml).collect::<Vec<_>>().join(", ")),
        Value::String(text) if !text.is_empty() && plain(text) => text.clone(),
        other => other.to_string(),
    }
}

/// The default parameters of a fault kind, without a selector.
fn default_settings(kind: Kind) -> Map<String, Value> {
    let fault = kind.default_effects().into_iter().next().map(|effect| match effect {
        Effect::Links(parameters) => Fault::links(Grudge::Halves, parameters),
        Effect::Hosts(parameters) => Fault::Hosts { selector: Selector::One, effect: parameters },
    });
    let encoded = fault.and_then(|fault| serde_json::to_value(fault_to_yaml(&fault)).ok());
    let mut settings = match encoded.map(|mut encoded| encoded[kind.name()].take()) {
        Some(Value::Object(settings)) => settings,
        _ => Map::new(),
    };
    for key in ["grudge", "clients", "who"] {
        settings.remove(key);
    }
    settings
}

/// Builds a fault in scenario syntax from its kind, selector and `KEY=VALUE` settings. For a link fault, a plain list
/// of nodes selects the links between them and the rest of `nodes`.
pub fn from_arguments(name: &str, selector: Option<&str>, set: &[String], nodes: &[Host]) -> Result<Value, Failure> {
    let kind = Kind::named(name).ok_or_else(|| Failure::Usage(format!("unknown fault kind {name}")))?;
    let (links, mut settings) = (kind.on() == On::Links, default_settings(kind));
    for one in set {
        let (key, value) =
            one.split_once('=').ok_or_else(|| Failure::Usage(format!("--set {one}: expected KEY=VALUE")))?;
        let key = if key == "hosts" { "who" } else { key };
        // As in a scenario: a number, true, or text.
        settings.insert(key.into(), serde_json::from_str(value).unwrap_or_else(|_| value.into()));
    }
    let names = |text: &str| -> Vec<String> {
        text.split([',', ' ']).filter(|name| !name.is_empty()).map(str::to_owned).collect()
    };
    let sides = |selector: &str| -> Option<Vec<Vec<String>>> {
        if selector.contains('|') {
            return Some(selector.split('|').map(names).collect());
        }
        let named = names(selector);
        let (these, others): (Vec<_>, Vec<_>) =
            nodes.iter().map(Host::to_string).partition(|node| named.contains(node));
        (!these.is_empty() && these.len() == named.len()).then(|| vec![these, others])
    };
    let selector = selector.map(|selector| match (links, sides(selector)) {
        (true, Some(sides)) => {
            let mut cut = Vec::new();
            for (at, side) in sides.iter().enumerate() {
                for other in &sides[at + 1..] {
                    cut.extend(side.iter().flat_map(|one| other.iter().map(move |two| json!([one, two]))));
                }
            }
            ("links", Value::Array(cut))
        }
        (true, None) => ("grudge", selector.into()),
        (false, _) => {
            let names = names(selector);
            ("who", if names.len() == 1 { names[0].as_str().into() } else { json!(names) })
        }
    });
    // A selector without other settings needs no key, unless it lists links.
    let value = match selector {
        Some(("grudge" | "who", selector)) if settings.is_empty() => selector,
        Some((key, selector)) => {
            settings.insert(key.into(), selector);
            Value::Object(settings)
        }
        None if settings.is_empty() => if links { "halves" } else { "one" }.into(),
        None => {
            let (key, selector) = if links { ("grudge", "halves") } else { ("who", "one") };
            settings.entry(key).or_insert(selector.into());
            Value::Object(settings)
        }
    };
    Ok(json!({ name: value }))
}

/// How long a cluster is probed after a heal.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of probing a cluster with writes after a heal.
#[derive(Clone, Copy, Debug)]
pub enum Recovery {
    /// The target has no write operation to probe with.
    NotProbed,
    /// The first write succeeded after this time.
    Recovered(Duration),
    /// No write succeeded within this time.
    TimedOut(Duration),
}

/// Measures the time until the target accepts a write again.
pub fn recovery(engine: &Engine, cluster: &RegisteredCluster) -> Result<Recovery, Failure> {
    let began = std::time::Instant::now();
    let scenario = scenario::stored(engine, &cluster.run()?)?;
    if !scenario.target.facts().functions.contains(&"write") {
        return Ok(Recovery::NotProbed);
    }
    let timeout = cluster.scaled(RECOVERY_TIMEOUT);
    loop {
        let op = duress_workload_api::probe("write", 1_000_000_000 + std::process::id() as u64);
        let request = ClusterRequest::Invoke { op, who: "recovery".into(), node: None, client_host: None };
        let completion: duress_core::history::Completion = cluster.request(&request)?;
        if completion.outcome == duress_core::history::Outcome::Ok {
            return Ok(Recovery::Recovered(began.elapsed()));
        }
        if began.elapsed() > timeout {
            return Ok(Recovery::TimedOut(timeout));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_faults_parse_as_scenario_faults() {
        let scenario = duress_scenario::Scenario::default_for(
            "paxos",
            &duress_engine::Engine::from(duress_bundled::TARGETS).definitions(),
        )
        .unwrap();
        for (args, expected) in [
            (&["partition", "n1,n2 | n3"][..], "{partition: {links: [[n1, n3], [n2, n3]]}}"),
            (&["partition", "n1|n2|n3"], "{partition: {links: [[n1, n2], [n1, n3], [n2, n3]]}}"),
            (&["partition", "n2"], "{partition: {links: [[n2, n1], [n2, n3], [n2, n4], [n2, n5]]}}"),
            (&["partition"], "{partition: halves}"),
            (&["crash", "n1"], "{crash: n1}"),
            (&["crash", "n1,n2"], "{crash: [n1, n2]}"),
            (&["loss", "halves", "--set", "share=20%"], "{loss: {grudge: halves, share: 20%}}"),
            (&["clock-jump", "n1", "--set", "by=2s"], "{clock-jump: {by: 2s, clocks: wall, who: n1}}"),
        ] {
            let set: Vec<String> = args.iter().skip(3).map(ToString::to_string).collect();
            let text =
                to_inline_yaml(&from_arguments(args[0], args.get(1).copied(), &set, &scenario.node_names()).unwrap());
            assert_eq!(text, expected);
            scenario.fault(&text, "the fault").unwrap_or_else(|error| panic!("{args:?}: {error}"));
        }
    }

    #[test]
    fn typical_fault_of_every_kind_is_valid() {
        let scenario = duress_scenario::Scenario::default_for(
            "paxos",
            &duress_engine::Engine::from(duress_bundled::TARGETS).definitions(),
        )
        .unwrap();
        for (kind, _) in Kind::ALL {
            let text = to_inline_yaml(&json!({ kind.name(): typical(*kind, "n1", &["n2", "n3"]) }));
            scenario.fault(&text, "the fault").unwrap_or_else(|error| panic!("{error}"));
        }
    }
}
