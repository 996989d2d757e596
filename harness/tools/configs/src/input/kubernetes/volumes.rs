//! Follows a container's mounts to their volumes, claims and storage classes.

use std::path::Path;

use super::Pod;
use super::lifecycle::quantity;
use super::objects::{at, items, metadata};
use crate::accounting::is_accounted;
use crate::input::files::{Backing, Content, Files, Mount, Sharing};
use crate::input::process::Process;
use crate::launch::Size;
use crate::source::quote;
use crate::yaml::Node;

/// Volume types that are deleted with their pod. In a pod's own list, that includes `csi`.
const EPHEMERAL: [&str; 8] =
    ["emptyDir", "ephemeral", "csi", "configMap", "secret", "projected", "downwardAPI", "image"];

impl Pod<'_> {
    pub(super) fn mount(&self, process: &mut Process<'_>, node: &Node) {
        let name = node.text_at("name").unwrap_or_default();
        let part = node.text_at("subPath").unwrap_or_default();
        if !process.files.context.charge(self.objects.len() + items(self.spec, "volumes").len()) {
            return;
        }
        let templates = at(self.object, &["spec", "volumeClaimTemplates"]).filter(|_| self.kind() == "StatefulSet");
        let template = templates.and_then(|all| all.items().iter().find(|claim| metadata(claim, "name") == Some(name)));
        let volume =
            items(self.spec, "volumes").iter().find(|one| template.is_none() && one.text_at("name") == Some(name));
        // The API server drops null fields.
        let sources: Vec<_> = volume
            .iter()
            .flat_map(|one| one.entries())
            .filter(|one| one.key != "name" && !one.value.is_null())
            .collect();
        let place = self.file.on(template.or(volume).unwrap_or(node).location);
        let mut mount = Mount::new(node.text_at("mountPath").unwrap_or_default(), &place, Backing::Persistent);
        (mount.name, mount.storage) = (name.into(), Some(format!("{} {name}", self.file.on(self.object.location))));
        mount.sub_path = part.into();
        if volume.is_some() && sources.iter().all(|source| source.key == "emptyDir") {
            mount.content = Content::Empty;
        }
        let deleted =
            |kind: &str| Backing::Temporary(format!("a volume of type {kind}, which is deleted with its pod"));
        let overlap = self.has_overlapping_updates().then_some(Sharing::Update);
        mount.backing = match (template, &sources[..]) {
            (Some(claim), _) => self.claimed(claim),
            _ if volume.is_none() => Backing::Unknown("a volume that the input does not define".into()),
            (_, []) => deleted("emptyDir"),
            (_, [source]) => {
                match (source.key.as_str(), source.value.text_at("claimName"), source.value.text_at("path")) {
                    ("persistentVolumeClaim", Some(claim), _) => {
                        mount.storage = Some(format!("claim {:?} {claim}", metadata(self.object, "namespace")));
                        let defined =
                            self.near("PersistentVolumeClaim").rfind(|one| metadata(one, "name") == Some(claim));
                        let modes = defined
                            .and_then(|claim| claim.get("spec"))
                            .map_or(&[][..], |one| items(one, "accessModes"));
                        if modes.iter().all(|mode| mode.as_text() != Some("ReadWriteOncePod")) {
                            let is_scaled = process.workload.replicas > Some(1);
                            mount.sharing = is_scaled.then_some(Sharing::Replicas).or(overlap);
                        }
                        defined.map_or(Backing::Persistent, |claim| self.claimed(claim))
                    }
                    ("hostPath", _, Some(path)) => {
                        mount.host_path = Some(format!("{path}/{part}"));
                        mount.sharing = overlap;
                        Backing::of_host_path(path)
                    }
                    (kind, ..) if EPHEMERAL.contains(&kind) => deleted(kind),
                    (kind, ..) => of_type(kind),
                }
            }
            _ => Backing::Unknown("a volume with several types".into()),
        };
        // Such a path is usually another one for each pod.
        if node.get("subPathExpr").is_some() {
            mount.sharing = None;
        }
        if mount.path == Path::new("/dev/shm") {
            let limit = volume.and_then(|volume| at(volume, &["emptyDir", "sizeLimit"])?.as_text().and_then(quantity));
            process.limits.shared_memory = limit.map(|bytes| Size { bytes, at: place.clone() });
        }
        let mut all = sources.iter().map(|source| &source.value).chain([node]);
        if all.any(|one| one.get("readOnly").and_then(Node::boolean) == Some(true)) {
            (mount.backing, mount.storage) = (Backing::Temporary("a read-only mount".into()), None);
        }
        if let Some(files) = volume.and_then(|volume| self.projected(process, volume)) {
            let inner = |(path, file): (String, _)| {
                Some((Path::new(&path).strip_prefix(part).ok()?.to_str()?.to_owned(), file))
            };
            mount.content = Content::Files(files.into_iter().filter_map(inner).collect());
        }
        self.account_fields(process, "volumeMount", node);
        process.files.mounts.push(mount);
    }

    /// The files of a volume of ConfigMaps and Secrets, if the input has them all.
    fn projected(&self, process: &Process<'_>, volume: &Node) -> Option<Files> {
        let mut files = Files::new();
        for source in at(volume, &["projected", "sources"]).map_or(std::slice::from_ref(volume), Node::items) {
            let (reference, store) = self.store(source, "configMap", "secret")?;
            let size = store?.keys().map(|name| name.len() + 16).sum::<usize>() + items(reference, "items").len();
            process.files.context.charge(size).then_some(())?;
            if items(reference, "items").is_empty() {
                files.extend(store?.clone());
            }
            for item in items(reference, "items") {
                files.insert(
                    item.text_at("path")?.trim_start_matches("./").into(),
                    store?.get(item.text_at("key")?)?.clone(),
                );
            }
        }
        Some(files)
    }

    /// A claim persists, unless its class or a volume in the input that it can bind to says otherwise.
    fn claimed(&self, claim: &Node) -> Backing {
        fn field<'a>(object: &'a Node, key: &str) -> Option<&'a str> {
            object.get("spec")?.text_at(key).filter(|text| !text.is_empty())
        }
        let class = field(claim, "storageClassName");
        let bound = field(claim, "volumeName");
        let can_bind = |volume: &&Node| match bound {
            Some(_) => metadata(volume, "name") == bound,
            None => class.is_none() || field(volume, "storageClassName") == class,
        };
        let volumes: Vec<_> =
            self.near("PersistentVolume").filter(can_bind).filter_map(|one| one.get("spec")).collect();
        for source in volumes.iter().flat_map(|spec| spec.entries()).filter(|entry| entry.value.is_map()) {
            let backing = match (source.key.as_str(), source.value.text_at("path")) {
                ("capacity" | "claimRef" | "nodeAffinity" | "csi", _) => continue,
                ("hostPath" | "local", Some(path)) => Backing::of_host_path(path),
                (kind, _) => of_type(kind),
            };
            match backing {
                Backing::Persistent => {}
                Backing::Temporary(place) if bound.is_none() => {
                    return Backing::Unknown(format!("a claim that can bind to {place}"));
                }
                other => return other,
            }
        }
        let classes = self.near("StorageClass").filter(|one| class.is_none() || metadata(one, "name") == class);
        let mut words = Vec::from_iter(class.map(String::from));
        for object in classes.chain(volumes) {
            let drivers = object.get("provisioner").into_iter().chain(at(object, &["csi", "driver"]));
            words.extend(drivers.chain(items(object, "mountOptions")).filter_map(Node::as_text).map(String::from));
            for entry in object.get("parameters").map_or(&[][..], Node::entries) {
                let value = entry.value.as_text().unwrap_or_default();
                words.extend([value.to_owned(), format!("{}={value}", entry.key)]);
            }
        }
        let is_doubtful = |word: &&str| {
            let word = word.to_lowercase();
            let (name, value) = word.split_once('=').unwrap_or((&word, ""));
            !is_accounted("storage", name, value) || !matches!(Backing::of_host_path(name), Backing::Persistent)
        };
        words.iter().flat_map(|list| list.split(',')).find(is_doubtful).map_or(Backing::Persistent, |word| {
            Backing::Unknown(format!("storage with {}, which may not persist", quote(word)))
        })
    }
}

fn of_type(kind: &str) -> Backing {
    match is_accounted("volume types", kind, "") {
        true => Backing::Persistent,
        false => Backing::Unknown(format!("a volume of type {}, which is not known to keep synced data", quote(kind))),
    }
}
