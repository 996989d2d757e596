//! Finds the server that a process starts, and derives its settings from the process's files, flags and variables.

mod images;
mod initialization;
mod mongodb;
mod mysql;
mod postgresql;
mod probes;
mod settings;
mod storage;
mod surroundings;
mod zookeeper;

use std::path::{Path, PathBuf};

use self::images::{Image, Reference};
use super::excerpt::Excerpt;
use super::files::{Backing, Mount};
use super::process::{Platform, Process};
use super::shell::{Script, base_name, is_harmless};
use crate::Product::{self, Etcd, MariaDb, MongoDb, MySql, Patroni, PostgreSql, Redis, Sentinel, ZooKeeper};
use crate::accounting::{Part, is_accounted};
use crate::launch::{Additions, Size};
use crate::release::{Fork, Release};
use crate::source::{Line, quote};
use crate::{Analysis, Error, Finding, Guarantee, Status, compatibility};

/// The size of a container's `/dev/shm` in Docker and containerd.
const DEFAULT_SHARED_MEMORY: f64 = 64.0 * 1_048_576.0;

pub(super) struct Server<'a> {
    pub(super) process: Process<'a>,
    pub(super) excerpt: Excerpt,
    /// Whether the server may read a file that could not be traced to the input.
    pub(super) lacks_file: bool,
    /// The empty volumes that are gaps if an init container fills them.
    pub(super) open_mounts: Vec<Line>,
    image: Option<&'static Image>,
    /// The finding on an image that is not known, and the releases that settle it if they all accept the settings.
    image_doubt: Option<(Part, Option<Vec<Release>>)>,
    /// The data directory that applies unless a setting names one.
    data_directory: Option<PathBuf>,
    /// The directory of PostgreSQL's write-ahead log, if it is outside the data directory.
    log_directory: Option<PathBuf>,
}

pub(super) fn by_program(command: &[Line]) -> Option<Product> {
    let has = |is_wanted: fn(&str) -> bool| command.iter().any(|(_, word)| is_wanted(word));
    Some(match base_name(&command.first()?.1) {
        "redis-server" | "valkey-server" if !has(|word| word == "--sentinel") => Redis,
        "redis-server" | "valkey-server" | "redis-sentinel" | "valkey-sentinel" => Sentinel,
        "postgres" | "postmaster" | "pg_ctl" | "pg_ctlcluster" => PostgreSql,
        "patroni" | "patroni.py" => Patroni,
        "etcd" => Etcd,
        "mysqld" => MySql,
        "mariadbd" => MariaDb,
        "mongod" => MongoDb,
        "zkServer.sh" | "zookeeper-server-start.sh" | "zookeeper-server-start" => ZooKeeper,
        "java" if has(|word| word.starts_with("org.apache.zookeeper.server.")) => ZooKeeper,
        _ => return None,
    })
}

fn is_argument((_, word): &Line) -> bool {
    word.starts_with('-') || word.ends_with(".conf")
}

/// Whether the input's own command decides how a server starts, and no unknown entry point runs before it.
pub(super) fn has_own_start(process: &Process<'_>) -> bool {
    let is_known = process.image.as_ref().is_some_and(|(_, name)| Reference::parse(name).image().is_some());
    let is_direct = process.words.first().is_none_or(is_argument) || by_program(&process.words).is_some();
    !is_direct && (is_known || !process.has_entry_point)
}

/// The product, its command line, and whether the server gets exactly that.
fn start(process: &mut Process<'_>, reference: Option<&Reference>) -> Option<(Product, Vec<Line>, bool)> {
    let mut words = process.words.clone();
    let suggested = reference.and_then(Reference::product);
    if let Some(product) = suggested.filter(|_| process.has_entry_point && words.first().is_none_or(is_argument)) {
        let is_sentinel = words.iter().any(|(_, word)| word == "--sentinel");
        let is_exact = reference
            .and_then(Reference::image)
            .is_some_and(|image| words.is_empty() || (image.is_official && !matches!(product, Etcd | ZooKeeper)));
        words.insert(0, (process.at.clone(), String::new()));
        return Some((if is_sentinel { Sentinel } else { product }, words, is_exact));
    }
    let script = Script::run(process, &words);
    if let Some(index) = script.commands.iter().rposition(|command| by_program(command).is_some()) {
        let command = script.commands[index].clone();
        let has_unknown_entry_point = process.has_entry_point && reference.is_some_and(|one| one.image().is_none());
        // An entry point prepares nothing for a shell.
        process.has_entry_point = script.calls_entry_point || (process.has_entry_point && command == words);
        return Some((by_program(&command)?, command, !has_unknown_entry_point && script.is_exact(index)));
    }
    // An unknown wrapper, such as eatmydata or `docker run`.
    let wrapped = script.commands.iter().filter(|command| !is_harmless(command)).flat_map(|command| {
        let is_program = |at: &usize| {
            !command[at - 1].1.starts_with('-') && (suggested.is_some() || process.platform == Platform::Systemd)
        };
        (1..command.len().min(8)).filter(is_program).map(|at| &command[at..]).collect::<Vec<_>>()
    });
    if let Some((product, command)) = wrapped.filter_map(|command| Some((by_program(command)?, command))).next() {
        return Some((product, command.to_vec(), false));
    }
    // Sidecars and clients use the server's image too, but serve no port and keep no data.
    let has = |names: &[&str]| names.iter().any(|name| process.variables.contains_key(*name));
    let product = suggested
        .or(has(&["ETCD_DATA_DIR", "ETCD_UNSAFE_NO_FSYNC", "ETCD_INITIAL_CLUSTER", "ETCD_LISTEN_CLIENT_URLS"])
            .then_some(Etcd))
        .or(has(&["PATRONI_SCOPE", "PATRONI_NAME"]).then_some(Patroni))
        .or(has(&["PGDATA"]).then_some(PostgreSql))?;
    let is_client = |command: &Vec<Line>| is_harmless(command) || surroundings::is_client(product, &command[0].1);
    let may_serve = words.is_empty() || process.has_ports || !script.commands.iter().all(is_client);
    may_serve.then(|| (product, vec![(process.at.clone(), String::new())], false))
}

