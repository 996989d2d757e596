//! Translates the options of Maelstrom's `test` command to a scenario for the `maelstrom` target.

use std::fmt::Display;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use duress_checker_api::isolation::{Level, Levels};
use duress_fault::{Grudge, Kind, On};
use duress_health::maelstrom::has_final_reads;
use duress_scenario::Options;
use serde_json::json;

use crate::{Failure, files};

/// The shapes of Jepsen's partition nemesis. All of them separate nodes, and none affects clients or services.
const GRUDGES: [Grudge; 4] = [Grudge::IsolateOne, Grudge::Halves, Grudge::MajorityMinority, Grudge::MajoritiesRing];

/// The options of a test. Latencies are in milliseconds, and all other times in seconds.
pub struct TestOptions {
    pub workload: String,
    pub bin: String,
    pub args: Vec<String>,
    pub node_count: Option<u16>,
    pub nodes: Vec<String>,
    pub node: Vec<String>,
    pub nodes_file: Option<PathBuf>,
    pub time_limit: f64,
    pub rate: f64,
    pub concurrency: String,
    pub latency: f64,
    pub latency_dist: String,
    pub nemesis: Vec<String>,
    pub nemesis_interval: f64,
    pub topology: Option<String>,
    pub consistency_models: Vec<String>,
    pub availability: Option<f64>,
    pub key_count: Option<u64>,
    pub max_txn_length: Option<u64>,
    pub max_writes_per_key: Option<u64>,
    pub log_net_send: bool,
    pub log_net_recv: bool,
    pub final_wait: Option<f64>,
}

/// Returns the equivalent scenario, and a note on each option that Maelstrom accepts but that has no effect.
pub fn translate(args: &TestOptions) -> Result<(Options, Vec<String>), Failure> {
    let mut translation = Translation { args, set: Vec::new(), notes: Vec::new() };
    let nodes = translation.nodes()?;
    let faults = translation.faults(nodes)?;
    translation.target(&faults)?;
    let workload = translation.workload()?;
    let Translation { set, notes, .. } = translation;
    let clients = match args.concurrency.strip_suffix('n') {
        Some(each) => each.parse::<usize>().map(|each| each.saturating_mul(nodes)),
        None => args.concurrency.parse(),
    };
    let clients = clients.map_err(|_| {
        Failure::Usage(format!("--concurrency {}: expected a number, or one per node such as 4n", args.concurrency))
    })?;
    let options = Options {
        target: Some("maelstrom".into()),
        workload: Some(workload.into()),
        faults: faults.is_empty().then(|| "none".into()),
        duration: Some(format!("{}s", args.time_limit)),
        nodes: Some(nodes.to_string()),
        concurrency: Some(clients.to_string()),
        rate: (args.rate > 0.0).then(|| args.rate.to_string()),
        set,
        ..Options::default()
    };
    Ok((options, notes))
}

struct Translation<'a> {
    args: &'a TestOptions,
    /// `--set` assignments.
    set: Vec<String>,
    notes: Vec<String>,
}

