//! Loads the previous release of a project, and stores its differences in the document of the current one.
//!
//! Each service that differs becomes a further entry of `services`, marked with [`PREVIOUS_OF`]. Bundles, secrets and the
//! simulator then treat its paths and its image like any others. A service that one release lacks has no replicas there.

use std::path::{Path, PathBuf};

use duress_compose_file::load::{self, Input, Request, SECRET_VARIABLES, UNSET_VARIABLES};
use duress_compose_file::yaml::{self, Node, Result, Value};

use crate::layered::has_files;
use crate::model::PREVIOUS_OF;

/// The user's description of a previous release.
pub(crate) struct Origin {
    /// Its Compose file or directory. The default is the current one.
    pub(crate) path: Option<PathBuf>,
    /// Services with the images that replace theirs.
    pub(crate) images: Vec<(String, String)>,
    /// The scenario's further files, which apply to both releases.
    pub(crate) overrides: Vec<Input>,
}

/// Adds the previous release to `current`, which is the result of `request`.
pub(crate) fn add(current: &mut Node, request: &Request, origin: &Origin) -> Result<()> {
    let mut previous = current.clone();
    if let Some(path) = &origin.path {
        let own = request_for(path, request, current, origin)?;
        previous = load::load(&own)?;
        share_data_directories(&mut previous, &own.directory, &request.directory);
        add_resources(current, &mut previous);
    }
    let mut old = previous.remove("services").ok_or("the previous release has no `services`")?;
    let project = current.text_at("name").unwrap_or_default().to_owned();
    let Some(new) = current.get_mut("services") else { return Ok(()) };
    replace_images(&mut old, &origin.images, &request.directory)?;
    rename_builds(&mut old, new, &project);
    for name in names(new) {
        // The tests may be newer than the previous release, and still have to run against it.
        if let Some(service) = new.get(&name).filter(|_| old.get(&name).is_none()) {
            old.set(&name, if request.services.contains(&name) { service.clone() } else { without_replicas(service) });
        }
    }
    let mut has_changes = false;
    for entry in old.entries() {
        let name = &entry.key;
        let mut service = entry.value.clone();
        match new.get(name) {
            Some(same) if yaml::escaped(same) == yaml::escaped(&service) => continue,
            Some(_) => {}
            None => new.set(name, without_replicas(&service)),
        }
        service.set(PREVIOUS_OF, service.with_text(name));
        new.set(&format!("{name}.previous"), service);
        has_changes = true;
    }
    if has_changes {
        Ok(())
    } else {
        Err("the previous release has the same services and images as the current one".into())
    }
}

fn names(map: &Node) -> Vec<String> {
    map.entries().iter().map(|entry| entry.key.clone()).collect()
}

fn request_for(path: &Path, request: &Request, current: &Node, origin: &Origin) -> Result<Request> {
    let path = path.canonicalize().map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let mut own = Request { files: Vec::new(), started_in: None, directory: path.clone(), ..request.clone() };
    if path.is_dir() {
        own.use_default_files(None)?;
    } else {
        own.directory.pop();
        own.files.push(Input::Path(path));
    }
    own.files.extend(origin.overrides.iter().cloned());
    if own.env_files.is_empty() {
        // Another checkout usually lacks the variables that Git ignores.
        let files = [&request.directory, &own.directory].map(|directory| directory.join(".env"));
        own.env_files.extend(files.into_iter().filter(|file| file.is_file()));
    }
    own.environment.insert("COMPOSE_PROJECT_NAME".into(), current.text_at("name").unwrap_or_default().into());
    Ok(own)
}

/// A deployment stays in one directory, so `./data` is the same place in both releases unless it is a part of the checkout.
fn share_data_directories(previous: &mut Node, old: &Path, new: &Path) {
    let services = previous.get_mut("services").into_iter().flat_map(Node::entries_mut);
    for volume in services.filter_map(|(_, service)| service.get_mut("volumes")).flat_map(Node::items_mut) {
        let Some(source) = volume.text_at("source").map(PathBuf::from) else { continue };
        if let Ok(inside) = source.strip_prefix(old)
            && !source.is_file()
            && !has_files(&source)
        {
            volume.set("source", volume.with_text(new.join(inside).to_string_lossy()));
        }
    }
}