/// A process without a known server whose image is named like one.
pub(super) fn lookalike(process: &Process<'_>) -> Option<Part> {
    let (at, name) = process.image.as_ref().filter(|_| !process.is_task)?;
    let reference = Reference::parse(name);
    let message = format!("The image {} may run a server, which was not checked", quote(name));
    (reference.product().is_none() && !is_accounted("images", base_name(&reference.repository), ""))
        .then(|| Part::new(&process.name, at, message))
}

/// Gives a process the variables, volumes and working directory of its image.
fn apply_image(process: &mut Process<'_>, image: &Image, reference: &Reference) {
    let at = process.image.as_ref().map_or(&process.at, |(at, _)| at).clone();
    let directory = Some(image.working_directory.to_owned()).filter(|directory| !directory.is_empty());
    process.working_directory = process.working_directory.take().or(directory);
    // The data directory depends on the release.
    if image.product == PostgreSql && !reference.is_described_by(image) {
        return;
    }
    let major = reference.major.unwrap_or(*image.releases.end()).to_string();
    for (name, value) in image.variables.split(' ').filter_map(|pair| pair.split_once('=')) {
        process.variables.entry(name.into()).or_insert_with(|| (at.clone(), value.replace("MAJOR", &major)));
    }
    for path in image.volumes.split_whitespace() {
        let volume = format!("the image's anonymous volume at {path}");
        let backing = match process.files.mount_of(Path::new(path)).filter(|outer| outer.path != Path::new(path)) {
            Some(Mount { backing: Backing::Persistent, .. }) if process.platform == Platform::Kubernetes => {
                Backing::Unknown(format!("{volume}, unless the container runtime ignores such volumes"))
            }
            Some(_) => Backing::Temporary(format!("{volume}, which a new container does not get")),
            None => continue,
        };
        process.files.mounts.push(Mount::new(path, &at, backing));
    }
}

