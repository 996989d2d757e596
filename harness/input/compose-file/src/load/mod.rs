//! Loads a Compose project into one self-contained document, as `docker compose config` does: interpolates variables,
//! merges override files, follows `extends` and `include`, applies profiles and reads environment files.

mod discovery;
mod environment;
mod normalize;
mod notes;
mod profiles;
mod variables;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

pub use discovery::FILE_VARIABLES;
use normalize::Directories;
pub use notes::{LAYERED_DIRECTORIES, OMITTED_FILES, SECRET_VARIABLES, UNSET_VARIABLES};
use variables::{Binding, Interpolator, Variables};

use crate::field::Field;
use crate::yaml::{self, Node, Result, Value};

/// The size limit of one input file, and of the loaded document.
pub const MAX_FILE_BYTES: usize = 1 << 20;
/// The limit on files read for one project, counting repeats.
const MAX_READS: usize = 500;
/// The limit on the total size of everything parsed or copied while loading.
const MAX_WORK_BYTES: usize = 16 << 20;
/// The limit on the length of a chain of `include` or `extends`.
const MAX_CHAIN: usize = 32;
/// The limit on services, active or not.
const MAX_SERVICES: usize = 500;

/// The sections that define named resources.
const SECTIONS: [&str; 6] = ["services", "volumes", "networks", "configs", "secrets", "models"];

/// The variables of a process.
pub type Environment = BTreeMap<String, String>;

/// A Compose file to load.
#[derive(Clone, Debug)]
pub enum Input {
    Path(PathBuf),
    /// Text from a scenario.
    Inline(String),
}

/// The equivalent of a `docker compose` command line.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The main file, then its overrides.
    pub files: Vec<Input>,
    /// The absolute directory that relative paths start from.
    pub directory: PathBuf,
    /// The directory from which the files were found, if that is another. Its `.env` takes precedence.
    pub started_in: Option<PathBuf>,
    /// Files of variables to interpolate. If empty, `.env` is read unless the main file is inline.
    pub env_files: Vec<PathBuf>,
    pub profiles: Vec<String>,
    /// Services that are active whatever their profiles.
    pub services: Vec<String>,
    /// The process environment.
    pub environment: Environment,
}

impl Request {
    fn process_variables(&self) -> Variables {
        self.environment.iter().map(|(name, value)| (name.clone(), Binding::new(name, value))).collect()
    }
}

/// Whether a YAML file with these top-level keys is a Compose file.
pub fn is_project(has_key: impl Fn(&str) -> bool) -> bool {
    !has_key("target") && (has_key("services") || has_key("include"))
}

/// Loads a project. The result has no variables, relative paths, short syntax or inactive services.
pub fn load(request: &Request) -> Result<Node> {
    load_with(request, Loader::new(None))
}

/// Loads a project that is deployed elsewhere, with `read` in place of the file system. A variable without a value or a
/// default stays `${NAME}`, and a service keeps the entries of `env_file` that cannot be read.
pub fn load_partial(request: &Request, read: ReadFile<'_>) -> Result<Node> {
    load_with(request, Loader::new(Some(read)))
}

type ReadFile<'a> = &'a dyn Fn(&Path) -> io::Result<String>;

fn load_with(request: &Request, mut loader: Loader<'_>) -> Result<Node> {
    let from_file = matches!(request.files.first(), Some(Input::Path(_)));
    let default = from_file.then_some(request.directory.as_path());
    let started_in = request.started_in.as_deref().filter(|_| request.env_files.is_empty());
    let outer = loader.variables(&[], started_in, &request.process_variables())?;
    let variables = loader.variables(&request.env_files, default, &outer)?;
    let mut root = loader.project(&request.files, &request.directory, variables.clone())?;
    let from_variable = variables.get("COMPOSE_PROFILES").map_or("", Binding::value).split(',');
    profiles::apply(&mut root, &request.profiles, from_variable.map(str::trim).collect(), &request.services)?;
    if let Some(error) = loader.deferred.into_iter().find(|(service, _)| has_service(&root, service)) {
        return Err(error.1);
    }
    let omitted = if loader.partial.is_some() { Vec::new() } else { notes::omitted_files(request) };
    notes::add(&mut root, loader.interpolator.unset.take(), omitted);
    match yaml::size(&root) > MAX_FILE_BYTES / 2 {
        true => {
            Err(root.location.error("", format!("the resolved project is larger than {} KiB", MAX_FILE_BYTES >> 11)))
        }
        false => Ok(root),
    }
}

