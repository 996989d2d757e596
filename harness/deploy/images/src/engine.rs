//! Uses an installed Docker, Podman or Buildah: to build an image, and to exchange images with its store.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::files;
use crate::name::ImageName;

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

    /// Builds an image with the first engine that responds, and returns that engine.
    pub(crate) fn build_with_any(tag: &str, arguments: &[String]) -> io::Result<Engine> {
        let Some(engine) = Engine::candidates().into_iter().find(|engine| engine.run(&["images", "--quiet"]).is_ok())
        else {
            let quote = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
            return Err(io::Error::other(format!(
                "`build` needs Docker, Podman or Buildah, and none responds. Install one, or run this elsewhere:\n  \
                 docker build --tag {tag} {} && docker save --output image.tar {tag}\n\
                 and replace `build` with `image: docker-archive:image.tar`",
                arguments.iter().map(quote).collect::<Vec<_>>().join(" ")
            )));
        };
        build(&engine.0, tag, arguments).map(|()| engine)
    }

    /// The engine's identifier for the current content of an image, if it has one of this name.
    pub(crate) fn find(&self, name: &str) -> Option<String> {
        let id = match self.is_buildah() {
            true => self.run(&["inspect", "--type", "image", "--format", "{{.FromImageID}}", name]),
            false => self.run(&["image", "inspect", "--format", "{{.Id}}", name]),
        };
        id.ok().filter(|id| !id.is_empty())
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

/// Builds an image. A value of `--file` with a line break in it is the text of the Dockerfile.
pub fn build(engine: &str, tag: &str, arguments: &[String]) -> io::Result<()> {
    let _ = writeln!(io::stderr(), "building the image {tag}");
    let inline = arguments.windows(2).position(|pair| pair[0] == "--file" && pair[1].contains('\n')).map(|at| at + 1);
    let mut command = Command::new(engine);
    // Without its cache, Buildah gives every build another digest. Its default format has no health checks.
    command.args(["build", "--quiet", "--tag", tag]).envs([("BUILDAH_LAYERS", "true"), ("BUILDAH_FORMAT", "docker")]);
    command.args(arguments.iter().enumerate().map(|(at, argument)| if Some(at) == inline { "-" } else { argument }));
    let dockerfile = inline.map(|at| {
        let mut file = tempfile::tempfile()?;
        file.write_all(arguments[at].as_bytes()).and_then(|()| file.rewind()).map(|()| file)
    });
    run(&mut command, dockerfile.transpose()?).map(drop)
}

/// The name under which Docker or Podman has an image. One in a file is loaded first.
pub fn name_in_engine(engine: &str, image: &str) -> io::Result<String> {
    let ImageName::File(path, name) = ImageName::parse(image) else { return Ok(image.into()) };
    let source = files::open(path, name)?;
    let (tag, config) = (format!("duress-image:{}", source.id().hex()), format!("{}.json", source.id().hex()));
    if Engine(engine.into()).find(&tag).is_some() {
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
