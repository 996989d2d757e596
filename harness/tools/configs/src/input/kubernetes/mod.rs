//! Reads the containers of Kubernetes manifests as processes.

mod lifecycle;
mod objects;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::objects::is_manifest;
use self::objects::{Store, at, items, metadata};
use super::files::{Context, Files};
use super::inventory::{Inventory, MAX_ITEMS, too_many};
use super::process::{POD_ADDRESS, Platform, Process};
use crate::accounting::{EFFECTS, Effect, Part};
use crate::launch::Workload;
use crate::source::{Text, quote};
use crate::yaml::Node;
use crate::{Error, Location};

/// A workload among the objects of its input.
struct Pod<'a> {
    file: &'a Location,
    objects: &'a [Node],
    /// The file of each object.
    files: &'a [&'a Location],
    stores: &'a [Store],
    object: &'a Node,
    spec: &'a Node,
}

/// Whether the files can be applied together. Those of separate hosts, such as static pods, repeat their names.
pub(super) fn are_disjoint(sources: &[Text<'_>]) -> bool {
    let mut owners = BTreeMap::new();
    sources.iter().enumerate().all(|(index, (file, text))| {
        objects::parse(file, text).unwrap_or_default().iter().filter(|one| metadata(one, "name").is_some()).all(|one| {
            let identity = [one.text_at("kind"), metadata(one, "name"), metadata(one, "namespace")];
            *owners.entry(identity.map(|part| part.map(String::from))).or_insert(index) == index
        })
    })
}

pub(super) fn read<'a>(sources: &[Text<'_>], context: &'a Context) -> Result<Inventory<'a>, Error> {
    let mut objects = Vec::new();
    let mut files = Vec::new();
    let mut stores = Vec::new();
    for (file, text) in sources {
        let own = objects::parse(file, text)?;
        stores.extend(objects::stores(file, &own, text)?);
        objects.extend(own);
        files.resize(objects.len(), file);
    }
    let mut inventory = Inventory::default();
    let mut seen = BTreeSet::new();
    let mut risks = Vec::new();
    for (object, file) in objects.iter().zip(files.iter().copied()).filter(|(object, _)| !object.is_null()) {
        let kind = object.text_at("kind").unwrap_or("document");
        let place = file.on(object.location);
        match EFFECTS.label("kinds", kind, "") {
            Some(Effect::Accounted) => {}
            Some(Effect::Availability) => risks.push(Part::unlisted("object", kind, &place)),
            _ => inventory.parts.push(Part::unlisted("object", kind, &place)),
        }
        if let Some(name) =
            metadata(object, "name").filter(|name| !seen.insert((kind, *name, metadata(object, "namespace"))))
        {
            inventory.parts.push(Part::new(
                name,
                &place,
                format!("The {} {} is defined twice", quote(kind), quote(name)),
            ));
        }
        let template = at(object, &["spec", "jobTemplate"]).unwrap_or(object);
        let spec = if kind == "Pod" { object.get("spec") } else { at(template, &["spec", "template", "spec"]) };
        let Some(spec) = spec else { continue };
        let pod = Pod { file, objects: &objects, files: &files, stores: &stores, object, spec };
        let is_job = kind.ends_with("Job")
            || (kind == "Pod" && at(object, &["metadata", "annotations", "helm.sh/hook"]).is_some());
        for (key, is_task) in [("initContainers", true), ("containers", is_job)] {
            for node in items(spec, key) {
                if inventory.processes.len() == MAX_ITEMS {
                    return Err(too_many(&file.on(node.location), "containers"));
                }
                inventory.processes.push(Process { is_task, ..pod.process(node, context)? });
            }
        }
    }
    risks.truncate(MAX_ITEMS);
    inventory.processes.iter_mut().for_each(|process| process.risks.extend_from_slice(&risks));
    inventory.stores = stores.into_iter().map(|store| store.files).collect();
    Ok(inventory)
}

