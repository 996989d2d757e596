//! Gives generated files, flags and variables to the analysis and, unchanged, to the real server. They must agree on
//! start-up and on the values, also after the patch and after its live steps.
//!
//! `DURESS_CONFIGS` sets the seeds, as in `0..2000`. An input with an unlisted difference is shrunk and printed.

mod inputs;
mod servers;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use duress_testkit::requires;

use self::inputs::Case;
pub(crate) use self::inputs::Random;
use self::servers::Subject;
use super::{Files, TIMEOUT, installed};
use crate::Guarantee::Durability;
use crate::patch::Patch;
use crate::patroni::INTEGER_KEYS;
use crate::sandbox::Programs;
use crate::startup::jail::{self, Outcome};
use crate::table::matches;
use crate::{Analysis, Input, InstalledServers, Product, Startup, Status};

/// A test ends after this many failures.
const MAX_FAILURES: usize = 8;

/// Runs the unit's command until `ready` succeeds, and then shows the values before and after the live steps.
const SCRIPT: &str = r#"
sed -n 's/^Environment=/export /p; s/^ExecStart=/exec /p' server.service >launch.sh
sh launch.sh >log 2>&1 &
until ready >/dev/null 2>&1; do kill -0 $! 2>/dev/null || { tail -n 5 log; exit; }; sleep 0.01; done
echo STARTED; show; echo STEPS; [ -z "$STEPS" ] || { eval "$STEPS" >/dev/null; sleep "$SETTLE"; show; }
"#;

type Values = BTreeMap<String, String>;

struct Oracle {
    subject: Subject,
    servers: InstalledServers,
    /// The server, whose directory comes first in `PATH`.
    program: PathBuf,
}

impl Oracle {
    /// The values before and after `steps`, or the end of the log of a server that refuses to start.
    fn start(&self, files: &Files, steps: &str) -> Result<[Values; 2], String> {
        // Servers rewrite their files.
        let copy = tempfile::tempdir().unwrap();
        for entry in files.path().read_dir().unwrap().map(Result::unwrap) {
            fs::copy(entry.path(), copy.path().join(entry.file_name())).unwrap();
        }
        let mut command = jail::command("sh", copy.path());
        match self.subject.product {
            Product::PostgreSql => self.servers.create_cluster(&self.program, copy.path()).unwrap(),
            Product::Patroni => drop(command.args(["-c", crate::startup::patroni::SCRIPT, "etcd", "sh"])),
            _ => {}
        }
        let directory = self.program.parent().unwrap().display();
        let script = format!("SETTLE=0 PATH={directory}:$PATH\n{}{SCRIPT}", self.subject.functions);
        command.args(["-c", &script]).env("STEPS", steps);
        let Ok(Outcome::Exited(output)) = jail::run(command, |_| false) else { return Err("the server hangs".into()) };
        let (before, after) =
            output.split_once("STARTED\n").and_then(|(_, rest)| rest.split_once("STEPS\n")).ok_or(&output)?;
        let pairs = |text: &str| {
            text.lines()
                .filter_map(|line| line.split_once('='))
                .map(|(key, value)| (key.into(), value.into()))
                .collect()
        };
        Ok([pairs(before), pairs(after)])
    }

    fn compare(&self, ours: &Analysis, real: &Values) -> Result<(), String> {
        let canonical = |text: &str| match text.to_lowercase().as_str() {
            "yes" | "true" => "on".into(),
            "no" | "false" => "off".into(),
            other => other.parse::<f64>().map_or(other.into(), |number| format!("{number:.3e}")),
        };
        let defaults = self.subject.defaults.split(',').filter_map(|pair| pair.split_once('='));
        let set = ours.settings.iter().map(|(key, setting)| (key.as_str(), setting.value.as_str()));
        let set = set.filter(|(key, _)| real.contains_key(*key) && (self.subject.is_compared)(key));
        let all = defaults.map(|(key, default)| (key, ours.value(key).unwrap_or(default))).chain(set);
        match all.into_iter().find(|(key, value)| real.get(*key).map(|real| canonical(real)) != Some(canonical(value)))
        {
            Some((key, value)) => Err(format!("{key} is {:?}, not {value:?}", real.get(key))),
            None => Ok(()),
        }
    }

