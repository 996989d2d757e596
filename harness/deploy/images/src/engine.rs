//! Uses an installed Docker, Podman or Buildah: to build an image, and to exchange images with its store.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use chrono::DateTime;
use duress_deploy_api::container::{BuildSpec, ContainerSpec, Dockerfile};
use serde_json::Value;

use crate::files;
use crate::name::ImageName;
use crate::policy::{self, Existing, ImageStore, report};
use crate::stream::digest;

/// The command of an engine.
pub(crate) struct Engine(String);

/// Runs a command, and returns its output.
fn run(command: &mut Command, input: Option<File>) -> io::Result<String> {
    let output = command.stdin(input.map_or(Stdio::null(), Stdio::from)).output()?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(io::Error::other(format!("{}: {}", command.get_program().display(), text(&output.stderr)))),
    }
}

impl Engine {
    /// The engine that `DURESS_ENGINE` names, or else all known ones. They may not be installed.
    pub(crate) fn candidates() -> Vec<Engine> {
        match std::env::var("DURESS_ENGINE").ok().filter(|name| !name.is_empty()) {
            Some(name) => vec![Engine(name)],
            None => ["docker", "podman", "buildah"].map(|name| Engine(name.into())).into(),
        }
    }

    fn is_buildah(&self) -> bool {
        Path::new(&self.0).ends_with("buildah")
    }

    fn run(&self, args: &[&str]) -> io::Result<String> {
        run(Command::new(&self.0).args(args), None)
    }

    /// The engine's identifier for the current content of an image, if it has one of this name.
    fn id(&self, name: &str) -> Option<String> {
        let id = match self.is_buildah() {
            true => self.run(&["inspect", "--type", "image", "--format", "{{.FromImageID}}", name]),
            false => self.run(&["image", "inspect", "--format", "{{.Id}}", name]),
        };
        id.ok().filter(|id| !id.is_empty())
    }

    /// When an image was created or last given a name, whichever is later.
    fn updated(&self, id: &str) -> Option<SystemTime> {
        let description: Value = serde_json::from_str(&self.run(&["inspect", "--type", "image", id]).ok()?).ok()?;
        let mut latest = None;
        // Only Docker has the second field, and the third is Buildah's.
        for pointer in ["/0/Created", "/0/Metadata/LastTagTime", "/OCIv1/created"] {
            let Some(text) = description.pointer(pointer).and_then(Value::as_str) else { continue };
            latest = latest.max(DateTime::parse_from_rfc3339(text).ok());
        }
        latest.map(SystemTime::from)
    }

    /// Writes an image as a `docker save` archive.
    pub(crate) fn save(&self, id: &str, file: &Path) -> io::Result<()> {
        match self.is_buildah() {
            true => self.run(&["push", "--quiet", id, &format!("docker-archive:{}", file.display())]),
            false => self.run(&["save", "--output", &file.to_string_lossy(), id]),
        }
        .map(drop)
    }
}

/// The second name of an image that Duress has built. A label would change the image's digest.
fn own_build_tag(name: &str) -> String {
    format!("duress-build:{}", digest(name.as_bytes()).hex())
}

impl ImageStore for Engine {
    type Id = String;

    fn find(&self, name: &str) -> Option<Existing<String>> {
        let id = self.id(name)?;
        let is_own_build = self.id(&own_build_tag(name)).as_ref() == Some(&id);
        Some(Existing { updated: self.updated(&id).unwrap_or(UNIX_EPOCH), id, is_own_build })
    }

    fn pull(&self, name: &str) -> io::Result<String> {
        report(&format!("pulling the image {name}"));
        self.run(&["pull", "--quiet", name])?;
        // Docker records the time of a tag, but not that of a pull. A name with a digest cannot be a tag.
        if !name.contains('@') {
            self.run(&["tag", name, name])?;
        }
        Ok(name.into())
    }

    fn can_build(&self) -> bool {
        self.run(&["images", "--quiet"]).is_ok()
    }

    fn build(&self, name: &str, build: &BuildSpec) -> io::Result<String> {
        report(&format!("building the image {name}"));
        let mut command = Command::new(&self.0);
        command.args(["build", "--quiet", "--tag", name, "--tag", &own_build_tag(name)]).args(build.arguments());
        // Without its cache, Buildah gives every build another digest. Its default format has no health checks.
        command.envs([("BUILDAH_LAYERS", "true"), ("BUILDAH_FORMAT", "docker")]);
        let mut input = None;
        if let Some(Dockerfile::Inline(text)) = &build.dockerfile {
            let file = input.insert(tempfile::tempfile()?);
            writeln!(file, "{text}")?;
            file.rewind()?;
        }
        run(&mut command, input)?;
        self.id(name).ok_or_else(|| io::Error::other("the build left no image in the engine's store"))
    }
}

/// Brings the image of a container into the store of Docker or Podman, under its [name there](name_in_engine).
pub fn provide_in_engine(engine: &str, spec: &ContainerSpec) -> io::Result<()> {
    if let (ImageName::File(..), None) = (ImageName::parse(&spec.image), &spec.build) {
        return name_in_engine(engine, &spec.image).map(drop);
    }
    let engine = Engine(engine.into());
    let id = policy::provide(&engine, spec)?;
    if spec.build.as_ref().is_some_and(|build| build.prebuilt_name.is_some()) {
        engine.run(&["tag", &id, &spec.image])?;
    }
    Ok(())
}

/// The name under which Docker or Podman has an image. One in a file is loaded first.
pub fn name_in_engine(engine: &str, image: &str) -> io::Result<String> {
    let ImageName::File(path, name) = ImageName::parse(image) else { return Ok(image.into()) };
    let source = files::open(path, name)?;
    let tag = format!("duress-image:{}", source.id().hex());
    let config = format!("{}.json", source.id().hex());
    if Engine(engine.into()).id(&tag).is_some() {
        return Ok(tag);
    }
    // Docker before version 25 cannot load an OCI layout.
    let mut archive = tar::Builder::new(tempfile::tempfile()?);
    let mut append = |name: &str, length: u64, content: &mut dyn io::Read| {
        let mut header = tar::Header::new_gnu();
        header.set_size(length);
        header.set_mode(0o644);
        archive.append_data(&mut header, name, content)
    };
    let names: Vec<String> = (0..source.layers.len()).map(|number| format!("{number}.tar")).collect();
    for ((blob, _), name) in source.layers.iter().zip(&names) {
        let (mut content, length) = source.store.open(blob)?;
        append(name, length.unwrap_or_default(), &mut content)?;
    }
    let manifest = serde_json::json!([{"Config": config, "RepoTags": [tag], "Layers": names}]).to_string();
    append(&config, source.config.len() as u64, &mut &source.config[..])?;
    append("manifest.json", manifest.len() as u64, &mut manifest.as_bytes())?;
    let mut file = archive.into_inner()?;
    file.rewind()?;
    run(Command::new(engine).args(["load", "--quiet"]), Some(file)).map(|_| tag)
}
