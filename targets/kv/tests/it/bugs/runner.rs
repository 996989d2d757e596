//! Runs one seed, optionally with a planted bug: applies load and faults, heals the cluster, and checks safety and
//! recovery.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::api::{ClientId, LockName, Op, Reply, Token};
use duress_target_api::NodeId;
use duress_target_api::client::RetryPolicy;

use crate::cluster::{
    Call, Clock, Cluster, Kind, RandomFaults, Replies, Service, Settings, Violation, Workload, check_registers,
    mixed_workload, reading_workload, retrying_policy,
};

/// The lease that clients of the lock load ask for.
const LEASE: Duration = Duration::from_millis(150);
/// The time allowed after healing for the cluster to become available and stable.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(12);

pub(crate) fn millis(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// The client workload.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Load {
    /// Reads, writes and cas of a few registers.
    Registers,
    /// Contention for one lock. Some clients outlive their leases.
    Locks,
}

/// The parameters of a run.
pub(crate) struct BugScenario<M: Service> {
    pub(crate) config: M::Config,
    pub(crate) settings: Settings,
    pub(crate) storm: RandomFaults,
    pub(crate) load: Load,
    /// The clients' retry policy.
    pub(crate) policy: RetryPolicy,
    /// The retry policy of read-only clients.
    pub(crate) readers: RetryPolicy,
    /// Clock rates are drawn from `1 - drift` to `1 + drift`.
    pub(crate) drift: f64,
}

impl<M: Service> BugScenario<M> {
    /// A register workload with accurate clocks.
    pub(crate) fn new(config: M::Config, settings: Settings, storm: RandomFaults) -> Self {
        BugScenario {
            config,
            settings,
            storm,
            load: Load::Registers,
            policy: retrying_policy(),
            readers: retrying_policy(),
            drift: 0.0,
        }
    }

    /// Starts the cluster and its clients.
    pub(crate) fn started(self) -> Cluster<M> {
        let BugScenario { config, settings, load, policy, readers, drift, .. } = self;
        let seed = settings.seed;
        let nodes = settings.nodes;
        let mut cluster = Cluster::<M>::new(config, settings);
        for node in cluster.node_ids() {
            let rate = 1.0 - drift + 2.0 * drift * Seed(seed).decide(&[u64::from(node.0), 1]).unit();
            cluster.set_clock(node, Clock { rate, ..Clock::default() });
            cluster.start(node);
        }
        for client in 0..6 {
            let node = NodeId(client as u16 % nodes);
            let (think, workload) = match load {
                Load::Registers if client < 4 => (millis(10), mixed_workload(seed, client, 3, u64::MAX)),
                Load::Registers => (millis(5), reading_workload(seed, client, 3, u64::MAX)),
                Load::Locks => (millis(5 + 60 * (client % 4)), lock_workload(seed, client, cluster.replies.clone())),
            };
            let reads_only = matches!(load, Load::Registers) && client >= 4;
            cluster.add_client(node, if reads_only { readers } else { policy }, think, workload);
        }
        cluster
    }

    /// Runs the scenario and returns the violation, if any.
    pub(crate) fn run(self) -> Option<Violation> {
        let BugScenario { storm, load, policy, .. } = self;
        let mut cluster = self.started();
        cluster.storm(storm);
        cluster.run_until(storm.until);
        cluster.stop_clients();
        let recovered = recover(&mut cluster, policy);
        find_violation(&cluster, load).or(recovered.err())
    }
}

/// Returns the cluster's first safety violation, if any.
pub(crate) fn find_violation<M: Service>(cluster: &Cluster<M>, load: Load) -> Option<Violation> {
    if let Some(first) = cluster.violations.first() {
        return Some(first.clone());
    }
    match load {
        Load::Registers => {
            check_registers(&cluster.history).map_err(|text| Violation::new(Kind::NotLinearizable, text))
        }
        Load::Locks => check_locks(&cluster.history),
    }
    .err()
}

