//! Reads everything that is mounted into a container: volumes, bind mounts, tmpfs, configs and secrets.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use super::ComposeDiagnostics;
use duress_compose_file::field::{Field, bytes, is_name};
use duress_compose_file::yaml::Result;

/// The limit on the mounts of one service.
pub(super) const MAX_MOUNTS: usize = 200;

/// One mount of a service.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Mount {
    pub(crate) source: Source,
    /// An absolute path in the container.
    pub(crate) target: PathBuf,
    pub(crate) read_only: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Source {
    /// A volume, anonymous without a `name`. With `copy`, it starts with the image's files at the target.
    Volume { name: Option<String>, subpath: PathBuf, copy: bool },
    /// A file or directory of the host. With `create`, a missing one is an empty directory.
    Bind { path: PathBuf, create: bool },
    /// A tmpfs with these mount options.
    Tmpfs(Vec<String>),
    /// A config or secret that is given as text.
    Content { text: String, uid: u32, gid: u32, mode: u32 },
}

/// Reads the mounts under one of a service's keys.
pub(super) fn read(
    key: &str,
    field: &Field<'_>,
    root: &Field<'_>,
    report: &mut ComposeDiagnostics,
) -> Result<Vec<Mount>> {
    if key == "shm_size" {
        let source = field.bytes()?.filter(|size| *size > 0).map(|size| Source::Tmpfs(vec![format!("size={size}")]));
        return Ok(source
            .map(|source| Mount { source, target: "/dev/shm".into(), read_only: false })
            .into_iter()
            .collect());
    }
    let items = field.list()?;
    if items.len() > MAX_MOUNTS {
        return Err(field.error(format!("at most {MAX_MOUNTS} mounts are allowed")));
    }
    let mounts = items.iter().map(|item| match key {
        "volumes" => volume(item, root, report),
        "tmpfs" => tmpfs(item),
        _ => config(key, item, root, report),
    });
    mounts.collect()
}

fn target(path: &str, field: &Field<'_>) -> Result<PathBuf> {
    let clean: PathBuf = Path::new(path).components().collect();
    match clean.is_absolute() && clean.parent().is_some() && !clean.components().any(|c| c == Component::ParentDir) {
        true => Ok(clean),
        false => Err(field.error(format!("the target `{path}` must be an absolute path below /"))),
    }
}

fn volume(item: &Field<'_>, root: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<Mount> {
    item.allow(&["type", "source", "target", "read_only", "consistency", "bind", "volume", "tmpfs", "image"])?;
    item.at("bind").allow(&["create_host_path", "propagation", "recursive", "selinux"])?;
    item.at("volume").allow(&["nocopy", "subpath", "labels"])?;
    item.at("tmpfs").allow(&["size", "mode"])?;
    let source = match item.at("type").choice(&["volume", "bind", "tmpfs"])? {
        Some("bind") => bind(item.at("source").text()?, item.at("bind").at("create_host_path").flag_or(false)?, item)?,
        Some("tmpfs") => {
            let size = item.at("tmpfs").at("size").bytes()?.map(|size| format!("size={size}"));
            let mode = mode(&item.at("tmpfs").at("mode"))?.map(|mode| format!("mode={mode:o}"));
            Source::Tmpfs(size.into_iter().chain(mode).collect())
        }
        Some(_) => named_volume(item, root, report)?,
        None => return Err(item.error("needs a `type`")),
    };
    let target = target(&item.at("target").text()?, item)?;
    Ok(Mount { source, target, read_only: item.at("read_only").flag_or(false)? })
}

fn bind(path: String, create: bool, field: &Field<'_>) -> Result<Source> {
    let path = PathBuf::from(path);
    let is_socket = path.extension().is_some_and(|extension| extension == "sock");
    let is_kernel = ["/proc", "/sys", "/dev"].iter().any(|top| path.starts_with(top)) && !path.starts_with("/dev/shm");
    if is_socket || is_kernel || path.parent().is_none() {
        return field
            .unsupported(&format!("{} is part of the host, and nodes get only its ordinary files", path.display()));
    }
    Ok(Source::Bind { path, create })
}

fn named_volume(item: &Field<'_>, root: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<Source> {
    let copy = !item.at("volume").at("nocopy").flag_or(false)?;
    let subpath = item.at("volume").at("subpath").convert("a relative path inside the volume", |text| {
        let path = PathBuf::from(text);
        path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir)).then_some(path)
    })?;
    let subpath = subpath.unwrap_or_default();
    let Some(key) = item.at("source").optional_text()? else { return Ok(Source::Volume { name: None, subpath, copy }) };
    let definition = definition("volumes", &key, item, root)?;
    definition.allow(&["name", "driver", "driver_opts", "external", "labels"])?;
    definition.at("driver").choice(&["local"])?;
    if !definition.at("labels").is_null() {
        report.ignore("volumes.labels");
    }
    let options = definition.at("driver_opts");
    options.allow(&["type", "o", "device"])?;
    let mount_options = options.at("o").optional_text()?.unwrap_or_default();
    if mount_options.split(',').any(|option| option == "bind" || option == "rbind") {
        return bind(options.at("device").text()?, true, &options);
    } else if !options.map()?.is_empty() {
        return options.unsupported("a volume is a directory on the node's disk, or a directory of the host");
    }
    // Older files have the name below `external`.
    let external = definition.at("external");
    let named = if external.node.get("name").is_some() { &external } else { &definition };
    let name = named.at("name").optional_text()?.unwrap_or(key);
    if !is_name(&name) {
        return Err(definition.error("a volume name may contain only letters, digits, `.`, `_` and `-`"));
    }
    if is_external(&definition)? {
        report.differs(&name, "external volumes that start empty, without the engine's data");
    }
    Ok(Source::Volume { name: Some(name), subpath, copy })
}

