//! A Compose file as a target: its services are nodes, each in its image, on the network and disks that faults hit.

mod contained;
mod file;

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::Path;

use duress_history::Host;
use duress_kit::{AsPrograms, Hosts, Image, Kit, Place, Program};
use duress_plug::{Facts, Group, Opt, Opts, Problem, Target, Value};
use nix::sys::signal::Signal;

use crate::attendant::Attendant;
use crate::fill::{Around, SERVING};
use crate::kit::{Exec, facts};
use crate::options::COMPOSED;
use crate::plan::{self, Filled, Look};
use contained::Contained;
use file::{Build, Service, Volume};

/// The services of a Compose file.
pub(crate) struct Compose;

/// Which node is what.
struct Layout {
    services: Vec<Service>,
    /// The service of each node, by its place among them.
    nodes: Vec<usize>,
    groups: Vec<Group>,
    /// What was said, with the port at which clients ask.
    options: Opts,
}

/// No target has more nodes.
const MOST: usize = 32;

impl Layout {
    fn of(options: &Opts) -> Filled<Layout> {
        let Some(text) = options.maybe_text("file") else {
            let problem = Problem::new(&["file"], "a compose target needs `file`: the Compose file");
            return Err(problem.suggest("write it like `file: compose.yaml`"));
        };
        let wrong = |what: String| Problem::new(&["file"], format!("target.file: {what}"));
        let services = file::services(text).map_err(wrong)?;
        let place = |name: &str| services.iter().position(|service| service.name == name);
        let names = options.words("asks").iter().enumerate();
        let mut asked: Vec<usize> = names
            .map(|(at, name)| {
                let names: Vec<&str> = services.iter().map(|service| service.name.as_str()).collect();
                let problem = || Problem::at(format!("asks.{at}"), format!("there is no service {name:?}"));
                place(name).ok_or_else(|| problem().suggest(format!("there are {}", names.join(", "))))
            })
            .collect::<Result<_, _>>()?;
        if asked.is_empty() {
            asked = (0..services.len()).filter(|at| !services[*at].published.is_empty()).collect();
        }
        let Some(first) = asked.first() else {
            let problem = Problem::new(&["asks"], "no service publishes a port, so nobody knows whom clients ask");
            return Err(problem.suggest("name those services, as in `asks: [web]`"));
        };
        let mut options = options.clone();
        if options.maybe_integer("port").is_none()
            && let Some(port) = services[*first].published.iter().chain(&services[*first].exposed).next()
        {
            options.set("port", Value::Integer((*port).into()))?;
        }
        let others = (0..services.len()).filter(|at| !asked.contains(at));
        let mut groups: Vec<(Group, Vec<usize>)> = vec![(Group { option: None, ..Group::servers(0) }, Vec::new())];
        for at in asked.iter().copied().chain(others) {
            let name = if asked.contains(&at) { SERVING.into() } else { group_name(&services[at].name) };
            let known = groups.iter_mut().position(|(group, _)| group.prefix == name);
            let known = known.unwrap_or_else(|| {
                let name = smol_str::SmolStr::from(name);
                let group = Group { name: name.clone(), prefix: name, count: 0, serves: false, option: None };
                groups.push((group, Vec::new()));
                groups.len() - 1
            });
            let (group, nodes) = &mut groups[known];
            group.count = group.count.saturating_add(services[at].replicas);
            nodes.extend(std::iter::repeat_n(at, services[at].replicas.into()));
        }
        let (groups, nodes): (Vec<_>, Vec<_>) = groups.into_iter().filter(|(group, _)| group.count > 0).unzip();
        let nodes = nodes.concat();
        match nodes.len() {
            0 => Err(wrong("it has no services".into())),
            1..=MOST => Ok(Layout { services, nodes, groups, options }),
            many => Err(wrong(format!("{many} containers are more than there can be, which is {MOST}"))),
        }
    }

    fn service(&self, node: usize) -> &Service {
        &self.services[self.nodes[node]]
    }
}

