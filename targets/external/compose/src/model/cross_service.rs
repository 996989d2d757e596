//! Resolves and validates the keys that involve several services: `volumes_from` and networks.

use std::collections::BTreeSet;

use super::mounts::MAX_MOUNTS;
use super::{ComposeDiagnostics, Mount, Service, Source};
use duress_compose_file::field::Field;
use duress_compose_file::yaml::Result;

/// Replaces every `volumes_from` with the mounts that it stands for.
pub(super) fn inherit_mounts(services: &mut [Service], root: &Field<'_>) -> Result<()> {
    loop {
        // The owner's own `volumes_from` go first. Cycles and unknown services were refused as dependencies.
        let next = services.iter().enumerate().find_map(|(heir, service)| {
            let (name, _) = service.volumes_from.last()?;
            Some((heir, services.iter().position(|owner| owner.name == *name && owner.volumes_from.is_empty())?))
        });
        let Some((heir, owner)) = next else { return Ok(()) };
        let read_only = services[heir].volumes_from.pop().is_some_and(|(_, read_only)| read_only);
        let owner = &mut services[owner];
        let mut inherited = Vec::new();
        for (index, mount) in owner.mounts.iter_mut().enumerate() {
            match &mut mount.source {
                Source::Volume { name, .. } => drop(name.get_or_insert_with(|| format!("{}+{index}", owner.name))),
                Source::Bind { .. } => {}
                Source::Tmpfs(_) | Source::Content { .. } => continue,
            }
            inherited.push(Mount { read_only: mount.read_only || read_only, ..mount.clone() });
        }
        let heir = &mut services[heir];
        if inherited.is_empty() || heir.mounts.len() + inherited.len() > MAX_MOUNTS {
            let field = root.at("services").at(&heir.name).at("volumes_from");
            return field.unsupported(&format!("the other service must declare 1 to {MAX_MOUNTS} `volumes`"));
        }
        inherited.retain(|mount| heir.mounts.iter().all(|own| own.target != mount.target));
        heir.mounts.extend(inherited);
    }
}

/// Checks the top-level `networks`, and the names and addresses that must be unique.
pub(super) fn check_networks(services: &[Service], root: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<()> {
    for (_, network) in root.at("networks").map()? {
        for (key, field) in network.attributes()? {
            match key {
                "name" => {}
                "enable_ipv4" if !field.flag_or(true)? => field.unsupported("nodes have only IPv4")?,
                "attachable" | "driver" | "driver_opts" | "enable_ipv4" | "enable_ipv6" | "external" | "internal"
                | "labels" => {
                    report.ignore(&format!("networks.{key}"));
                }
                "ipam" => {
                    field.allow(&["config", "driver", "options"])?;
                    for pool in field.at("config").list()? {
                        pool.allow(&["subnet", "ip_range", "gateway", "aux_addresses"])?;
                    }
                    for service in services.iter().filter(|service| service.network.addresses().is_empty()) {
                        let difference =
                            "services without `ipv4_address` get an address in 10.86.0.0/15, not from `ipam`";
                        report.differs(&service.name, difference);
                    }
                }
                _ => return Err(field.unknown_key(key, &["name", "driver", "external", "internal", "ipam"])),
            }
        }
    }
    let mut addresses = BTreeSet::new();
    for service in services {
        let own = &service.network;
        let field = root.at("services").at(&service.name);
        if service.replicas > 1 && (own.container_name.is_some() || !own.addresses().is_empty()) {
            return Err(field.error("replicas cannot share a `container_name` or an `ipv4_address`"));
        }
        if let Some(address) = own.addresses().into_iter().find(|address| !addresses.insert(*address)) {
            return Err(field.error(format!("the address {address} is used twice")));
        }
    }
    Ok(())
}