    /// The kind of agreement, or the difference.
    fn check(&mut self, case: &Case) -> Result<&'static str, String> {
        let files = Files::new("server.conf", &case.text());
        let path = if case.needs_unit() { files.path().join("server.service") } else { files.main.clone() };
        let input = || Input {
            path: path.clone(),
            contents: fs::read(&path).unwrap(),
            product: Some(self.subject.product),
            runs_scripts: false,
        };
        let read = || crate::read(&path, &input().contents, input().product).map(|mut all| all.remove(0));
        let Ok(mut ours) = read() else {
            return self.start(&files, "").map_or(Ok("refused"), |_| Err("not read".into()));
        };
        ours.trust(&["bootstrap.initdb.no-sync".into()]);
        self.servers.deadline = Instant::now() + TIMEOUT;
        self.servers.ask_among(&mut ours, |program| program != self.subject.hidden);
        let patch = Patch::new(&ours, &[Durability]).filter(|patch| !patch.edits.is_empty());
        let steps = patch.iter().flat_map(|patch| &patch.live_steps).map(String::as_str).collect::<Vec<_>>().join("\n");
        let is_live = !steps.is_empty() && !steps.contains("# Restart") && !steps.contains("# Edit the file");
        let is_doubted = crate::unread(&ours).is_some() || ours.findings.iter().any(|one| one.can_be_trusted);
        let [before, after] = match (self.start(&files, if is_live { &steps } else { "" }), ours.startup.first()) {
            (Ok(_), _) if ours.rejected() => {
                return Err(format!("the server starts, but: {}", ours.findings[0].message));
            }
            (Ok(values), _) => values,
            (Err(_), _) if ours.rejected() => return Ok("refused"),
            (Err(_), _) if is_doubted => return Ok("refused, and undetermined"),
            (Err(_), Some(Startup::Checked { omitted, .. })) if !omitted.is_empty() => {
                return Ok("refused, for a setting of another release");
            }
            (Err(log), startup) => return Err(format!("the server refuses, but {startup:?}: {log}")),
        };
        if !matches!(ours.startup.first(), Some(Startup::Checked { omitted, .. }) if omitted.is_empty())
            && crate::unread(&ours).is_none()
        {
            return Err(format!(
                "the server starts, but {:?} {:?}",
                ours.startup,
                ours.findings.iter().find(|one| one.can_be_trusted)
            ));
        }
        // Releases of Patroni differ in whether they discard the dynamic settings after a malformed number.
        let is_number = |name: &str| {
            INTEGER_KEYS.split(' ').any(|key| matches(&format!("bootstrap.*.{key}"), &name.to_lowercase()))
        };
        if crate::unread(&ours).is_some()
            || ours.findings.iter().any(|one| one.can_be_trusted && is_number(&one.setting))
        {
            return Ok("started, and undetermined");
        }
        self.compare(&ours, &before)?;
        let Some(patch) = patch else { return Ok("started") };
        if is_live {
            self.compare(&patch.patched, &after).map_err(|problem| format!("after the live steps, {problem}"))?;
        }
        let diff = patch.diff(&[input()]).map_err(|error| error.to_string())?;
        fs::write(files.path().join("diff"), &diff).unwrap();
        let applied = Command::new("patch")
            .args(["--binary", "-p1", "-d/", "-i"])
            .arg(files.path().join("diff"))
            .output()
            .unwrap();
        assert!(applied.status.success(), "{applied:?}\n{diff}");
        assert_ne!(read().unwrap().status(Durability), Status::Violated, "{diff}");
        let patched = self.start(&files, "").and_then(|[values, _]| self.compare(&patch.patched, &values));
        patched
            .map(|()| if is_live { "patched, also live" } else { "patched" })
            .map_err(|problem| format!("{problem} after\n{diff}"))
    }
}

