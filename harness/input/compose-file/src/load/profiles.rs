//! Removes the services whose profiles are not active.

use crate::field::Field;
use crate::yaml::{Node, Result, Value};

/// Keeps the services that have no profile, an active one, or are `named`. The profiles of named services are active too.
/// `chosen` are the profiles from the scenario; `fallback` applies if there are none.
pub(super) fn apply(root: &mut Node, chosen: &[String], fallback: Vec<&str>, named: &[String]) -> Result<()> {
    let mut services = Vec::new();
    for (name, service) in Field::root(root).at("services").map()? {
        services.push((name.to_owned(), service.at("profiles").texts()?));
    }
    if let Some(unknown) = chosen.iter().find(|one| *one != "*" && !services.iter().any(|(_, all)| all.contains(one))) {
        return Err(root.location.error("", format!("no service has the profile `{unknown}`")));
    }
    let active = if chosen.is_empty() { fallback } else { chosen.iter().map(String::as_str).collect() };
    let mut enabled: Vec<&str> = Vec::new();
    for (name, profiles) in &services {
        let has_active = profiles.iter().any(|profile| active.contains(&profile.as_str()));
        if profiles.is_empty() || has_active || active.contains(&"*") || named.contains(name) {
            enabled.push(name);
        }
    }
    // A named service brings along those of its dependencies that share a profile with it.
    let implied: Vec<&String> = services.iter().filter(|(name, _)| named.contains(name)).flat_map(|s| &s.1).collect();
    let Some(all) = root.get_mut("services") else { return Ok(()) };
    let mut next = 0;
    while let Some(name) = enabled.get(next) {
        next += 1;
        let dependencies = all.get(name).and_then(|service| service.get("depends_on"));
        for (name, profiles) in services.iter().filter(|(name, _)| dependencies.is_some_and(|d| d.get(name).is_some()))
        {
            if !enabled.contains(&name.as_str()) && profiles.iter().any(|profile| implied.contains(&profile)) {
                enabled.push(name);
            }
        }
    }
    if let Value::Map(entries) = &mut all.value {
        entries.retain(|entry| enabled.contains(&entry.key.as_str()));
        entries.iter_mut().for_each(|entry| drop(entry.value.remove("profiles")));
    }
    Ok(())
}
