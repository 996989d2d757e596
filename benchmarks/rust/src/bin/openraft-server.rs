//! Replicated registers on openraft 0.7. The registers are durable, because the library purges applied entries.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::Cursor;
use std::ops::RangeBounds;
use std::sync::{Mutex, MutexGuard};

use anyhow::{Context, Result};
use async_trait::async_trait;
use openraft::{
    AppendEntriesRequest, AppendEntriesResponse, Config, EffectiveMembership, Entry, EntryPayload, HardState, LogId,
    LogState, Raft, RaftNetwork, RaftStorage, Snapshot, SnapshotMeta, SnapshotPolicy, State, StateMachineChanges,
    StorageError,
    types::v070::{InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest, VoteResponse},
};
use raft_servers::{
    Cluster, Command, ELECTION_TIMEOUT_MS, HEARTBEAT_MS, Journal, Peers, Registers, Replica, RoleLog, Status, log,
    serve_clients, serve_peers, setting,
};
use serde::{Deserialize, Serialize};
use serde_json::{from_str, to_string};
use tokio::sync::watch::Sender;

type Bytes = Cursor<Vec<u8>>;
type Stored<T> = Result<T, StorageError>;

/// The state machine, and the content of a snapshot.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Machine {
    applied: Option<LogId>,
    membership: Option<EffectiveMembership>,
    registers: Registers,
}

impl Machine {
    fn apply(&mut self, entry: &Entry<Command>) -> Status {
        self.applied = Some(entry.log_id);
        match &entry.payload {
            EntryPayload::Normal(command) => return self.registers.apply(entry.log_id.index, command),
            EntryPayload::Membership(membership) => {
                self.membership = Some(EffectiveMembership { log_id: entry.log_id, membership: membership.clone() });
            }
            EntryPayload::Blank => {}
        }
        Status(200)
    }

    fn encode(&self) -> Snapshot<Bytes> {
        let bytes = serde_json::to_vec(self).expect("the state machine is serializable");
        let meta = SnapshotMeta { last_log_id: self.applied, snapshot_id: format!("{:?}", self.applied) };
        Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) }
    }
}

/// Each call of the storage that the library needs to be atomic is one change.
#[derive(Serialize, Deserialize)]
enum Change {
    Vote(HardState),
    Append(Vec<Entry<Command>>),
    DeleteFrom(u64),
    PurgeThrough(LogId),
    Apply(Entry<Command>),
    TakeSnapshot,
    InstallSnapshot(Machine),
}

#[derive(Default)]
struct Durable {
    vote: Option<HardState>,
    log: BTreeMap<u64, Entry<Command>>,
    purged: Option<LogId>,
    machine: Machine,
    snapshot: Option<Machine>,
}

impl Durable {
    fn last(&self) -> Option<LogId> {
        self.log.values().last().map(|entry| entry.log_id).or(self.purged)
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Append(entries) => self.log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry))),
            Change::DeleteFrom(start) => self.log.retain(|index, _| *index < start),
            Change::PurgeThrough(last) => {
                self.log.retain(|index, _| *index > last.index);
                self.purged = Some(last);
            }
            Change::Apply(entry) => drop(self.machine.apply(&entry)),
            Change::TakeSnapshot => self.snapshot = Some(self.machine.clone()),
            Change::InstallSnapshot(machine) => (self.snapshot, self.machine) = (Some(machine.clone()), machine),
        }
    }
}

fn log_commit(entry: &Entry<Command>) {
    log(format!("commit {} has term {}", entry.log_id.index, entry.log_id.term));
}

struct Storage {
    journal: Mutex<Journal<Change>>,
    durable: Mutex<Durable>,
    /// A copy of the state machine's registers, for reads.
    registers: Sender<Registers>,
}

impl Storage {
    fn open() -> Result<Self> {
        let (journal, changes) = Journal::open()?;
        let mut durable = Durable::default();
        changes.into_iter().for_each(|change| durable.apply(change));
        // The entries that the state machine covers must be the committed ones.
        durable
            .log
            .range(..durable.machine.applied.map_or(0, |id| id.index + 1))
            .for_each(|(_, entry)| log_commit(entry));
        let registers = Sender::new(durable.machine.registers.clone());
        Ok(Self { journal: Mutex::new(journal), durable: Mutex::new(durable), registers })
    }

    fn durable(&self) -> MutexGuard<'_, Durable> {
        self.durable.lock().unwrap()
    }

    fn store(&self, change: Change) -> Stored<()> {
        let mut journal = self.journal.lock().unwrap();
        journal.append(&change);
        journal.sync();
        let is_logged = matches!(change, Change::Vote(_) | Change::DeleteFrom(_));
        let mut durable = self.durable();
        durable.apply(change);
        if is_logged {
            let [end, applied] = [durable.last(), durable.machine.applied].map(|id| id.unwrap_or_default().index);
            log(format!("log ends at {end}, state machine at {applied}"));
        }
        Ok(())
    }

    fn publish(&self, machine: &Machine) {
        machine.registers.log();
        self.registers.send_replace(machine.registers.clone());
    }
}

#[async_trait]
impl RaftStorage<Command, Status> for Storage {
    type SnapshotData = Bytes;

    async fn save_hard_state(&self, vote: &HardState) -> Stored<()> {
        self.store(Change::Vote(vote.clone()))
    }

    async fn read_hard_state(&self) -> Stored<Option<HardState>> {
        Ok(self.durable().vote.clone())
    }