impl<'a> Server<'a> {
    /// The server that a process runs, if any.
    pub(super) fn of(process: &Process<'a>) -> Option<Server<'a>> {
        let mut process = Some(process).filter(|process| !process.is_task)?.clone();
        let reference = process.image.as_ref().map(|(_, name)| Reference::parse(name));
        let image = reference.as_ref().and_then(Reference::image);
        if let Some((image, reference)) = image.zip(reference.as_ref()) {
            apply_image(&mut process, image, reference);
        }
        let (product, mut command, is_exact) = start(&mut process, reference.as_ref())?;
        // MariaDB's server also has MySQL's name.
        let is_mariadb = product == MySql && reference.as_ref().and_then(Reference::product) == Some(MariaDb);
        let product = if is_mariadb { MariaDb } else { product };
        let image = image.filter(|image| image.product == product.family());
        // A vendor's entry point prepares nothing for another command.
        process.has_entry_point &= image.is_some_and(|image| image.is_official || process.words.is_empty());
        let mut excerpt = Excerpt::new(product);
        (excerpt.directory, excerpt.is_generated) = (process.resolve(""), process.was_run);
        excerpt.launch.is_container = process.platform != Platform::Systemd;
        excerpt.launch.release = match &reference {
            Some(reference) => reference.release().filter(|_| image.is_some()),
            None => Release::in_path(product, &command[0].1),
        };
        let is_known_release = excerpt.launch.release.is_some() || Fork::of(product).is_empty();
        excerpt.launch.additions = match (command.last().filter(|_| !process.words.is_empty()), image, &process.image) {
            (Some(last), ..) => Additions::Arguments(last.clone()),
            (_, Some(image), _) if !image.is_official => Additions::Variable(image.flags),
            (.., named) => Additions::NewArguments(named.as_ref().map_or(&process.at, |(at, _)| at).clone()),
        };
        let mut image_doubt = None;
        if !is_exact {
            let message = "A script or the image's entry point starts the server, and can change its settings";
            excerpt.gaps.push((process.at.clone(), message.into()));
        } else if let Some(((at, name), reference)) = process.image.as_ref().zip(reference) {
            let is_described = image.is_some_and(|image| image.is_complete && reference.is_described_by(image));
            let message = format!(
                "The image {} may have other defaults, variables or start-up steps than are known",
                quote(name)
            );
            let similar = reference.similar_releases().filter(|_| is_described);
            image_doubt = (!is_described || !is_known_release).then(|| (Part::new("image", at, message), similar));
        }
        let flags = image.filter(|_| process.has_entry_point).and_then(|image| process.substitute(image.flags));
        command.extend(flags.iter().flat_map(settings::split));
        let (data_directory, log_directory, open_mounts) = Default::default();
        let mut server = Server {
            process,
            excerpt,
            lacks_file: !is_exact,
            open_mounts,
            image,
            image_doubt,
            data_directory,
            log_directory,
        };
        let program = base_name(&command[0].1);
        let arguments = &command[1..];
        match product {
            Redis | Sentinel => server.read_redis(arguments),
            PostgreSql => server.read_postgresql(program, arguments),
            Etcd => server.read_etcd(arguments),
            ZooKeeper => server.read_zookeeper(&command),
            Patroni => server.read_patroni(arguments),
            MySql | MariaDb => server.read_mysql(arguments),
            MongoDb => server.read_mongodb(arguments),
        }
        server.account_process();
        server.describe_workload();
        Some(server)
    }

    /// Passes the process's limits and rollout on to the rules.
    fn describe_workload(&mut self) {
        let mut workload = self.process.workload.clone();
        let mut limits = self.process.limits.clone();
        if let Some((rollout, readiness)) = workload.rollout.as_mut().zip(self.readiness()) {
            rollout.readiness = readiness;
        }
        if self.excerpt.launch.is_container && self.process.files.mount_of(Path::new("/dev/shm")).is_none() {
            limits.shared_memory.get_or_insert(Size { bytes: DEFAULT_SHARED_MEMORY, at: self.process.at.clone() });
        }
        self.excerpt.launch.workload = Some(workload);
        self.excerpt.launch.process = Some(self.process.at.clone());
        self.excerpt.launch.limits = limits;
    }

    /// `others` are the input's other processes, each with whether it is a server.
    pub(super) fn analyze(&self, path: &Path, others: &[(&Process<'_>, bool)]) -> Result<Analysis, Error> {
        let mut analysis = self.excerpt.analyze(path)?;
        if let Some((part, similar)) = &self.image_doubt {
            let assignments = compatibility::assignments(&analysis);
            let accepts_all = |release: &Release| assignments.iter().all(|one| one.is_accepted_by(*release));
            if !similar.as_ref().is_some_and(|releases| releases.iter().all(accepts_all)) {
                analysis.report_part(part, &Guarantee::OF_DATA);
            }
        }
        let storage = self.check_storage(&mut analysis);
        self.check_neighbors(&mut analysis, &storage, others);
        self.check_probes(&mut analysis);
        self.process.risks.iter().for_each(|part| analysis.report_risky_part(part));
        match self.excerpt.product {
            PostgreSql if self.process.has_entry_point => self.check_first_start(&mut analysis),
            MySql | MariaDb if self.process.has_entry_point => self.check_mysql_entry_point(&mut analysis),
            MongoDb => self.check_arbiters(&mut analysis, others),
            _ => {}
        }
        self.check_other_starts(path, &mut analysis)?;
        let files = analysis.files.clone();
        Ok(analysis.finish(files))
    }

    /// Adds the findings on durability that only a later start or another replica has.
    fn check_other_starts(&self, path: &Path, analysis: &mut Analysis) -> Result<(), Error> {
        for (occasion, process) in &self.process.other_starts {
            let Some(server) = Server::of(process) else { continue };
            let other = server.analyze(path, &[])?;
            if other.default_guarantees.contains(&Guarantee::Failover) {
                analysis.mark_replicated();
            }
            for one in
                other.findings.into_iter().filter(|one| one.impact.status(Guarantee::Durability) != Status::Provided)
            {
                if !analysis.findings.iter().any(|own| (own.impact, &own.setting) == (one.impact, &one.setting)) {
                    analysis.push(Finding { message: format!("{occasion}: {}", one.message), ..one });
                }
            }
        }
        Ok(())
    }
}