impl Translation<'_> {
    fn set(&mut self, key: &str, value: impl Display) {
        self.set.push(format!("{key}={value}"));
    }

    /// Adds a note for each of the `flags` that was given.
    fn no_effect(&mut self, flags: &[(&str, bool)], reason: &str) {
        let given = flags.iter().filter(|(_, given)| *given);
        self.notes.extend(given.map(|(flag, _)| format!("{flag} has no effect {reason}")));
    }

    /// Sets the node ids, and returns the number of nodes.
    fn nodes(&mut self) -> Result<usize, Failure> {
        let TestOptions { node_count, nodes, node, nodes_file, .. } = self.args;
        if let Some(count) = node_count {
            let flags =
                [("--nodes", !nodes.is_empty()), ("--node", !node.is_empty()), ("--nodes-file", nodes_file.is_some())];
            self.no_effect(&flags, "because --node-count overrides it");
            return Ok(usize::from(*count));
        }
        let mut names: Vec<String> = Vec::new();
        if let Some(file) = nodes_file {
            let refuse = |problem| Failure::Usage(format!("--nodes-file {}: {problem}", file.display()));
            let text = String::from_utf8(files::read(file)?).map_err(|_| refuse("the file is not UTF-8 text"))?;
            let lines = text.split(['\n', '\r']).map(str::trim);
            names.extend(lines.filter(|line| !line.is_empty()).map(String::from));
            if names.is_empty() {
                return Err(refuse("the file lists no nodes"));
            }
        }
        names.extend(nodes.iter().chain(node).map(|name| name.trim().to_owned()));
        if names.is_empty() {
            names.extend((1..=5).map(|number| format!("n{number}")));
        }
        self.set("target.names", json!(names));
        Ok(names.len())
    }

    /// Plans the faults, and returns their kinds.
    fn faults(&mut self, nodes: usize) -> Result<Vec<Kind>, Failure> {
        let mut kinds = Vec::new();
        for name in self.args.nemesis.iter().map(|name| name.trim()) {
            let unknown = || Failure::Usage(format!("--nemesis: unknown fault {name:?}; see `duress list faults`"));
            match Kind::named(name).ok_or_else(unknown)? {
                Kind::Partition if nodes == 1 => self.no_effect(&[("--nemesis partition", true)], "on a single node"),
                kind if !kinds.contains(&kind) => kinds.push(kind),
                _ => {}
            }
        }
        if kinds.is_empty() {
            return Ok(kinds);
        }
        // Jepsen alternates between starting and stopping a fault, so one cycle takes two intervals. A whole number of
        // cycles fills the run.
        let cycles = (self.args.time_limit / (2.0 * self.args.nemesis_interval)).round().max(kinds.len() as f64);
        let cycle_ms = (self.args.time_limit * 1e3 / cycles) as u64;
        let names = kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(", ");
        let mut plan = format!("kinds: [{names}], interval: {cycle_ms}ms, duration: {}ms", cycle_ms / 2);
        if nodes > 1 && kinds.iter().any(|kind| kind.on() == On::Links) {
            let possible = GRUDGES.iter().filter(|grudge| grudge.min_nodes() <= nodes);
            plan += &format!(", grudges: [{}]", possible.map(Grudge::name).collect::<Vec<_>>().join(", "));
        }
        self.set("faults", format!("{{{plan}}}"));
        Ok(kinds)
    }

    fn target(&mut self, faults: &[Kind]) -> Result<(), Failure> {
        let args = self.args;
        let workload = args.workload.as_str();
        self.set("target.command", json!(command(&args.bin, &args.args)?));
        self.set("target.serves", workload);
        self.set("target.strict", true);
        let timeout_ms = if workload == "lin-kv" { (10.0 * args.latency).max(1e3) } else { 5e3 };
        self.set("target.timeout", format!("{timeout_ms}ms"));
        // Duress also reads back lin-kv and transactions, which need time to recover only after faults.
        let recovers = has_final_reads(workload) || !(faults.is_empty() || matches!(workload, "echo" | "unique-ids"));
        let default_wait = if recovers && args.rate > 0.0 { 10.0 } else { 0.0 };
        self.set("target.settle", format!("{}s", args.final_wait.unwrap_or(default_wait)));
        if args.latency > 0.0 {
            self.set("target.latency", format!("{}ms", args.latency));
            self.set("target.latency_dist", &args.latency_dist);
        }
        // Maelstrom's echo checker rejects every request that is not echoed. Only other faults excuse that.
        let must_echo = workload == "echo" && faults.iter().all(|kind| *kind == Kind::Partition);
        if let Some(fraction) = if must_echo { Some(1.0) } else { args.availability } {
            self.set("target.availability", fraction);
        }
        let overridden = must_echo && args.availability.is_some_and(|fraction| fraction < 1.0);
        self.no_effect(&[("--availability", overridden)], "because echo requires every request to succeed");
        for (key, given) in [("target.log_send", args.log_net_send), ("target.log_recv", args.log_net_recv)] {
            if given {
                self.set(key, true);
            }
        }
        Ok(())
    }

    /// Sets the workload's options, and returns its name in Duress.
    fn workload(&mut self) -> Result<&'static str, Failure> {
        let args = self.args;
        let name = if args.rate > 0.0 { args.workload.as_str() } else { "idle" };
        let levels = isolation_levels(&args.consistency_models)?;
        let transactions = name.starts_with("txn-");
        let keyed = matches!(name, "kafka" | "lin-kv");
        let unused = [
            ("--topology", args.topology.is_some() && args.workload != "broadcast"),
            ("--consistency-models", !levels.is_empty() && !transactions),
            ("--max-txn-length", args.max_txn_length.is_some() && !transactions),
            ("--key-count", args.key_count.is_some() && !transactions && !keyed),
            ("--max-writes-per-key", args.max_writes_per_key.is_some() && !transactions && !keyed),
        ];
        self.no_effect(&unused, &format!("on the {name} workload"));
        if let Some(topology) = args.topology.as_deref().filter(|_| args.workload == "broadcast") {
            self.set("target.topology", if topology == "tree" { "tree2" } else { topology });
        }
        self.set("limits.min_ok", u8::from(name != "idle"));
        if let Some(count) = args.key_count.filter(|_| keyed) {
            self.set("workload.keys", count);
        }
        let writes_per_key = args.max_writes_per_key.unwrap_or(16);
        if transactions {
            self.transactions(&levels, writes_per_key);
        }
        Ok(match name {
            "echo" => "echo",
            "unique-ids" => "unique-ids",
            "broadcast" | "g-set" => "broadcast",
            "pn-counter" => "pn-counter",
            "g-counter" => {
                self.set("workload.negative", false);
                "pn-counter"
            }
            "kafka" => {
                self.set("workload.writes_per_key", writes_per_key);
                // Jepsen assigns in one operation of 64, and accepts a log that drops messages once they were polled.
                self.set("workload.reassign", 100.0 / 64.0);
                self.set("workload.retain", false);
                "kafka"
            }
            "lin-kv" => {
                if let Some(max_writes) = args.max_writes_per_key {
                    self.set("workload.ops_per_key", max_writes);
                }
                "register"
            }
            "txn-list-append" => "list-append",
            "txn-rw-register" => "rw-register",
            _ => "idle",
        })
    }

    fn transactions(&mut self, levels: &[Level], writes_per_key: u64) {
        let keys = self.args.key_count.unwrap_or(10);
        let steps = self.args.max_txn_length.unwrap_or(4);
        // A transaction stays within one group of at most 64 keys.
        let groups = keys.div_ceil(64);
        self.set("workload.keys", groups);
        self.set("workload.registers", keys / groups);
        self.set("workload.steps", steps);
        self.set("workload.writes_per_key", writes_per_key);
        // A transaction has (1 + steps) / 4 writes on average. Replace a group when its keys are about full.
        let per_group = (keys / groups * 4).saturating_mul(writes_per_key) / steps.saturating_add(1);
        self.set("workload.ops_per_key", per_group.clamp(1, 100_000));
        if let Some((first, others)) = levels.split_first() {
            self.set("workload.isolation", first);
            self.set("workload.also_check", json!(others.iter().map(|level| level.name()).collect::<Vec<_>>()));
        }
    }
}