impl Pod<'_> {
    fn kind(&self) -> &str {
        self.object.text_at("kind").unwrap_or_default()
    }

    /// The objects of a kind that this pod can refer to.
    fn near<'a>(&'a self, kind: &'a str) -> impl DoubleEndedIterator<Item = &'a Node> {
        self.objects
            .iter()
            .filter(move |one| one.text_at("kind") == Some(kind) && self.is_near(metadata(one, "namespace")))
    }

    fn file_of(&self, object: &Node) -> &Location {
        self.objects.iter().position(|one| std::ptr::eq(one, object)).map_or(self.file, |index| self.files[index])
    }

    /// Whether the pod has all labels of a selector that is not empty.
    fn is_selected_by(&self, selector: Option<&Node>) -> bool {
        let labels = at(at(self.object, &["spec", "template"]).unwrap_or(self.object), &["metadata", "labels"]);
        let wanted = selector.map_or(&[][..], Node::entries);
        !wanted.is_empty()
            && wanted.iter().all(|one| labels.and_then(|all| all.text_at(&one.key)) == one.value.as_text())
    }

    fn is_near(&self, namespace: Option<&str>) -> bool {
        namespace.zip(metadata(self.object, "namespace")).is_none_or(|(a, b)| a == b)
    }

    /// The reference under one of two keys, and the files of the ConfigMap or Secret that it names.
    fn store<'a>(&self, node: &'a Node, config_map: &str, secret: &str) -> Option<(&'a Node, Option<&Files>)> {
        let get = |key| node.get(key).filter(|reference| !reference.is_null());
        let (is_secret, reference) = get(config_map).map(|one| (false, one)).or(get(secret).map(|one| (true, one)))?;
        let name = reference.text_at("name").or(reference.text_at("secretName"));
        let is_named = |store: &&Store| {
            store.is_secret == is_secret && Some(&*store.name) == name && self.is_near(store.namespace.as_deref())
        };
        Some((reference, self.stores.iter().rfind(is_named).map(|store| &store.files)))
    }

    fn workload(&self) -> Result<Workload, Error> {
        let name = metadata(self.object, "name").unwrap_or("unnamed");
        let mut workload = Workload::new(name, &self.file.on(self.object.location));
        let selects = |service: &&Node| self.is_selected_by(at(service, &["spec", "selector"]));
        workload
            .aliases
            .extend(self.near("Service").filter(selects).filter_map(|one| metadata(one, "name")).map(String::from));
        workload.aliases.push(format!("{name}-0"));
        let pinned = at(self.spec, &["nodeSelector", "kubernetes.io/hostname"]).and_then(Node::as_text);
        workload.host = self.spec.text_at("nodeName").or(pinned).map(String::from);
        workload.replicas = match at(self.object, &["spec", "replicas"]).filter(|count| !count.is_null()) {
            _ if ["Pod", "DaemonSet"].contains(&self.kind()) => None,
            Some(count) => {
                let number = count.as_text().and_then(|text| text.parse::<u32>().ok());
                Some(
                    number
                        .ok_or_else(|| Error::new(&self.file.on(count.location), "replicas must be a whole number"))?
                        as usize,
                )
            }
            None => Some(1),
        };
        workload.replicas = self.max_replicas(name).or(workload.replicas);
        workload.rollout = workload.replicas.and_then(|replicas| self.rollout(replicas));
        Ok(workload)
    }

    fn account_fields(&self, process: &mut Process<'_>, section: &str, node: &Node) {
        let is_set = |value: &Node| {
            value.as_text().is_some_and(|text| !text.is_empty())
                || !value.items().is_empty()
                || !value.entries().is_empty()
        };
        for entry in node.entries().iter().filter(|entry| is_set(&entry.value)) {
            process.account_field(
                section,
                &entry.key,
                entry.value.as_text().unwrap_or_default(),
                &self.file.on(entry.location),
            );
        }
    }

    fn process<'a>(&self, node: &Node, context: &'a Context) -> Result<Process<'a>, Error> {
        let mut process = Process::new(Platform::Kubernetes, self.workload()?, context);
        (process.name, process.at) = (node.text_at("name").unwrap_or("unnamed").into(), self.file.on(node.location));
        for key in ["command", "args", "env", "envFrom", "volumeMounts"] {
            if let Some(value) = node.get(key).filter(|value| value.is_map() || value.as_text().is_some()) {
                return Err(Error::new(&self.file.on(value.location), format!("{key} must be a list")));
            }
        }
        if ["envFrom", "volumeMounts"].iter().any(|key| items(node, key).len() > MAX_ITEMS) {
            return Err(too_many(&process.at, "mounts or envFrom sources in a container"));
        }
        let line = |word: &Node| (self.file.on(word.location), word.scalar().unwrap_or("$(...)").to_owned());
        process.image = node.get("image").map(line);
        process.has_entry_point = items(node, "command").is_empty();
        process.has_ports = !items(node, "ports").is_empty();
        process.working_directory = node.text_at("workingDir").map(String::from);
        self.read_variables(&mut process, node);
        let words = items(node, "command").iter().chain(items(node, "args")).map(line);
        process.words = words.map(|(at, word)| (at, expand(&mut process, &word))).collect();
        // The container runtime sets this variable, so only a shell expands it.
        if let Some(name) = self.field("metadata.name").filter(|_| self.spec.get("hostNetwork").is_none()) {
            process.variables.entry("HOSTNAME".into()).or_insert((process.at.clone(), name));
        }
        self.read_limits(&mut process, node);
        let probes = ["startupProbe", "livenessProbe", "readinessProbe"].map(|name| self.probe(node, name));
        process.probes = probes.into_iter().flatten().collect();
        items(node, "volumeMounts").iter().for_each(|mount| self.mount(&mut process, mount));
        for hook in node.entries().iter().chain(node.get("lifecycle").map_or(&[][..], Node::entries)) {
            let command = at(&hook.value, &["exec", "command"]);
            process.hooks.extend(command.map(|words| (hook.key.clone(), words.items().iter().map(line).collect())));
        }
        let workload = self.object.get("spec").filter(|_| self.kind() != "Pod");
        for (section, fields) in [("container", Some(node)), ("pod", Some(self.spec)), ("workload", workload)] {
            fields.inspect(|fields| self.account_fields(&mut process, section, fields));
        }
        Ok(process)
    }

    /// The value of a field of the first pod, which stands for all of them.
    fn field(&self, path: &str) -> Option<String> {
        match (path, self.kind()) {
            ("metadata.name", "StatefulSet") => Some(format!("{}-0", metadata(self.object, "name")?)),
            ("metadata.name", "Pod") => metadata(self.object, "name").map(String::from),
            ("metadata.namespace", _) => Some(metadata(self.object, "namespace").unwrap_or("default").into()),
            ("status.podIP", "StatefulSet") if self.spec.get("hostNetwork").is_none() => Some(POD_ADDRESS.into()),
            _ => None,
        }
    }

    fn read_variables(&self, process: &mut Process<'_>, node: &Node) {
        let context = process.files.context;
        for source in items(node, "envFrom") {
            let prefix = source.text_at("prefix").unwrap_or_default();
            match self.store(source, "configMapRef", "secretRef") {
                Some((_, Some(files))) => {
                    for (name, file) in files.iter().take_while(|_| context.charge(0)) {
                        process.set_variable(&format!("{prefix}{name}"), file.at(), &file.text());
                    }
                }
                other => {
                    let name = other.and_then(|(reference, _)| reference.text_at("name")).unwrap_or("envFrom");
                    let message = format!("The variables in {} are not in the input", quote(name));
                    process.missing_variables.push(Part::new(name, &self.file.on(source.location), message));
                }
            }
        }
        for variable in items(node, "env").iter().take_while(|_| context.charge(self.stores.len())) {
            let name = variable.text_at("name").unwrap_or("env");
            let place = self.file.on(variable.location);
            let stored = |source: &Node| {
                let (reference, files) = self.store(source, "configMapKeyRef", "secretKeyRef")?;
                files?.get(reference.text_at("key")?).map(|file| (file.at().clone(), file.text()))
            };
            let field = |source: &Node| self.field(source.get("fieldRef")?.text_at("fieldPath")?);
            let (place, value) = match variable.get("valueFrom").filter(|source| source.is_map()) {
                Some(source) => {
                    stored(source).unwrap_or_else(|| (place, field(source).unwrap_or_else(|| format!("${{{name}}}"))))
                }
                None => (place, expand(process, variable.text_at("value").unwrap_or_default())),
            };
            process.set_variable(name, &place, &value);
        }
    }
}

/// Replaces `$$` and each `$(NAME)` that is defined, as the kubelet does.
fn expand(process: &mut Process<'_>, text: &str) -> String {
    let piece = |text: &str| {
        let mut parts = text.split("$(");
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            match part.split_once(')').and_then(|(name, rest)| Some((process.substitute(name)?.1, rest))) {
                Some((value, rest)) => expanded.extend([&value, rest]),
                None => expanded.extend(["$(", part]),
            }
        }
        expanded
    };
    text.split("$$").map(piece).collect::<Vec<_>>().join("$")
}