/// What a service is called that clients don't ask: the letters of its name, so that `proxy1` and `proxy2` are two of a
/// group.
fn group_name(service: &str) -> String {
    let letters: String = service.chars().filter(char::is_ascii_alphabetic).take(12).collect();
    let name = letters.to_ascii_lowercase();
    // Short names are those of servers and clients.
    if name.len() < 2 { format!("service{name}") } else { name }
}

impl Target for Compose {
    fn name(&self) -> &'static str {
        "compose"
    }

    fn about(&self) -> &'static str {
        "the services of a Compose file, in their images (docs/worlds.md)"
    }

    fn family(&self) -> &'static str {
        "your programs"
    }

    fn options(&self) -> &'static [Opt] {
        COMPOSED
    }

    fn facts(&self, options: &Opts) -> Result<Facts, Problem> {
        let layout = Layout::of(options)?;
        facts(&layout.options, layout.groups, options.duration("within"))
    }
}

impl Kit for Compose {
    fn target(&self) -> &'static dyn Target {
        &Compose
    }

    fn programs(&self) -> Option<&dyn AsPrograms> {
        Some(self)
    }
}

impl AsPrograms for Compose {
    fn node(&self, options: &Opts, place: &Place<'_>) -> Result<Program, String> {
        let layout = Layout::of(options).map_err(|problem| problem.message)?;
        let service = layout.service(place.node);
        let folder = place.data.parent().unwrap_or(place.data);
        let (mut volumes, mut files) = (Vec::new(), Vec::new());
        for (volume, to) in &service.volumes {
            match volume {
                Volume::Disk(name) => volumes.push((name.clone(), to.clone())),
                Volume::File(path) => {
                    files.push((copied(options.text("here"), path, folder, files.len())?, to.clone()))
                }
            }
        }
        let contained = Contained {
            entrypoint: service.entrypoint.clone(),
            command: service.command.clone(),
            user: service.user.clone(),
            directory: service.directory.clone(),
            disk: place.data.into(),
            volumes,
            files,
        };
        let port = service.published.iter().chain(&service.exposed).next().copied();
        let ready = service.healthy.clone().map(Look::Command).or(port.map(Look::Tcp));
        let role = role(&layout, place.hosts.nodes, place.node).map_err(|problem| problem.message)?;
        let attendant = Attendant::of(place, ready, Vec::new(), role);
        let environment = service.environment.iter();
        Ok(Program {
            program: Default::default(),
            args: Vec::new(),
            env: environment.map(|(name, text)| (name.into(), text.into())).collect(),
            working_dir: place.data.into(),
            attendant: serde_json::to_value(attendant).map_err(|e| e.to_string())?,
            stop: Signal::SIGTERM as i32,
            stops_within: std::time::Duration::from_secs(10),
            contained: Some(serde_json::to_value(contained).map_err(|e| e.to_string())?),
        })
    }

    fn images(&self, options: &Opts) -> Result<Vec<Image>, String> {
        let layout = Layout::of(options).map_err(|problem| problem.message)?;
        let names = layout.groups.iter().flat_map(Group::names).enumerate();
        let image = |(node, name): (usize, Host)| {
            let service = layout.service(node);
            // Of several, the first is found by the service's name.
            let first = layout.nodes[..node].iter().all(|other| *other != layout.nodes[node]);
            let own = std::iter::once(service.name.clone()).chain(service.names.clone()).filter(|_| first);
            let build = service.build.as_ref().map(|build| build_args(build, options.text("here")));
            let build = build.unwrap_or_default();
            Image { node: name, image: service.image.clone(), build, names: own.collect() }
        };
        Ok(names.map(image).collect())
    }

    fn contained(&self, config: serde_json::Value, image: Option<String>) -> String {
        match serde_json::from_value::<Contained>(config) {
            Ok(contained) => contained.run(image.as_deref()),
            Err(error) => error.to_string(),
        }
    }

    fn clients(&self, options: &Opts, hosts: &Hosts<'_>) -> Result<serde_json::Value, String> {
        let layout = Layout::of(options).map_err(|problem| problem.message)?;
        Exec.clients(&layout.options, hosts)
    }

