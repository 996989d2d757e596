//! Reads the services of a Compose project as processes.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use duress_compose_file::field::Field;
use duress_compose_file::load::{self, Environment, Input, Request, load_partial};
use duress_compose_file::yaml::{Node, Variable};
use duress_compose_file::{field, shell_words};

use super::files::{Backing, Content, Context, File, Mount, Sharing, shortened};
use super::inventory::{Inventory, MAX_ITEMS, too_many};
use super::process::{Platform, Process};
use crate::accounting::Part;
use crate::launch::{Size, Workload};
use crate::shared_rules::{Medium, medium};
use crate::source::{Line, Text, absolute, quote};
use crate::{Error, Location};

pub(super) fn is_project(text: &str) -> bool {
    let keys = crate::detect::top_level_keys(text);
    text.lines().any(|line| line.starts_with("services:")) || load::is_project(|key| keys.iter().any(|own| own == key))
}

fn at(node: &Node) -> Location {
    Location { file: shortened(node.location.file().as_ref()).into(), line: node.location.line() }
}

fn items<'a>(node: &'a Node, key: &str) -> &'a [Node] {
    node.get(key).map_or(&[], Node::items)
}

fn line(node: &Node) -> Line {
    (at(node), node.scalar().unwrap_or("$(...)").into())
}

/// A size such as `512m`. Zero is no limit.
fn size(node: Option<&Node>) -> Option<Size> {
    let bytes = field::bytes(node?.as_text()?).filter(|bytes| *bytes > 0)?;
    Some(Size { bytes: bytes as f64, at: at(node?) })
}

/// The words of a command in either syntax.
fn words(node: Option<&Node>) -> Result<Vec<Line>, Error> {
    let Some(node) = node else { return Ok(Vec::new()) };
    let Some(text) = node.as_text() else { return Ok(node.items().iter().map(line).collect()) };
    let (words, _) = shell_words::split(text).map_err(|error| Error::new(&at(node), error.to_string()))?;
    Ok(words.into_iter().map(|word| (at(node), word)).collect())
}

/// Whether Compose would merge these files, as with `-f` for each. Files of one name are the projects of separate hosts.
pub(super) fn are_one_project(sources: &[Text<'_>]) -> bool {
    let name = sources[0].0.file.file_name();
    sources.iter().all(|(_, text)| is_project(text)) && sources.iter().any(|(at, _)| at.file.file_name() != name)
}

/// The variables of this process. Its directories stand for those of the deployment, which may be anywhere.
fn environment(context: &Context) -> Environment {
    let own = std::env::vars_os().filter(|_| !context.is_isolated);
    let own = own.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    own.chain([("PWD".into(), ".".into()), ("HOME".into(), "/home/user".into())]).collect()
}

/// Loads the project of a directory, or that of some files with these texts. Also returns the project's directory.
fn load_project(sources: &[Text<'_>], context: &Context) -> Result<(Node, PathBuf), String> {
    let read = |path: &Path| match sources.iter().find(|(at, _)| *at.file == *path) {
        Some((_, text)) => Ok((*text).to_owned()),
        None => context.text(path),
    };
    let paths: Vec<PathBuf> = sources.iter().map(|(at, _)| at.file.to_path_buf()).collect();
    let directory = absolute(&paths[0]);
    let environment = environment(context);
    let mut request = Request { directory, profiles: vec!["*".into()], environment, ..Request::default() };
    if paths[0].is_dir() {
        request.use_default_files(Some(&read))?;
    } else if request.directory.starts_with("/dev") && !request.directory.starts_with("/dev/shm") {
        // The directory of a project from a pipe is the current one.
        request.directory = std::env::current_dir().unwrap_or_default();
        request.files = paths.into_iter().map(Input::Path).collect();
    } else {
        request.directory.pop();
        let files = if let [only] = &paths[..] { request.files_with(only, Some(&read))? } else { paths };
        request.use_files(files);
    }
    Ok((load_partial(&request, &read)?, request.directory))
}

/// The variables that the Compose projects among the inputs substitute at a line.
pub(crate) fn variables_at(inputs: &[crate::Input], line: &Location) -> Vec<Rc<Variable>> {
    let texts: Vec<_> = inputs.iter().map(|input| crate::detect::readable_text(&input.contents)).collect();
    let sources: Vec<_> = inputs.iter().map(crate::Input::start).zip(texts.iter().map(String::as_str)).collect();
    let projects = sources.chunks(if are_one_project(&sources) { sources.len() } else { 1 });
    let projects = projects.filter(|project| project[0].0.file.is_dir() || is_project(project[0].1));
    let roots: Vec<_> =
        projects.filter_map(|project| Some(load_project(project, &Context::default()).ok()?.0)).collect();
    let mut pending = Vec::from_iter(&roots);
    let mut variables = Vec::new();
    while let Some(node) = pending.pop() {
        // In a list of arguments, a flag's value may be on the next line.
        let own = at(node);
        if own == *line || own == line.on(line.line + 1) {
            variables.extend_from_slice(node.location.variables());
        }
        pending.extend(node.items().iter().chain(node.entries().iter().map(|entry| &entry.value)));
    }
    variables
}

pub(super) fn read<'a>(sources: &[Text<'_>], context: &'a Context) -> Result<Inventory<'a>, Error> {
    let (file, text) = &sources[0];
    let (root, directory) = load_project(sources, context)
        .map_err(|message| Error::new(file, format!("in this Compose project, {message}")))?;
    let services = root.get("services").map_or(&[][..], Node::entries);
    if services.len() > MAX_ITEMS {
        return Err(too_many(file, "services"));
    }
    let project = Project { root: &root, directory: &directory, lines: text.lines().collect() };
    let processes = services.iter().map(|service| project.process(&service.key, &service.value, context));
    Ok(Inventory { processes: processes.collect::<Result<_, _>>()?, ..Inventory::default() })
}

fn workload(name: &str, service: &Node) -> Workload {
    let mut workload = Workload::new(name, &at(service));
    let networks = service.get("networks").map_or(&[][..], Node::entries).iter();
    let addresses =
        networks.flat_map(|network| items(&network.value, "aliases").iter().chain(network.value.get("ipv4_address")));
    let names = ["hostname", "container_name"].into_iter().filter_map(|key| service.get(key));
    workload.aliases.extend(names.chain(addresses).filter_map(Node::as_text).map(String::from));
    let deploy = |key| service.get("deploy").and_then(|deploy| deploy.get(key));
    let count = deploy("replicas").or(service.get("scale")).and_then(Node::as_text).unwrap_or("1");
    workload.replicas = count.parse::<u16>().ok().map(usize::from);
    // Only Swarm spreads services over hosts.
    workload.host = deploy("placement").is_none().then(String::new);
    workload
}

struct Project<'a> {
    root: &'a Node,
    directory: &'a Path,
    lines: Vec<&'a str>,
}

