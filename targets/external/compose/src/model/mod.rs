//! The typed model of a loaded Compose project. Every key is honoured, reported as having no effect, or refused.

mod build;
mod cross_service;
mod health;
mod limits;
mod mounts;
mod network;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub(crate) use health::{Healthcheck, ImageHealthcheck};
pub(crate) use mounts::{Mount, Source};
pub(crate) use network::{Attachment, DNS_PORT, Protocol};
pub(crate) use service::{Condition, Hook, Process, Service, signal};

use duress_compose_file::field::Field;
use duress_compose_file::load::{LAYERED_DIRECTORIES, OMITTED_FILES, UNSET_VARIABLES};
use duress_compose_file::yaml::{Node, Result};
use duress_deploy_api::container::Release;

/// Reading stops after this many errors; locating each one parses its file again.
const MAX_ERRORS: usize = 10;

/// The key by which a stored project marks an entry of `services` as the previous release of the service that it names.
pub(crate) const PREVIOUS_OF: &str = "x-previous-of";

/// The active services of a project, in the order of its files.
#[derive(Debug, Default)]
pub(crate) struct Project {
    pub(crate) services: Vec<Service>,
    /// The same services in the previous release, in the same order. Empty without one.
    previous: Vec<Service>,
    /// The indices of the services that differ between the releases.
    pub(crate) changed: Vec<usize>,
    /// The mounted directories that had files when the project was loaded.
    pub(crate) layered: Vec<PathBuf>,
    pub(crate) report: ComposeDiagnostics,
}

/// The findings of reading a project.
#[derive(Debug, Default)]
pub(crate) struct ComposeDiagnostics {
    /// Invalid and unsupported keys. A project with errors cannot run.
    pub(crate) errors: Vec<String>,
    /// Keys that were accepted without effect.
    ignored: BTreeSet<String>,
    /// Differences from Docker Compose, each with the services that it concerns.
    differences: BTreeMap<String, BTreeSet<String>>,
}

impl ComposeDiagnostics {
    fn check(&mut self, read: impl FnOnce(&mut ComposeDiagnostics) -> Result<()>) {
        if self.errors.len() < MAX_ERRORS
            && let Err(error) = read(self)
        {
            self.errors.push(error);
        }
    }

    fn ignore(&mut self, key: &str) {
        self.ignored.insert(key.into());
    }

    fn differs(&mut self, service: &str, difference: &str) {
        self.differences.entry(difference.into()).or_default().insert(service.into());
    }

    /// One line for each difference, and one for all keys without effect.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let list = |names: &BTreeSet<String>| names.iter().cloned().collect::<Vec<_>>().join(", ");
        let mut lines: Vec<_> =
            self.differences.iter().map(|(text, names)| format!("{text}: {}", list(names))).collect();
        if !self.ignored.is_empty() {
            lines.push(format!("Compose keys without effect in a test: {}", list(&self.ignored)));
        }
        lines
    }
}

impl Project {
    /// Reads a [loaded](duress_compose_file::load::load) document. Errors are collected in the report.
    pub(crate) fn read(document: &Node) -> Project {
        let root = Field::root(document);
        let mut report = ComposeDiagnostics::default();
        let mut services = Vec::new();
        let mut previous = Vec::new();
        let mut changed = Vec::new();
        report.check(|_| {
            root.allow(&["name", "version", "services", "volumes", "networks", "configs", "secrets", "models"])
        });
        report.check(|report| {
            for name in root.at(UNSET_VARIABLES).texts()? {
                report.differs(
                    &duress_compose_file::yaml::shorten(&name, 60),
                    "variables that are not set and read as empty",
                );
            }
            for name in root.at(OMITTED_FILES).texts()? {
                let difference =
                    "files that `docker compose up` also reads are left out, unless you name the project's directory";
                report.differs(&duress_compose_file::yaml::shorten(&name, 200), difference);
            }
            let mut fields = root.at("services").map()?;
            let old: Vec<_> = fields.extract_if(.., |(_, field)| field.node.get(PREVIOUS_OF).is_some()).collect();
            if fields.is_empty() {
                return Err(root.error("the file has no active `services`"));
            }
            for (name, field) in &fields {
                let service = Service::read(name, field, &root, report);
                if let Some((_, field)) = old.iter().find(|(_, field)| field.node.text_at(PREVIOUS_OF) == Some(name)) {
                    changed.push(services.len());
                    previous.push(Service::read(name, field, &root, report));
                } else if !old.is_empty() {
                    previous.push(service.clone());
                }
                services.push(service);
            }
            Ok(())
        });
        for release in [&mut services, &mut previous] {
            report.check(|_| check_dependencies(release, &root));
            report.check(|_| cross_service::inherit_mounts(release, &root));
            report.check(|report| cross_service::check_networks(release, &root, report));
        }
        let mut layered = Vec::new();
        report.check(|_| {
            layered.extend(root.at(LAYERED_DIRECTORIES).texts()?.into_iter().map(PathBuf::from));
            Ok(())
        });
        report.errors.dedup();
        Project { services, previous, changed, layered, report }
    }

    /// The services of a release. Without a previous release, both are the same.
    pub(crate) fn release(&self, release: Release) -> &[Service] {
        if release == Release::Previous && !self.previous.is_empty() { &self.previous } else { &self.services }
    }

    pub(crate) fn both_releases(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().chain(&self.previous)
    }
}

/// Drops optional dependencies on absent services, and refuses required ones and cycles.
fn check_dependencies(services: &mut [Service], root: &Field<'_>) -> Result<()> {
    let replicas: BTreeMap<String, u16> = services.iter().map(|s| (s.name.clone(), s.replicas)).collect();
    for service in services.iter_mut() {
        if let Some(missing) = service.depends_on.iter().find(|d| d.required && !replicas.contains_key(&d.service)) {
            let message = format!("depends on `{}`, which is undefined or in an inactive profile", missing.service);
            return Err(root.at("services").at(&service.name).error(message));
        }
        service.depends_on.retain(|dependency| replicas.get(&dependency.service).is_some_and(|count| *count > 0));
    }
    // Kahn's algorithm: the services that remain are in a cycle, or wait for one.
    let mut waiting: Vec<&Service> = services.iter().collect();
    loop {
        let names: BTreeSet<&str> = waiting.iter().map(|service| service.name.as_str()).collect();
        waiting.retain(|service| service.depends_on.iter().any(|dependency| names.contains(&*dependency.service)));
        match waiting.first() {
            None => return Ok(()),
            Some(first) if waiting.len() == names.len() => {
                let message = format!("dependency cycle among {}", names.into_iter().collect::<Vec<_>>().join(", "));
                return Err(root.at("services").at(&first.name).error(message));
            }
            Some(_) => {}
        }
    }
}