/// The given levels, without those that another of them implies.
fn isolation_levels(names: &[String]) -> Result<Vec<Level>, Failure> {
    let mut levels = Levels::default();
    for name in names {
        let level = Level::named(name).ok_or_else(|| {
            let known = Level::ALL.map(Level::name).join(", ");
            Failure::Usage(format!("--consistency-models: unsupported model {name:?}; choose from {known}"))
        })?;
        levels = levels.union(Levels::single(level));
    }
    Ok(levels.strongest())
}

/// The node's command line. Nodes run in their own directories, so relative paths become absolute.
fn command(bin: &str, args: &[String]) -> Result<Vec<String>, Failure> {
    let absolute = |path: &str| {
        let absolute = std::path::absolute(path).ok().and_then(|path| path.into_os_string().into_string().ok());
        absolute.ok_or_else(|| Failure::Usage(format!("{path}: the absolute path is not valid UTF-8")))
    };
    let is_executable =
        |path: &Path| path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0);
    let on_path = || which::which_global(bin).is_ok();
    let (program, is_interpreter) = match Path::new(bin) {
        file if is_executable(file) => (absolute(bin)?, false),
        file if file.is_file() => {
            return Err(Failure::Usage(format!("--bin {bin}: the file is not executable (chmod +x)")));
        }
        _ if !bin.contains('/') && on_path() => (bin.to_owned(), true),
        _ => return Err(Failure::Usage(format!("--bin {bin}: no such file or command"))),
    };
    let argument = |(at, arg): (usize, &String)| {
        // A bare word may equal the name of a file by chance, unless it is an interpreter's script.
        let is_script = is_interpreter && at == 0 && Path::new(arg).is_file();
        if is_script || (arg.contains(['/', '.']) && Path::new(arg).exists()) { absolute(arg) } else { Ok(arg.clone()) }
    };
    std::iter::once(Ok(program)).chain(args.iter().enumerate().map(argument)).collect()
}