impl Project<'_> {
    fn process<'a>(&self, name: &str, service: &Node, context: &'a Context) -> Result<Process<'a>, Error> {
        let mut process = Process::new(Platform::Compose, workload(name, service), context);
        let get = |key| service.get(key).filter(|value| !value.is_null());
        for entry in service.entries().iter().filter(|entry| !entry.value.is_null()) {
            process.account_field("service", &entry.key, entry.value.as_text().unwrap_or_default(), &at(&entry.value));
        }
        // The name of a built image says nothing certain about its content.
        let built = get("build")
            .map(|build| (at(build), format!("built/{}", service.text_at("image").unwrap_or(name).replace('/', "-"))));
        process.image = built.or(get("image").map(line));
        process.has_entry_point = get("entrypoint").is_none();
        process.words = [words(get("entrypoint"))?, words(get("command"))?].concat();
        process.has_ports = get("ports").or(get("expose")).is_some();
        process.working_directory = service.text_at("working_dir").map(String::from);
        for entry in get("environment").map_or(&[][..], Node::entries) {
            process.set_variable(
                &entry.key,
                &at(&entry.value),
                entry.value.as_text().unwrap_or(&format!("${{{}}}", entry.key)),
            );
        }
        for file in items(service, "env_file") {
            let path = shortened(file.text_at("path").unwrap_or_default().as_ref()).display().to_string();
            process.missing_variables.push(Part::new(
                &path,
                &at(file),
                format!("The variables in {} are not in the input", quote(&path)),
            ));
        }
        if let Some(test) = get("healthcheck").and_then(|check| check.get("test")) {
            let shell = |script: &Node| vec![(at(test), "sh".into()), (at(test), "-c".into()), line(script)];
            let command = match test.items() {
                [] => shell(test),
                [form, script, ..] if form.as_text() == Some("CMD-SHELL") => shell(script),
                [_, command @ ..] => command.iter().map(line).collect(),
            };
            process.hooks.push(("healthcheck".into(), command));
        }
        for (key, hook) in ["post_start", "pre_stop"]
            .into_iter()
            .flat_map(|key| items(service, key).iter().map(move |hook| (key, hook)))
        {
            process.hooks.push((key.into(), words(hook.get("command"))?));
        }
        let deploy = |path: &[&str]| path.iter().try_fold(get("deploy")?, |node, key| node.get(key));
        process.limits.memory = size(deploy(&["resources", "limits", "memory"]).or(get("mem_limit")));
        process.limits.shared_memory = size(get("shm_size"));
        process.limits.grace_period = get("stop_grace_period").and_then(|time| Field::root(time).duration().ok()?);
        let starts_first = deploy(&["update_config", "order"]).and_then(Node::as_text) == Some("start-first");
        let is_scaled = process.workload.replicas > Some(1);
        let sharing = is_scaled.then_some(Sharing::Replicas).or(starts_first.then_some(Sharing::Update));
        let mounts = &mut process.files.mounts;
        mounts.extend(items(service, "volumes").iter().map(|volume| Mount { sharing, ..self.volume(volume) }));
        for (at, text) in items(service, "tmpfs").iter().map(line) {
            mounts.push(Mount::new(text.split(':').next().unwrap_or_default(), &at, in_memory()));
        }
        if mounts.len() + items(service, "configs").len() + items(service, "secrets").len() > MAX_ITEMS {
            return Err(too_many(&process.at, "mounts in a service"));
        }
        for (section, base) in [("configs", "/"), ("secrets", "/run/secrets")] {
            mounts.extend(items(service, section).iter().map(|item| self.file(section, base, item, context)));
        }
        Ok(process)
    }

    fn volume(&self, node: &Node) -> Mount {
        let mut mount = Mount::new(node.text_at("target").unwrap_or_default(), &at(node), Backing::Persistent);
        mount.storage = node.text_at("source").map(String::from);
        mount.backing = match (node.text_at("type"), node.text_at("source")) {
            (Some("tmpfs"), _) => in_memory(),
            (Some("bind"), Some(path)) => {
                // Other paths name files of the deployment's host, which this machine need not be.
                let is_in_project = Path::new(path).starts_with(
                    self.directory.parent().filter(|parent| parent.iter().count() > 2).unwrap_or(self.directory),
                );
                match is_in_project {
                    true => mount.content = Content::Local(path.into()),
                    false => mount.host_path = Some(path.into()),
                }
                self.bound(path)
            }
            (Some("volume"), Some(name)) => self.named(name),
            (Some("volume"), None) => {
                Backing::Temporary("an anonymous volume, which a new container does not get".into())
            }
            _ => Backing::Unknown("a mount of an unknown type".into()),
        };
        if node.text_at("read_only") == Some("true") {
            (mount.backing, mount.storage) = (Backing::Temporary("a read-only mount".into()), None);
        }
        mount
    }

    /// The place of this copy of the project says nothing about that of the deployed one.
    fn bound(&self, path: &str) -> Backing {
        let relative = Path::new(path)
            .strip_prefix(self.directory)
            .ok()
            .filter(|_| self.directory.iter().count() > 2 && !matches!(medium(path), Medium::Memory));
        Backing::of_host_path(relative.and_then(Path::to_str).unwrap_or(path))
    }

    fn named(&self, name: &str) -> Backing {
        let unknown = |problem: &str| Backing::Unknown(format!("the volume {}, {problem}", quote(name)));
        let Some(volume) = self.root.get("volumes").and_then(|all| all.get(name)) else {
            return unknown("which the project does not define");
        };
        let option = |key| volume.get("driver_opts").and_then(|options| options.text_at(key));
        match (volume.text_at("driver").unwrap_or("local"), option("type"), option("o"), option("device")) {
            _ if volume.get("external").is_some_and(|one| one.as_text() != Some("false")) => {
                unknown("which is defined outside the project")
            }
            ("local", None, None, None) => Backing::Persistent,
            ("local", Some("tmpfs" | "ramfs"), ..) => in_memory(),
            ("local", _, Some(flags), Some(path)) if flags.contains("bind") => self.bound(path),
            _ => unknown("whose driver or options are not known to keep synced data"),
        }
    }

    /// The mount of a config or a secret.
    fn file(&self, section: &str, base: &str, item: &Node, context: &Context) -> Mount {
        let name = item.text_at("source").unwrap_or_default();
        let target = Path::new(base).join(item.text_at("target").unwrap_or(name));
        let mut mount =
            Mount::new(&target.to_string_lossy(), &at(item), Backing::Temporary("a read-only mount".into()));
        let field = |key| Some(line(self.root.get(section)?.get(name)?.get(key)?));
        mount.content = match (field("file"), field("content")) {
            (Some((_, path)), _) => Content::Local(path.into()),
            (_, Some((at, text))) if context.charge(text.len()) => {
                Content::Files([(String::new(), File::embedded(&at, &text, &self.lines))].into())
            }
            _ => Content::Hidden,
        };
        mount
    }
}

fn in_memory() -> Backing {
    Backing::Temporary("a tmpfs, which is in memory".into())
}