pub(crate) fn seeds(count: u64) -> std::ops::Range<u64> {
    let range = std::env::var("DURESS_CONFIGS").unwrap_or(format!("0..{count}"));
    let (first, end) = range.split_once("..").expect("DURESS_CONFIGS is a range such as 0..2000");
    first.parse().unwrap()..end.parse().unwrap()
}

/// The path of a program in the prefix that holds the current releases.
fn current(name: &str) -> PathBuf {
    Path::new(&std::env::var("CURRENT_SERVERS").unwrap()).join("bin").join(name)
}

fn run(subject: Subject, program: PathBuf, count: u64) {
    let mut programs = Programs::from_environment();
    programs.select(&program);
    let mut oracle = Oracle { subject, servers: InstalledServers::new(programs), program };
    let mut counts = BTreeMap::<_, u32>::new();
    let mut failures = 0;
    for seed in seeds(count) {
        let mut case = (oracle.subject.generate)(&mut Random::new(seed));
        match oracle.check(&case) {
            Ok(label) => *counts.entry(label).or_default() += 1,
            Err(mut problem) => {
                for index in (0..case.items.len()).rev() {
                    let item = case.items.remove(index);
                    oracle.check(&case).map_or_else(|smaller| problem = smaller, |_| case.items.insert(index, item));
                }
                println!("seed {seed}: {:?}\n  {problem}", case.items);
                failures += 1;
                assert!(failures < MAX_FAILURES, "too many inputs differ");
            }
        }
    }
    println!("{counts:?}");
    assert_eq!(failures, 0, "some inputs differ");
}

#[requires("userns", "patch", "redis-server")]
#[test]
fn redis() {
    run(servers::REDIS, installed("redis-server"), 60);
}

#[requires("userns", "patch", "redis-server", "valkey-server")]
#[test]
fn valkey() {
    run(servers::VALKEY, installed("valkey-server"), 60);
}

#[requires("userns", "redis-server")]
#[test]
fn sentinel() {
    run(servers::SENTINEL, installed("redis-server"), 60);
}

#[requires("userns", "patch", "/usr/lib/postgresql/*/bin/initdb")]
#[test]
fn postgresql() {
    run(servers::POSTGRESQL, installed("postgres"), 40);
}

#[requires("userns", "patch", "etcd")]
#[test]
fn etcd() {
    run(servers::ETCD, installed("etcd"), 40);
}

#[requires("userns", "patch", "java", "/usr/share/java/zookeeper.jar")]
#[test]
fn zookeeper() {
    run(servers::ZOOKEEPER, installed("java"), 12);
}

#[requires("userns", "patch", "patroni", "etcd", "/usr/lib/postgresql/*/bin/initdb")]
#[test]
fn patroni() {
    run(servers::PATRONI, installed("patroni"), 12);
}

#[requires("userns", "patch", "$CURRENT_SERVERS")]
#[test]
fn current_redis() {
    run(servers::REDIS, current("redis-server"), 60);
}

#[requires("userns", "patch", "$CURRENT_SERVERS")]
#[test]
fn current_postgresql() {
    run(servers::POSTGRESQL, current("postgres"), 20);
}

#[requires("userns", "patch", "mariadbd")]
#[test]
fn mariadb() {
    run(servers::MARIADB, installed("mariadbd"), 30);
}

#[requires("userns", "patch", "$MYSQLD", "mariadbd")]
#[test]
fn mysql() {
    run(servers::MYSQL, std::env::var("MYSQLD").unwrap().into(), 4);
}

#[requires("userns", "patch", "mongod", "python3")]
#[test]
fn mongodb() {
    run(servers::MONGODB, installed("mongod"), 16);
}