    fn workload_clients(
        &self,
        options: &Opts,
        hosts: &Hosts<'_>,
        serving: usize,
        workload: &str,
    ) -> Result<serde_json::Value, String> {
        let layout = Layout::of(options).map_err(|problem| problem.message)?;
        Exec.workload_clients(&layout.options, hosts, serving, workload)
    }

    fn may_end(&self, options: &Opts) -> bool {
        Exec.may_end(options)
    }

    fn attend(&self, config: serde_json::Value, control: UnixStream) -> Result<(), String> {
        Exec.attend(config, control)
    }

    fn run_clients(&self, config: serde_json::Value, control: UnixStream) -> Result<(), String> {
        Exec.run_clients(config, control)
    }
}

/// What an engine's `build` is told. A recipe lies in the folder that it gets.
fn build_args(build: &Build, here: &str) -> Vec<String> {
    let context = Path::new(here).join(&build.context);
    let file = build.dockerfile.as_ref().map(|file| ["--file".into(), context.join(file).display().to_string()]);
    let target = build.target.as_ref().map(|target| ["--target".into(), target.clone()]);
    let args = build.args.iter().map(|(name, text)| ["--build-arg".into(), format!("{name}={text}")]);
    let told = file.into_iter().chain(target).chain(args).flatten();
    told.chain([context.display().to_string()]).collect()
}

/// How one sees the role of a node that clients ask.
fn role(layout: &Layout, nodes: &[(Host, Ipv4Addr)], node: usize) -> Filled<Option<plan::Role>> {
    let asked: u16 = layout.groups.iter().filter(|group| group.serves).map(|group| group.count).sum();
    let options = &layout.options;
    let around = Around { nodes, node, here: options.text("here"), port: plan::port(options), own: None };
    let how = options.group("role").filter(|_| node < asked.into());
    how.map(|how| plan::role(&around, how)).transpose()
}

/// A file that is to be mounted, beside the node's log, from where it is brought to the node's host.
fn copied(here: &str, path: &str, folder: &Path, number: usize) -> Result<std::path::PathBuf, String> {
    let from = Path::new(here).join(path);
    if !from.is_file() {
        return Err(format!("{} is no file: folders are part of an image, or volumes", from.display()));
    }
    let files = folder.join("files");
    let to = files.join(number.to_string());
    let done = fs::create_dir_all(&files).and_then(|()| fs::copy(&from, &to));
    done.map(|_| to).map_err(|e| format!("can't copy {}: {e}", from.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(file: &str, asks: &[&str]) -> Result<Layout, Problem> {
        let asks = Value::Words(asks.iter().map(|name| (*name).into()).collect());
        Layout::of(&Opts::with(COMPOSED, &[("file", Value::Text(file.into())), ("asks", asks)]))
    }

    #[test]
    fn services_are_nodes_and_those_that_are_asked_come_first() {
        let file = "services:
  lb-1: {image: lb}
  a: {image: kv, expose: [80]}
  lb-2: {image: lb}
  b: {image: kv, deploy: {replicas: 2}, ports: ['1:80']}";
        let of = |layout: &Layout| -> Vec<(String, String)> {
            let names = layout.groups.iter().flat_map(Group::names).enumerate();
            names.map(|(node, name)| (name.into(), layout.service(node).name.clone())).collect()
        };
        let pairs = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            pairs.iter().map(|(node, service)| (node.to_string(), service.to_string())).collect()
        };
        let both = layout(file, &["a", "b"]).unwrap();
        assert_eq!(of(&both), pairs(&[("n1", "a"), ("n2", "b"), ("n3", "b"), ("lb1", "lb-1"), ("lb2", "lb-2")]));
        assert_eq!(both.options.maybe_integer("port"), Some(80));
        let published = layout(file, &[]).unwrap();
        assert_eq!(of(&published)[..3], pairs(&[("n1", "b"), ("n2", "b"), ("lb1", "lb-1")]));
        assert_eq!(of(&published)[4], ("servicea1".into(), "a".into()));
        let problem = layout(file, &["c"]).map(drop).unwrap_err();
        assert_eq!((&*problem.options[0], problem.suggestion.unwrap().contains("lb-1, a")), ("asks.0", true));
        assert!(layout("services: {a: {image: x}}", &[]).is_err());
    }
}