    async fn get_log_state(&self) -> Stored<LogState> {
        let durable = self.durable();
        Ok(LogState { last_purged_log_id: durable.purged, last_log_id: durable.last() })
    }

    async fn try_get_log_entries<R>(&self, range: R) -> Stored<Vec<Entry<Command>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send + Sync,
    {
        Ok(self.durable().log.values().filter(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }

    async fn append_to_log(&self, entries: &[&Entry<Command>]) -> Stored<()> {
        self.store(Change::Append(entries.iter().map(|entry| (*entry).clone()).collect()))
    }

    async fn delete_conflict_logs_since(&self, first: LogId) -> Stored<()> {
        log(format!("deleting entries from {}", first.index));
        self.store(Change::DeleteFrom(first.index))
    }

    async fn purge_logs_upto(&self, last: LogId) -> Stored<()> {
        self.store(Change::PurgeThrough(last))
    }

    async fn last_applied_state(&self) -> Stored<(Option<LogId>, Option<EffectiveMembership>)> {
        let machine = &self.durable().machine;
        Ok((machine.applied, machine.membership.clone()))
    }

    /// Needs no sync: the entries stay in the log until a later change purges them, which syncs this one too.
    async fn apply_to_state_machine(&self, entries: &[&Entry<Command>]) -> Stored<Vec<Status>> {
        let (mut journal, mut durable) = (self.journal.lock().unwrap(), self.durable());
        entries.iter().for_each(|entry| journal.append(&Change::Apply((*entry).clone())));
        entries.iter().copied().for_each(log_commit);
        let statuses = entries.iter().map(|entry| durable.machine.apply(entry)).collect();
        self.publish(&durable.machine);
        Ok(statuses)
    }

    async fn build_snapshot(&self) -> Stored<Snapshot<Bytes>> {
        self.store(Change::TakeSnapshot)?;
        Ok(self.durable().machine.encode())
    }

    async fn begin_receiving_snapshot(&self) -> Stored<Box<Bytes>> {
        Ok(Box::default())
    }

    async fn install_snapshot(&self, meta: &SnapshotMeta, bytes: Box<Bytes>) -> Stored<StateMachineChanges> {
        let machine = serde_json::from_slice(bytes.get_ref()).expect("the library delivers a whole snapshot");
        log(format!("installing a snapshot at {}", meta.last_log_id.unwrap_or_default().index));
        self.store(Change::InstallSnapshot(machine))?;
        self.publish(&self.durable().machine);
        Ok(StateMachineChanges { last_applied: meta.last_log_id, is_snapshot: true })
    }

    async fn get_current_snapshot(&self) -> Stored<Option<Snapshot<Bytes>>> {
        Ok(self.durable().snapshot.as_ref().map(Machine::encode))
    }
}

struct Network(Peers);

#[async_trait]
impl RaftNetwork<Command> for Network {
    async fn send_append_entries(&self, to: u64, call: AppendEntriesRequest<Command>) -> Result<AppendEntriesResponse> {
        self.0.call(to, "append", call).await
    }

    async fn send_install_snapshot(&self, to: u64, call: InstallSnapshotRequest) -> Result<InstallSnapshotResponse> {
        self.0.call(to, "snapshot", call).await
    }

    async fn send_vote(&self, to: u64, call: VoteRequest) -> Result<VoteResponse> {
        self.0.call(to, "vote", call).await
    }
}

#[derive(Clone)]
struct Node(Raft<Command, Status, Network, Storage>);

impl Replica for Node {
    fn leader(&self) -> Option<u64> {
        self.0.metrics().borrow().current_leader
    }

    async fn propose(&self, command: Command) -> Result<(u64, Status)> {
        let response = self.0.client_write(command).await?;
        Ok((response.log_id.index, response.data))
    }

    async fn receive(&self, method: &str, request: &str) -> Result<String> {
        Ok(match method {
            "append" => to_string(&self.0.append_entries(from_str(request)?).await?)?,
            "snapshot" => to_string(&self.0.install_snapshot(from_str(request)?).await?)?,
            _ => to_string(&self.0.vote(from_str(request)?).await?)?,
        })
    }
}

impl Node {
    /// Returns when the library stops.
    async fn log_roles(&self) -> Result<()> {
        let (mut receiver, mut roles) = (self.0.metrics(), RoleLog::default());
        loop {
            let metrics = receiver.borrow_and_update().clone();
            metrics.running_state?;
            let is_leader = metrics.state == State::Leader && metrics.current_leader == Some(metrics.id);
            roles.update(is_leader, metrics.state == State::Candidate, metrics.current_term);
            receiver.changed().await.context("openraft has stopped")?;
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let cluster = Cluster::from_arguments()?;
    let config = Config {
        election_timeout_min: ELECTION_TIMEOUT_MS,
        election_timeout_max: 2 * ELECTION_TIMEOUT_MS,
        heartbeat_interval: HEARTBEAT_MS,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(setting("SNAPSHOT")?),
        max_applied_log_to_keep: setting("TRAILING")?,
        ..Config::default()
    }
    .validate()?;
    let storage = Storage::open()?;
    let is_new = matches!(&*storage.durable(), Durable { vote: None, log, .. } if log.is_empty());
    let registers = storage.registers.subscribe();
    let node = Node(Raft::new(cluster.id, config.into(), Network(Peers::new(&cluster)).into(), storage.into()));
    if is_new {
        node.0.initialize(cluster.ids().collect()).await?;
    }
    let clients = serve_clients(&cluster, node.clone(), registers);
    tokio::try_join!(serve_peers(&cluster, node.clone()), clients, node.log_roles()).map(drop)
}