fn has_service(root: &Node, name: &str) -> bool {
    root.get("services").is_some_and(|services| services.get(name).is_some())
}

#[derive(Default)]
struct Loader<'a> {
    /// The reader of [`load_partial`].
    partial: Option<ReadFile<'a>>,
    interpolator: Interpolator,
    reads: usize,
    work: usize,
    /// The files whose `include` is being followed.
    including: Vec<PathBuf>,
    /// Errors that matter only if their service turns out to be active.
    deferred: Vec<(String, String)>,
}

impl<'a> Loader<'a> {
    fn new(partial: Option<ReadFile<'a>>) -> Loader<'a> {
        let interpolator = if partial.is_some() { Interpolator::keeping_unset() } else { Interpolator::default() };
        Loader { interpolator, partial, ..Loader::default() }
    }

    /// Loads a main file with its overrides and everything that they include.
    fn project(&mut self, files: &[Input], directory: &Path, mut variables: Variables) -> Result<Node> {
        let mut documents = Vec::new();
        for file in files {
            documents.extend(self.parse(file)?);
        }
        let name = self.project_name(&documents, directory, &variables)?;
        variables.insert("COMPOSE_PROJECT_NAME".into(), Binding::new("COMPOSE_PROJECT_NAME", &name));
        let mut merged: Option<Node> = None;
        for mut document in documents {
            self.prepare(&mut document, directory, &variables)?;
            self.include(&mut document, directory, &variables)?;
            self.extend_all(&mut document, &variables)?;
            match &mut merged {
                Some(merged) => normalize::merge(merged, document, ""),
                None => merged = Some(document),
            }
        }
        let mut root = merged.ok_or("no Compose file is given")?;
        normalize::drop_resets(&mut root);
        root.set("name", root.with_text(name));
        default_build_contexts(&mut root, directory);
        self.resolve_environment(&mut root, &variables)?;
        Ok(root)
    }

    fn project_name(&self, documents: &[Node], directory: &Path, variables: &Variables) -> Result<String> {
        let mut declared = documents.iter().rev().find_map(|document| document.get("name")).cloned();
        if let Some(name) = &mut declared {
            self.interpolator.tree(name, "name", variables)?;
        }
        let name = variables.get("COMPOSE_PROJECT_NAME").map(Binding::value).filter(|name| !name.is_empty());
        let name = name.or(declared.as_ref().and_then(Node::as_text)).or_else(|| directory.file_name()?.to_str());
        let allowed = |c: &char| c.is_ascii_alphanumeric() || "-_".contains(*c);
        let name: String = name.unwrap_or_default().to_lowercase().chars().filter(allowed).collect();
        Ok(Some(name.trim_start_matches(['-', '_'])).filter(|name| !name.is_empty()).unwrap_or("default").into())
    }

    fn parse(&mut self, input: &Input) -> Result<Vec<Node>> {
        let (name, text) = match input {
            Input::Path(path) => match String::from_utf8(self.read(path)?) {
                Ok(text) => (path.display().to_string(), text),
                Err(_) => return Err(format!("cannot read {}: it is not UTF-8 text", path.display())),
            },
            Input::Inline(text) => ("target.file".into(), text.clone()),
        };
        let mut documents = yaml::parse(&name, &text)?;
        documents.retain(|document| !document.is_null());
        for document in &documents {
            self.charge(yaml::size(document))?;
            let services = Field::root(document).map()?.iter().find(|(key, _)| *key == "services").cloned();
            if let Some((_, services)) = services.filter(|(_, services)| services.node.entries().len() > MAX_SERVICES) {
                return Err(services.error(format!("at most {MAX_SERVICES} services are allowed")));
            }
        }
        if documents.is_empty() { Err(format!("{name}: the file is empty")) } else { Ok(documents) }
    }

    /// Interpolates and normalizes a document whose relative paths start from `directory`.
    fn prepare(&self, document: &mut Node, directory: &Path, variables: &Variables) -> Result<()> {
        self.interpolator.tree(document, "", variables)?;
        normalize::document(document, directories(directory, variables))
    }

    /// `outer`, completed from `files`, or else from the `.env` in the directory `default`.
    fn variables(&mut self, files: &[PathBuf], default: Option<&Path>, outer: &Variables) -> Result<Variables> {
        let default = default.map(|directory| directory.join(".env")).filter(|file| files.is_empty() && file.is_file());
        let mut variables = Variables::new();
        for file in files.iter().chain(&default) {
            let text = self.read_variable_file(file)?;
            self.interpolator.env_file(&file.display().to_string(), &text, false, outer, &mut variables)?;
        }
        variables.extend(outer.clone());
        Ok(variables)
    }

    /// Replaces a document's `include` with the resources of the included projects.
    fn include(&mut self, document: &mut Node, directory: &Path, variables: &Variables) -> Result<()> {
        let Some(mut include) = document.remove("include") else { return Ok(()) };
        for item in include.items_mut() {
            normalize::text_to_map(item, "path");
            for key in ["path", "env_file"] {
                item.get_mut(key).into_iter().for_each(normalize::text_to_list);
            }
        }
        let resolve = |path: &str| directories(directory, variables).resolve(path);
        for item in Field::new(&include, "include").list()? {
            item.allow(&["path", "env_file", "project_directory"])?;
            let paths = |key| -> Result<Vec<_>> { Ok(item.at(key).texts()?.iter().map(|p| resolve(p)).collect()) };
            let files = paths("path")?;
            let main = files.first().ok_or_else(|| item.error("`path` is missing"))?;
            let identity =
                main.canonicalize().map_err(|e| item.error(format!("cannot read {}: {e}", main.display())))?;
            if self.including.contains(&identity) {
                return Err(item.error(format!("{} includes itself", main.display())));
            } else if self.including.len() >= MAX_CHAIN {
                return Err(item.error(format!("includes are nested more than {MAX_CHAIN} levels deep")));
            }
            let directory = item.at("project_directory").optional_text()?.map(|path| resolve(&path));
            let directory = directory.unwrap_or_else(|| main.parent().unwrap_or(main).into());
            let variables = self.variables(&paths("env_file")?, Some(&directory), variables)?;
            self.including.push(identity);
            let included =
                self.project(&files.iter().cloned().map(Input::Path).collect::<Vec<_>>(), &directory, variables)?;
            self.including.pop();
            import(document, &included)?;
        }
        Ok(())
    }

    fn extend_all(&mut self, document: &mut Node, variables: &Variables) -> Result<()> {
        let Some(services) = document.get_mut("services") else { return Ok(()) };
        let original = services.clone();
        for (name, service) in services.entries_mut() {
            *service = self.extend(name, service, &original, variables, &mut Vec::new())?;
        }
        Ok(())
    }

    /// A service merged onto the service that it extends. `siblings` are the services of its file; `chain` holds the
    /// files and services visited so far.
    fn extend(
        &mut self,
        name: &str,
        service: &Node,
        siblings: &Node,
        variables: &Variables,
        chain: &mut Vec<(Option<String>, String)>,
    ) -> Result<Node> {
        self.charge(yaml::size(service))?;
        let mut service = service.clone();
        let Some(extends) = service.remove("extends").filter(|extends| !extends.is_null()) else { return Ok(service) };
        let extends = Field::new(&extends, &format!("services.{name}.extends"));
        extends.allow(&["service", "file"])?;
        let file = extends.at("file").optional_text()?;
        let base_name = extends.at("service").text()?;
        let link = (file.clone().or_else(|| chain.last()?.0.clone()), base_name.clone());
        if chain.contains(&link) {
            return Err(extends.error(format!("the service `{base_name}` extends itself")));
        } else if chain.len() >= MAX_CHAIN {
            return Err(extends.error(format!("`extends` is nested more than {MAX_CHAIN} levels deep")));
        }
        chain.push(link);
        let mut other = None;
        if let Some(file) = file.map(PathBuf::from) {
            if !file.is_file() {
                return Err(extends.error(format!("there is no file {}", file.display())));
            }
            let mut document = self.parse(&Input::Path(file.clone()))?.swap_remove(0);
            let directory = file.parent().unwrap_or(&file);
            self.prepare(&mut document, directory, variables)?;
            default_build_contexts(&mut document, directory);
            other = Some(document.remove("services").unwrap_or(document.with(Value::NULL)));
        }
        let siblings = other.as_ref().unwrap_or(siblings);
        let base =
            siblings.get(&base_name).ok_or_else(|| extends.error(format!("there is no service `{base_name}`")))?;
        let mut base = self.extend(&base_name, base, siblings, variables, chain)?;
        let origin = service.with(Value::NULL);
        normalize::merge(&mut base, service, "");
        Ok(origin.with(base.value))
    }

    /// Compose accepts any bytes in such a file. Those that are not UTF-8 cannot pass the engine's JSON interface.
    fn read_variable_file(&mut self, path: &Path) -> Result<String> {
        let bytes = self.read(path)?;
        if bytes.contains(&0) {
            return Err(format!("cannot read {}: it has NUL bytes, as UTF-16 does; save it as UTF-8", path.display()));
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn read(&mut self, path: &Path) -> Result<Vec<u8>> {
        self.reads += 1;
        if self.reads > MAX_READS {
            return Err(format!("{}: the project refers to more than {MAX_READS} files", path.display()));
        }
        let bytes = match self.partial {
            Some(read) => read(path).map(String::into_bytes),
            None => read_bounded(path),
        };
        let bytes = bytes.map_err(|e| format!("cannot read {}: {e}", path.display()))?;
        self.charge(bytes.len())?;
        Ok(bytes)
    }

    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.work += bytes;
        match self.work > MAX_WORK_BYTES {
            true => Err(format!("the project expands to more than {} MiB", MAX_WORK_BYTES >> 20)),
            false => Ok(()),
        }
    }
}

fn directories<'a>(base: &'a Path, variables: &'a Variables) -> Directories<'a> {
    Directories { base, home: variables.get("HOME").map(Binding::value) }
}

/// Gives each `build` without a context the context `directory`.
fn default_build_contexts(root: &mut Node, directory: &Path) {
    for (_, service) in root.get_mut("services").into_iter().flat_map(Node::entries_mut) {
        if let Some(build) = service.get_mut("build").filter(|build| !build.is_null() && build.get("context").is_none())
        {
            build.set("context", build.with_text(directory.to_string_lossy()));
        }
    }
}

/// Copies the resources of an included project into a document. A name may repeat only with the same definition.
fn import(document: &mut Node, included: &Node) -> Result<()> {
    for (section, resources) in Field::root(included).map()? {
        if !SECTIONS.contains(&section) {
            match section {
                "name" | "version" => continue,
                _ if section.starts_with("x-") => continue,
                _ => return Err(resources.unknown_key(section, &SECTIONS)),
            }
        }
        let mut all = document.get(section).cloned().unwrap_or(resources.node.with(Value::NULL));
        for (name, resource) in resources.map()? {
            match all.get(name) {
                None => all.set(name, resource.node.clone()),
                Some(known) if yaml::escaped(known) == yaml::escaped(resource.node) => {}
                Some(known) => return Err(resource.error(format!("conflicts with the one at {}", known.location))),
            }
        }
        document.set(section, all);
    }
    Ok(())
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE_BYTES {
        return Err(io::Error::other(format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20)));
    }
    Ok(bytes)
}