/// Heals repeatedly until every node accepts a write and the cluster is stable.
fn recover<M: Service>(cluster: &mut Cluster<M>, policy: RetryPolicy) -> Result<(), Violation> {
    cluster.settings = Settings::reliable(cluster.settings.seed, cluster.settings.nodes);
    let limit = cluster.now + RECOVERY_TIMEOUT;
    let terms = |cluster: &Cluster<M>| -> Vec<Option<u64>> {
        cluster.node_ids().into_iter().map(|node| Some(cluster.status(node)?.term)).collect()
    };
    while cluster.now < limit {
        cluster.heal();
        cluster.run_for(millis(600));
        let before = terms(cluster);
        let all = cluster.node_ids().into_iter().all(|node| {
            let op = Op::Write { key: "after".into(), value: format!("{node} at {:?}", cluster.now).into() };
            cluster.call_and_wait(node, policy, op).ok().is_some()
        });
        cluster.run_for(millis(400));
        if all && terms(cluster) == before && same_state(cluster) {
            return Ok(());
        }
    }
    let states: Vec<_> = cluster.node_ids().into_iter().map(|node| cluster.status(node)).collect();
    let description = format!("not available and idle {RECOVERY_TIMEOUT:?} after the heal: {states:?}");
    Err(Violation::new(Kind::NoRecovery, description))
}

/// Whether all nodes have the same applied state. Always true in a leaderless system.
fn same_state<M: Service>(cluster: &Cluster<M>) -> bool {
    let states: Vec<_> = cluster.node_ids().into_iter().filter_map(|node| cluster.status(node)).collect();
    states.iter().all(|state| (state.commit_index, state.digest) == (states[0].commit_index, states[0].digest))
        || states.iter().all(|state| state.commit_index == 0)
}

/// Repeatedly acquires the lock, randomly renews it, and releases it. The client's think time determines whether the
/// lease expires first.
fn lock_workload(seed: u64, client: u64, replies: Replies) -> Workload {
    let lock = || LockName::from("l");
    let mut held: Option<Token> = None;
    let mut acquiring = false;
    Box::new(move |n| {
        if acquiring {
            held = match replies.borrow().get(&ClientId(client)) {
                Some(Some(Reply::Granted(token))) => Some(*token),
                _ => None,
            };
        }
        acquiring = held.is_none();
        let Some(token) = held else { return Some(Op::Acquire { lock: lock(), lease: LEASE }) };
        if Seed(seed).derive("locks").decide(&[client, n]).chance(0.5) {
            return Some(Op::Renew { lock: lock(), token, lease: LEASE });
        }
        held = None;
        acquiring = false;
        Some(Op::Release { lock: lock(), token })
    })
}

/// Checks that tokens increase and that no two clients' leases overlap, measuring each lease from its request.
fn check_locks(history: &[Call]) -> Result<(), Violation> {
    let mut holds: Vec<(ClientId, Duration, Duration)> = Vec::new();
    let mut grants: Vec<(Token, Duration, Duration)> = Vec::new();
    // Each client's holds since its last release.
    let mut open: BTreeMap<ClientId, Vec<usize>> = BTreeMap::new();
    for call in history {
        let completed = call.completed.as_ref().map(|(at, _)| *at);
        match (&call.op, call.ok(), completed) {
            (Op::Acquire { lease, .. }, Some(Reply::Granted(token)), Some(at)) => {
                grants.push((*token, call.invoked, at));
                open.entry(call.client).or_default().push(holds.len());
                holds.push((call.client, at, call.invoked + *lease));
            }
            (Op::Renew { lease, .. }, Some(_), Some(at)) => {
                open.entry(call.client).or_default().push(holds.len());
                holds.push((call.client, at, call.invoked + *lease));
            }
            (Op::Release { .. }, ..) => {
                for hold in open.remove(&call.client).unwrap_or_default() {
                    holds[hold].2 = holds[hold].2.min(call.invoked);
                }
            }
            _ => {}
        }
    }
    holds.retain(|(_, from, until)| from < until);
    holds.sort_by_key(|(_, from, _)| *from);
    for (i, (client, from, until)) in holds.iter().enumerate() {
        let overlap = holds[i + 1..].iter().take_while(|next| next.1 < *until).find(|next| next.0 != *client);
        if let Some(next) = overlap {
            let description = format!("{client:?} held the lock from {from:?} to {until:?}, and so did {next:?}");
            return Err(Violation::new(Kind::TwoHolders, description));
        }
    }
    for (token, invoked, _) in &grants {
        if let Some(earlier) = grants.iter().find(|(t, _, at)| at < invoked && t >= token) {
            let description = format!("{token:?} was granted after {earlier:?}");
            return Err(Violation::new(Kind::StaleToken, description));
        }
    }
    Ok(())
}
