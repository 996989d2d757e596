//! The proof that a server's data persists: every durable directory is followed to its innermost mount.

use std::path::{Path, PathBuf};

use super::Server;
use crate::Guarantee::{Availability, Durability};
use crate::Impact::{Risk, Violates};
use crate::accounting::{Part, is_accounted};
use crate::input::files::{Backing, Mount, Sharing};
use crate::input::process::Platform;
use crate::source::{normalize, quote};
use crate::{Analysis, Product, mongodb, mysql};

/// The name in findings about storage.
const SETTING: &str = "volumeMounts";

impl Server<'_> {
    /// The directories that recovery reads. A path is relative if the input does not determine it.
    fn durable_directories(&self, analysis: &mut Analysis) -> Vec<PathBuf> {
        // Each `dir` of Redis is relative to the previous one.
        let redis: PathBuf =
            analysis.server_directives.iter().filter(|one| one.name == "dir").flat_map(|one| &one.arguments).collect();
        let mut get = |key| analysis.get(key).filter(|path| !path.is_empty());
        let under = |directory: Option<String>, name: &str| {
            directory.map(|one| self.process.resolve(Path::new(&one).join(name)))
        };
        let (main, other) = match self.excerpt.product {
            Product::Sentinel => return Vec::new(),
            Product::Redis => {
                let is_old = self.excerpt.launch.release.is_some_and(|release| release.major() < 7);
                let name = if is_old {
                    get("appendfilename").unwrap_or("appendonly.aof".into())
                } else {
                    get("appenddirname").unwrap_or("appendonlydir".into())
                };
                (Some(self.process.resolve(redis.join(name))), None)
            }
            Product::PostgreSql => {
                (under(get("data_directory"), "").or(self.data_directory.clone()), self.log_directory.clone())
            }
            Product::Patroni => (under(get("postgresql.data_dir"), ""), None),
            Product::Etcd => {
                let default = format!("{}.etcd", get("name").unwrap_or("default".into()));
                (under(get("data-dir").or(Some(default)), "member"), under(get("wal-dir"), ""))
            }
            Product::MySql | Product::MariaDb => {
                // The other paths are relative to the data directory.
                let data = self.process.resolve(get("datadir").unwrap_or("/var/lib/mysql".into()));
                let log = get("log_bin").and_then(|name| Some(Path::new(&name).parent()?.to_owned()));
                let others = mysql::rules::DIRECTORIES.into_iter().filter_map(get).map(PathBuf::from).chain(log);
                let others = others.map(|other| normalize(&data.join(other))).filter(|other| *other != data);
                return [data.clone()].into_iter().chain(others).collect();
            }
            Product::MongoDb => {
                let is_config =
                    get("--configsvr").is_some() || get("sharding.clusterRole").is_some_and(|role| role == "configsvr");
                let default = if is_config { "/data/configdb" } else { "/data/db" };
                (under(get(mongodb::rules::DIRECTORY).or(Some(default.into())), ""), None)
            }
            Product::ZooKeeper => (under(get("dataDir"), "version-2"), under(get("dataLogDir"), "version-2")),
        };
        [main.unwrap_or_default()].into_iter().chain(other).collect()
    }

    /// Reports a mount on which two servers can use the data in `directory`.
    fn check_writers(&self, analysis: &mut Analysis, mount: &Mount, directory: &str) {
        // The first pod of a StatefulSet stands for all, so its name in a path is another one for each.
        let is_own = directory.contains(&format!("{}-0", self.process.workload.name));
        let Some(sharing) = mount.sharing.filter(|_| !is_own) else { return };
        let (cause, advice) = match (sharing, self.process.platform) {
            (Sharing::Replicas, _) => ("All replicas share one data directory", "Give each replica its own volume"),
            (Sharing::Update, Platform::Kubernetes) => (
                "A rolling update starts a second server on the same data directory",
                "Use a StatefulSet, or set `strategy: {type: Recreate}`",
            ),
            (Sharing::Update, _) => {
                ("An update starts a second server on the same data directory", "Set `order: stop-first`")
            }
        };
        // The lock file of PostgreSQL holds a process ID, which says nothing about another container.
        let has_lock =
            matches!(self.excerpt.product, Product::Etcd | Product::MySql | Product::MariaDb | Product::MongoDb);
        let (impact, effect) = match (has_lock, sharing) {
            (false, _) => (Violates(Durability), "they overwrite each other's writes"),
            (true, Sharing::Replicas) => (Violates(Availability), "only one of them gets its lock"),
            (true, Sharing::Update) => (Risk, "the new one cannot start while the old one has the lock"),
        };
        analysis.report_at(impact, SETTING, &mount.at, format!("{cause}: {effect}"), advice);
    }

    /// Returns the mounts that hold durable data.
    pub(super) fn check_storage(&self, analysis: &mut Analysis) -> Vec<&Mount> {
        let process = &self.process;
        let mut used = Vec::new();
        let is_complete = self.excerpt.gaps.is_empty();
        let has_disk = process.files.mounts.iter().any(|mount| !matches!(mount.backing, Backing::Temporary(_)));
        let advice = match process.platform {
            Platform::Kubernetes => "Copy the data to a PersistentVolumeClaim, and mount that at the data directory",
            Platform::Compose => "Copy the data to a named volume, and mount that at the data directory",
            Platform::Systemd => "Copy the data to a persistent disk, and use that directory",
        };
        let is_host = process.platform == Platform::Systemd;
        // The rules have checked the paths that a host's settings spell out.
        let is_reported = is_host && analysis.has_volatile_directory;
        let is_open = |path: &PathBuf| {
            !is_reported || matches!(Backing::of_host_path(&path.to_string_lossy()), Backing::Persistent)
        };
        for path in self.durable_directories(analysis).into_iter().filter(is_open) {
            let text = path.to_string_lossy();
            let is_known = path.is_absolute() && !text.contains('$');
            let holder = process.files.mount_of(&path).filter(|_| is_known);
            let is_needed = |mount: &&Mount| {
                let first = mount.path.strip_prefix(&path).ok().and_then(|rest| rest.iter().next());
                is_known && first.is_some_and(|name| !is_accounted("disposable", &name.to_string_lossy(), ""))
            };
            let mut found = Vec::new();
            for mount in holder.into_iter().chain(process.files.mounts.iter().filter(is_needed)) {
                let rest = path.strip_prefix(&mount.path).unwrap_or(Path::new(""));
                let on_host = mount.host_path.as_ref().filter(|_| matches!(mount.backing, Backing::Persistent));
                let backing = on_host.map_or(mount.backing.clone(), |root| {
                    Backing::of_host_path(&Path::new(root).join(rest).to_string_lossy())
                });
                if matches!(backing, Backing::Persistent) {
                    self.check_writers(analysis, mount, &text);
                }
                found.push((
                    mount.name.as_str(),
                    &mount.at,
                    quote(mount.path.join(rest).to_string_lossy().trim_end_matches('/')),
                    backing,
                ));
                used.push(mount);
            }
            if holder.is_none() {
                let backing = match is_known {
                    true if is_host => Backing::of_host_path(&text),
                    _ if is_known || !(has_disk || is_host) => {
                        Backing::Temporary("no persistent volume, so a new container starts without the data".into())
                    }
                    _ => Backing::Unknown("storage that the input does not identify".into()),
                };
                found.push((
                    SETTING,
                    &process.at,
                    if is_known { quote(&text) } else { "The data directory".into() },
                    backing,
                ));
            }
            for (name, at, subject, backing) in found {
                match backing {
                    Backing::Persistent => {}
                    // Unread settings can move the data to another volume.
                    Backing::Temporary(place) if is_complete || !(has_disk || is_host) => {
                        analysis.report_at(
                            Violates(Durability),
                            SETTING,
                            at,
                            format!("{subject} is on {place}"),
                            advice,
                        );
                    }
                    Backing::Temporary(place) | Backing::Unknown(place) => {
                        analysis.report_part(&Part::new(name, at, format!("{subject} is on {place}")), &[Durability]);
                    }
                }
            }
        }
        used
    }
}
