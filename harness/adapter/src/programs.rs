//! Targets whose nodes are programs that know nothing of Duress.
//!
//! Each node has an *attendant*: a process of this same program on the same host, which sees whether the
//! node is ready and what it is, and speaks for it over the control channel, in JSON. Client hosts are
//! those of [`duress_runtime::client_host`], with somebody else to ask the target.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_core::history::{Fact, Host, NodeReport};
use duress_core::plugin::Opts;
use serde::{Deserialize, Serialize};

/// The hosts of a run.
#[derive(Clone, Copy, Debug)]
pub struct Hosts<'a> {
    /// Every node with its address.
    pub nodes: &'a [(Host, Ipv4Addr)],
    /// The addresses of the client hosts.
    pub clients: &'a [Ipv4Addr],
}

/// Where a node is to run.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    /// Itself and the others.
    pub hosts: Hosts<'a>,
    /// Which of them it is.
    pub node: usize,
    /// Where it keeps its data: on a disk that faults may hit. The directory above is the harness's, and
    /// has the node's `log`.
    pub data: &'a Path,
}

/// What a node's host has to be made from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// The node.
    pub node: Host,
    /// The image. Options for its container may follow a `#`, as in `redis:7#memory=1048576&cpus=0.5`.
    pub image: String,
    /// If it is to be built first: the arguments that an engine's `build` takes for that, beside its name.
    pub build: Vec<String>,
    /// Further names by which other nodes find it.
    pub names: Vec<String>,
}

/// How to start a node, and who attends to it.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    /// What to execute.
    pub program: PathBuf,
    /// The arguments after the program's name.
    pub args: Vec<OsString>,
    /// Added to the environment.
    pub env: Vec<(OsString, OsString)>,
    /// Where it runs.
    pub working_dir: PathBuf,
    /// What its attendant needs to know.
    pub attendant: serde_json::Value,
    /// The signal by which it is asked to end.
    pub stop: i32,
    /// How long it may take until it has.
    pub stops_within: Duration,
    /// If it is not a program but what its host's image runs: what [`AsPrograms::contained`] needs to know.
    pub contained: Option<serde_json::Value>,
}

/// What an attendant says of its node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Said {
    /// It is ready.
    Ready,
    /// What it is.
    Report(NodeReport),
    /// Something else of it.
    Fact(Fact),
    /// So many messages it has sent to others in this life.
    Sent(u64),
}

/// What an attendant reports about the commands around its node. Sent on the same channel as [`Said`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Notice {
    /// A setup command has started, and is retried for this long.
    SetupStarted(Duration),
    /// A setup command never succeeded, for this reason.
    SetupFailed(String),
    /// A poll found the role unchanged. Carries the number of such polls since the node started.
    RoleConfirmed(u64),
    /// A sidecar has exited.
    SidecarExited {
        /// The sidecar's name in the scenario.
        name: String,
        /// Its exit status as a shell reports it.
        status: i32,
    },
}

/// A target whose nodes are programs.
pub trait AsPrograms: Send + Sync {
    /// How to start a node with these options; what the program needs beside its data is made.
    ///
    /// # Errors
    /// If that can't be made, in words.
    fn node(&self, options: &Opts, place: &Place<'_>) -> Result<Program, String>;

    /// The images that nodes can't do without, for each of them; none if their hosts can be any.
    ///
    /// # Errors
    /// If the options don't say, in words.
    fn images(&self, _options: &Opts) -> Result<Vec<Image>, String> {
        Ok(Vec::new())
    }

    /// Becomes what the image of this host runs; `image` says how it is started, if this host has one. Returns only if
    /// that can't be done.
    fn contained(&self, _config: serde_json::Value, _image: Option<String>) -> String {
        "these nodes are in no images".into()
    }

    /// The configuration of client hosts that run `workload`. `hosts` has the nodes of all groups, and clients send
    /// their operations to the first `serving` of them. The default passes those nodes to [`AsPrograms::clients`].
    ///
    /// # Errors
    /// If the options do not describe a valid client.
    fn workload_clients(
        &self,
        options: &Opts,
        hosts: &Hosts<'_>,
        serving: usize,
        _workload: &str,
    ) -> Result<serde_json::Value, String> {
        self.clients(options, &Hosts { nodes: &hosts.nodes[..serving], clients: hosts.clients })
    }

    /// What client hosts need to know of these nodes.
    ///
    /// # Errors
    /// If it can't be written, in words.
    fn clients(&self, options: &Opts, hosts: &Hosts<'_>) -> Result<serde_json::Value, String>;

    /// Whether the client is tested with a write, a read and compare-and-sets before a register workload.
    fn tests_client(&self, _options: &Opts) -> bool {
        false
    }

    /// Whether a node may end by itself.
    fn may_end(&self, options: &Opts) -> bool;

    /// Called when a node's process has exited on its own, with status 0 if `success`. Returning true starts the node
    /// again at once and records no failure. `data` is [`Place::data`]; `starting` is true until the workload begins.
    fn restarts(&self, _options: &Opts, _node: usize, _data: &Path, _success: bool, _starting: bool) -> bool {
        false
    }

    /// Warnings about the configuration, one line each, to print before a run.
    fn warnings(&self, _options: &Opts) -> Vec<String> {
        Vec::new()
    }

    /// Attends to a node until the control channel ends. Blocks.
    ///
    /// # Errors
    /// If that can't be done, in words.
    fn attend(&self, config: serde_json::Value, control: UnixStream) -> Result<(), String>;

    /// Runs the clients of a client host until the control channel ends. Blocks.
    ///
    /// # Errors
    /// If that can't be done, in words.
    fn run_clients(&self, config: serde_json::Value, control: UnixStream) -> Result<(), String>;
}