/// The top-level definition that `reference` names.
fn definition<'a>(section: &str, name: &str, reference: &Field<'_>, root: &Field<'a>) -> Result<Field<'a>> {
    if root.node.get(section).and_then(|all| all.get(name)).is_none() {
        return Err(reference.error(format!("`{name}` is not defined in the top-level `{section}`")));
    }
    Ok(root.at(section).at(name))
}

fn is_external(definition: &Field<'_>) -> Result<bool> {
    let external = definition.at("external");
    Ok(!external.is_null() && (!external.is_text() || external.flag_or(false)?))
}

/// Reads `PATH[:OPTIONS]`.
fn tmpfs(item: &Field<'_>) -> Result<Mount> {
    let text = item.text()?;
    let (path, given) = text.split_once(':').unwrap_or((&text, ""));
    let mut options = Vec::new();
    let mut read_only = false;
    for option in given.split(',') {
        match option.split_once('=').unwrap_or((option, "")) {
            ("" | "rw" | "nosuid" | "nodev" | "noatime" | "relatime", "") => {}
            ("ro", "") => read_only = true,
            ("size", size) if bytes(size).is_some() => options.extend(bytes(size).map(|size| format!("size={size}"))),
            ("exec" | "noexec", "") | ("size" | "mode" | "nr_inodes", _) => options.push(option.into()),
            ("uid" | "gid", id) if id.parse::<u32>().is_ok() => options.push(option.into()),
            ("uid" | "gid", _) => return Err(item.error(format!("the tmpfs option `{option}` must be a number"))),
            _ => return Err(item.error(format!("unknown tmpfs option `{option}`"))),
        }
    }
    Ok(Mount { source: Source::Tmpfs(options), target: target(path, item)?, read_only })
}

/// Reads an item of `configs` or `secrets`.
fn config(section: &str, item: &Field<'_>, root: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<Mount> {
    item.allow(&["source", "target", "uid", "gid", "mode"])?;
    let name = item.at("source").text()?;
    let definition = definition(section, &name, item, root)?;
    if is_external(&definition)? {
        return definition.at("external").unsupported("only the engine has its content; use `file` or `environment`");
    }
    for (key, field) in definition.attributes()? {
        match key {
            "file" | "content" | "external" => {}
            "name" | "labels" => report.ignore(&format!("{section}.{key}")),
            "environment" => return Err(field.error(format!("the variable {} is not set", field.text()?))),
            "driver" | "driver_opts" | "template_driver" => {
                field.unsupported("use `file`, `content` or `environment`")?
            }
            _ => return Err(field.unknown_key(key, &["file", "content", "environment"])),
        }
    }
    let source = match (definition.at("file").optional_text()?, definition.at("content").optional_text()?) {
        (Some(path), None) => {
            // Docker Compose, too, keeps the owner and mode of a file.
            for key in ["uid", "gid", "mode"].into_iter().filter(|key| !item.at(key).is_null()) {
                report.ignore(&format!("{section}.{key}"));
            }
            bind(path, false, &definition)?
        }
        (None, Some(text)) => {
            let id = |key| item.at(key).parse("a numeric ID").map(Option::unwrap_or_default);
            Source::Content { text, uid: id("uid")?, gid: id("gid")?, mode: mode(&item.at("mode"))?.unwrap_or(0o444) }
        }
        _ => return Err(definition.error("needs exactly one of `file`, `content` and `environment`")),
    };
    let directory = Path::new(if section == "secrets" { "/run/secrets" } else { "/" });
    let path = directory.join(item.at("target").optional_text()?.unwrap_or(name));
    Ok(Mount { source, target: target(&path.to_string_lossy(), item)?, read_only: true })
}

/// A file mode: octal with a leading zero, and otherwise the decimal number that YAML has made of it.
fn mode(field: &Field<'_>) -> Result<Option<u32>> {
    field.convert("a file mode such as 0440", |text| {
        let mode = match text.strip_prefix("0o").or(text.starts_with('0').then_some(text)) {
            Some(octal) => u32::from_str_radix(octal, 8),
            None => text.parse(),
        };
        mode.ok().filter(|mode| *mode <= 0o7777)
    })
}

pub(super) fn check_targets(mounts: &[Mount], service: &Field<'_>) -> Result<()> {
    let mut seen = BTreeSet::new();
    match mounts.iter().find(|mount| !seen.insert(&mount.target)) {
        Some(mount) => Err(service.error(format!("{} is mounted twice", mount.target.display()))),
        None => Ok(()),
    }
}

/// Reads `SERVICE[:ro|rw]` into the service and whether its volumes are read-only.
pub(super) fn volumes_from(item: &Field<'_>) -> Result<(String, bool)> {
    match item.text()?.split(':').collect::<Vec<_>>()[..] {
        [service] | [service, "rw"] => Ok((service.into(), false)),
        [service, "ro"] => Ok((service.into(), true)),
        _ => item.unsupported("only SERVICE[:ro|rw] is available"),
    }
}
