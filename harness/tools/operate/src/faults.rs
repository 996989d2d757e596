//! Builds manual faults in scenario syntax, and measures recovery after they are healed.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_engine::{Engine, Failure, scenario};
use duress_fault::{AdminFault, ClusterView, Effect, Fault, Grudge, Host, Kind, On, Selector, Unresolvable};
use duress_real_run::RunStatus;
use duress_scenario::{Target, fault_to_yaml};
use serde_json::{Map, Value, json};

use crate::protocol::ClusterRequest;
use crate::registry::RegisteredCluster;
use crate::status::is_absent;

/// A fault with this effect on `node`, or on its links to `others`.
pub(crate) fn on_node(effect: Effect, node: &Host, others: &[Host]) -> Fault {
    let selector = Selector::Names(vec![node.clone()]);
    match effect {
        Effect::Links(effect) => {
            let links = others.iter().map(|other| (node.clone(), other.clone())).collect();
            Fault::links(Grudge::Links { links, one_way: false }, effect)
        }
        Effect::Hosts(effect) => Fault::Hosts { selector, effect },
        Effect::Admin(effect) => Fault::Admin { selector, effect },
    }
}

/// The labelled entries of a fault menu: each action and variant, and a typical effect of every other supported kind.
pub(crate) fn menu(target: &Target) -> Vec<(String, Effect)> {
    let mut entries = Vec::new();
    for (kind, description) in Kind::ALL {
        let effects = match kind {
            Kind::Action | Kind::Upgrade => target.effects(*kind),
            _ if kind.changes_membership() && !target.administration().membership => continue,
            _ => kind.default_effects().into_iter().take(1).collect(),
        };
        for effect in effects {
            let detail = match &effect {
                Effect::Admin(AdminFault::Action(name) | AdminFault::Upgrade(name)) => name.as_str(),
                _ => description,
            };
            entries.push((format!("{:<15} {detail}", kind.name()), effect));
        }
    }
    entries
}

/// A fault in scenario syntax.
pub(crate) fn encode(fault: &Fault) -> Value {
    serde_json::to_value(fault_to_yaml(fault)).unwrap_or_default()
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
        Value::String(text) if !matches!(text.as_str(), "" | "-" | "null") && !text.starts_with('%') && plain(text) => {
            text.clone()
        }
        other => other.to_string(),
    }
}

/// The default parameters of a fault kind, without a selector.
fn default_settings(kind: Kind) -> Map<String, Value> {
    let fault = kind.default_effects().into_iter().next().map(|effect| match effect {
        Effect::Links(parameters) => Fault::links(Grudge::Halves, parameters),
        Effect::Hosts(parameters) => Fault::Hosts { selector: Selector::One, effect: parameters },
        Effect::Admin(effect) => Fault::Admin { selector: Selector::One, effect },
    });
    let mut settings = match fault.map(|fault| encode(&fault)[kind.name()].take()) {
        Some(Value::Object(settings)) => settings,
        _ => Map::new(),
    };
    for key in ["grudge", "clients", "hosts"] {
        settings.remove(key);
    }
    settings
}

/// Builds a fault in scenario syntax from its kind, selector and `KEY=VALUE` settings. For a link fault, a plain list
/// of nodes selects the links between them and the rest of `nodes`.
pub fn from_arguments(name: &str, selector: Option<&str>, set: &[String], nodes: &[Host]) -> Result<Value, Failure> {
    let kind = Kind::named(name).ok_or_else(|| Failure::Usage(format!("unknown fault kind {name}")))?;
    let links = kind.on() == On::Links;
    let mut settings = default_settings(kind);
    for one in set {
        let (key, value) =
            one.split_once('=').ok_or_else(|| Failure::Usage(format!("--set {one}: expected KEY=VALUE")))?;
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
            ("hosts", if names.len() == 1 { names[0].as_str().into() } else { json!(names) })
        }
    });
    // A selector without other settings needs no key, unless it lists links.
    let value = match selector {
        // These kinds have a default selector, so the argument names the action or variant unless a setting does.
        _ if matches!(kind, Kind::Action | Kind::Upgrade) => {
            let name_key = if kind == Kind::Action { "name" } else { "to" };
            let is_named = settings.contains_key(name_key) || settings.contains_key("command");
            settings.extend(selector.map(|(key, value)| (if is_named { key } else { name_key }.to_owned(), value)));
            Value::Object(settings)
        }
        Some(("grudge" | "hosts", selector)) if settings.is_empty() => selector,
        Some((key, selector)) => {
            settings.insert(key.into(), selector);
            Value::Object(settings)
        }
        None if settings.is_empty() => if links { "halves" } else { "one" }.into(),
        None => {
            let (key, selector) = if links { ("grudge", "halves") } else { ("hosts", "one") };
            settings.entry(key).or_insert(selector.into());
            Value::Object(settings)
        }
    };
    Ok(json!({ name: value }))
}

/// Refuses a fault that the current membership rules out. The scheduler would record it as not injected, so that a
/// mistyped name would make the whole drill's verdict unknown.
pub(crate) fn check_membership(fault: &Fault, status: &RunStatus) -> Result<(), String> {
    use Unresolvable::{AlreadyMember, LastMember, NoneAbsent, NotMember};
    let names =
        |absent| status.nodes.iter().filter(|node| is_absent(node) == absent).map(|node| node.name.clone()).collect();
    let view = ClusterView { nodes: names(false), absent: names(true), ..ClusterView::default() };
    match fault.resolve(&view, Seed(0), 0) {
        Err(why @ (AlreadyMember(_) | NotMember(_) | NoneAbsent | LastMember)) => Err(why.to_string()),
        _ => Ok(()),
    }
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
        let request = ClusterRequest::Invoke { op, client: "recovery".into(), node: None, client_host: None };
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
            (&["kill", "n1"], "{kill: n1}"),
            (&["kill", "n1,n2"], "{kill: [n1, n2]}"),
            (&["loss", "halves", "--set", "share=20%"], "{loss: {grudge: halves, share: 20%}}"),
            (&["clock-jump", "n1", "--set", "by=2s"], "{clock-jump: {by: 2s, clocks: wall, hosts: n1}}"),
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
        for (_, effect) in menu(&scenario.target) {
            let text = to_inline_yaml(&encode(&on_node(effect, &"n1".into(), &["n2".into(), "n3".into()])));
            scenario.fault(&text, "the fault").unwrap_or_else(|error| panic!("{error}"));
        }
    }
}