/// Gives `current` the definitions and the notes that the previous services need.
fn add_resources(current: &mut Node, previous: &mut Node) {
    for section in ["volumes", "networks", "configs", "secrets"] {
        let Some(definitions) = previous.get(section).cloned() else { continue };
        let mut all = current.get(section).cloned().unwrap_or_else(|| current.with(Value::Map(Vec::new())));
        for entry in definitions.entries() {
            let differs = all.get(&entry.key).map(|other| yaml::escaped(other) != yaml::escaped(&entry.value));
            if differs.is_none() {
                all.set(&entry.key, entry.value.clone());
            } else if differs == Some(true) && matches!(section, "configs" | "secrets") {
                let name = format!("{}.previous", entry.key);
                redirect(previous, section, &entry.key, &name);
                all.set(&name, entry.value.clone());
            }
        }
        current.set(section, all);
    }
    for note in [UNSET_VARIABLES, SECRET_VARIABLES] {
        let mut items = current.get(note).map_or(Vec::new(), |list| list.items().to_vec());
        for item in previous.get(note).into_iter().flat_map(Node::items) {
            if items.iter().all(|known| yaml::escaped(known) != yaml::escaped(item)) {
                items.push(item.clone());
            }
        }
        if !items.is_empty() {
            current.set(note, current.with(Value::List(items)));
        }
    }
}

/// Lets the services use the config or secret `new` in place of `old`, at the same path.
fn redirect(document: &mut Node, section: &str, old: &str, new: &str) {
    let services = document.get_mut("services").into_iter().flat_map(Node::entries_mut);
    for item in services.filter_map(|(_, service)| service.get_mut(section)).flat_map(Node::items_mut) {
        if item.text_at("source") == Some(old) {
            item.set("source", item.with_text(new));
            if item.text_at("target").is_none() {
                item.set("target", item.with_text(old));
            }
        }
    }
}

/// A migration usually has the image of its application, so an image is replaced in all services that have it.
fn replace_images(services: &mut Node, images: &[(String, String)], directory: &Path) -> Result<()> {
    let origin_of = |service: &Node| service.get("image").or(service.get("build")).map(yaml::escaped);
    let original = services.clone();
    for (name, image) in images {
        let Some(named) = original.get(name) else {
            return Err(format!("there is no service {name:?}; the services are {}", names(&original).join(", ")));
        };
        let image = duress_deploy_api::image_name::with_path(image, |path| directory.join(path));
        for (other, service) in services.entries_mut() {
            let has_own = images.iter().any(|(named, _)| named == other);
            if other == name || (!has_own && original.get(other).map(origin_of) == Some(origin_of(named))) {
                service.remove("build");
                service.set("image", service.with_text(&image));
            }
        }
    }
    Ok(())
}

/// Gives the images that are built from other sources their own names, because the current release builds the same names.
fn rename_builds(old: &mut Node, new: &Node, project: &str) {
    for entry in old.clone().entries() {
        let (Some(build), image) = (entry.value.get("build"), entry.value.text_at("image")) else { continue };
        let Some(same) = new.get(&entry.key).filter(|same| same.text_at("image") == image) else { continue };
        if same.get("build").map(yaml::escaped) == Some(yaml::escaped(build)) {
            continue;
        }
        for (name, service) in old.entries_mut() {
            if *name == entry.key || (image.is_some() && service.text_at("image") == image) {
                service.set("image", service.with_text(format!("{project}-{}-previous", entry.key).to_lowercase()));
                // No registry has that name.
                service.set("pull_policy", service.with_text("never"));
            }
        }
    }
}

fn without_replicas(service: &Node) -> Node {
    let mut absent = service.clone();
    for key in ["depends_on", "deploy", "links", "volumes_from"] {
        absent.remove(key);
    }
    absent.set("scale", service.with_text("0"));
    absent
}
