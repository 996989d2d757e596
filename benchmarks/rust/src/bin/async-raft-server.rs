//! Replicated registers on async-raft. The registers are volatile: a restart rebuilds them from the snapshot and the log.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::{Mutex, MutexGuard};

use anyhow::{Context, Result};
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteRequest, Entry, EntryPayload, InstallSnapshotRequest,
    InstallSnapshotResponse, MembershipConfig, VoteRequest, VoteResponse,
};
use async_raft::storage::{CurrentSnapshotData, HardState, InitialState};
use async_raft::{Config, Raft, RaftNetwork, RaftStorage, SnapshotPolicy, State};
use async_trait::async_trait;
use raft_servers::{
    Cluster, Command, ELECTION_TIMEOUT_MS, HEARTBEAT_MS, Journal, Peers, Registers, Replica, RoleLog, Status, log,
    serve_clients, serve_peers, setting,
};
use serde::{Deserialize, Serialize};
use serde_json::{from_str, to_string};
use tokio::sync::watch::Sender;

type Bytes = Cursor<Vec<u8>>;

#[derive(Clone, Serialize, Deserialize)]
struct Snapshot {
    term: u64,
    membership: MembershipConfig,
    registers: Registers,
}

impl Snapshot {
    fn encode(&self) -> Result<CurrentSnapshotData<Bytes>> {
        let (term, index, membership) = (self.term, self.registers.applied, self.membership.clone());
        Ok(CurrentSnapshotData { term, index, membership, snapshot: Box::new(Cursor::new(serde_json::to_vec(self)?)) })
    }
}

/// Each call of the storage is one change, and therefore atomic.
#[derive(Serialize, Deserialize)]
enum Change {
    Vote(HardState),
    Append(Vec<Entry<Command>>),
    Delete { start: u64, stop: u64 },
    Snapshot { snapshot: Snapshot, delete_through: u64 },
}

#[derive(Default)]
struct Durable {
    vote: Option<HardState>,
    log: BTreeMap<u64, Entry<Command>>,
    snapshot: Option<Snapshot>,
}

impl Durable {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Append(entries) => self.log.extend(entries.into_iter().map(|entry| (entry.index, entry))),
            Change::Delete { start, stop } => self.log.retain(|index, _| !(start..stop).contains(index)),
            Change::Snapshot { snapshot, delete_through } => {
                let (index, membership) = (snapshot.registers.applied, snapshot.membership.clone());
                self.log.retain(|index, _| *index > delete_through);
                self.log.insert(index, Entry::new_snapshot_pointer(index, snapshot.term, String::new(), membership));
                self.snapshot = Some(snapshot);
            }
        }
    }

    fn membership(&self, through: u64) -> Option<MembershipConfig> {
        self.log.range(..=through).rev().find_map(|(_, entry)| match &entry.payload {
            EntryPayload::ConfigChange(change) => Some(change.membership.clone()),
            EntryPayload::SnapshotPointer(pointer) => Some(pointer.membership.clone()),
            _ => None,
        })
    }
}

struct Storage {
    id: u64,
    journal: Mutex<Journal<Change>>,
    durable: Mutex<Durable>,
    registers: Sender<Registers>,
}

impl Storage {
    fn open(id: u64) -> Result<Self> {
        let (journal, changes) = Journal::open()?;
        let mut durable = Durable::default();
        changes.into_iter().for_each(|change| durable.apply(change));
        let registers = durable.snapshot.as_ref().map(|snapshot| snapshot.registers.clone()).unwrap_or_default();
        Ok(Self { id, journal: Mutex::new(journal), durable: Mutex::new(durable), registers: Sender::new(registers) })
    }

    fn durable(&self) -> MutexGuard<'_, Durable> {
        self.durable.lock().unwrap()
    }

    fn store(&self, change: Change) -> Result<()> {
        let mut journal = self.journal.lock().unwrap();
        journal.append(&change);
        journal.sync();
        let is_logged = matches!(change, Change::Vote(_) | Change::Delete { .. });
        self.durable().apply(change);
        if is_logged {
            let end = self.durable().log.keys().last().copied().unwrap_or(0);
            log(format!("log ends at {end}, state machine at {}", self.registers.borrow().applied));
        }
        Ok(())
    }

    fn apply(&self, index: u64, command: &Command) -> Status {
        let mut status = Status(500);
        self.registers.send_modify(|registers| status = registers.apply(index, command));
        self.registers.borrow().log();
        status
    }
}

#[async_trait]
impl RaftStorage<Command, Status> for Storage {
    type Snapshot = Bytes;
    type ShutdownError = std::io::Error;

    async fn get_membership_config(&self) -> Result<MembershipConfig> {
        Ok(self.durable().membership(u64::MAX).unwrap_or_else(|| MembershipConfig::new_initial(self.id)))
    }

    async fn get_initial_state(&self) -> Result<InitialState> {
        let membership = self.get_membership_config().await?;
        let durable = self.durable();
        let Some(hard_state) = durable.vote.clone() else { return Ok(InitialState::new_initial(self.id)) };
        let (last_log_index, last_log_term) =
            durable.log.values().last().map_or((0, 0), |last| (last.index, last.term));
        let last_applied_log = self.registers.borrow().applied;
        Ok(InitialState { last_log_index, last_log_term, last_applied_log, hard_state, membership })
    }

    async fn save_hard_state(&self, vote: &HardState) -> Result<()> {
        self.store(Change::Vote(vote.clone()))
    }

    async fn get_log_entries(&self, start: u64, stop: u64) -> Result<Vec<Entry<Command>>> {
        Ok(self.durable().log.range(start..stop.max(start)).map(|(_, entry)| entry.clone()).collect())
    }

    async fn delete_logs_from(&self, start: u64, stop: Option<u64>) -> Result<()> {
        log(format!("deleting entries from {start}"));
        self.store(Change::Delete { start, stop: stop.unwrap_or(u64::MAX) })
    }

    async fn append_entry_to_log(&self, entry: &Entry<Command>) -> Result<()> {
        self.store(Change::Append(vec![entry.clone()]))
    }

    async fn replicate_to_log(&self, entries: &[Entry<Command>]) -> Result<()> {
        self.store(Change::Append(entries.to_vec()))
    }

    async fn apply_entry_to_state_machine(&self, index: &u64, command: &Command) -> Result<Status> {
        Ok(self.apply(*index, command))
    }

    async fn replicate_to_state_machine(&self, entries: &[(&u64, &Command)]) -> Result<()> {
        for (index, command) in entries {
            self.apply(**index, command);
        }
        Ok(())
    }

    async fn do_log_compaction(&self) -> Result<CurrentSnapshotData<Bytes>> {
        let registers = self.registers.borrow().clone();
        let index = registers.applied;
        let term = self.durable().log.get(&index).context("the last applied entry is not in the log")?.term;
        let membership = self.durable().membership(index).context("the log has no membership")?;
        let snapshot = Snapshot { term, membership, registers };
        log(format!("taking a snapshot at {index}"));
        self.store(Change::Snapshot { snapshot: snapshot.clone(), delete_through: index })?;
        snapshot.encode()
    }

    async fn create_snapshot(&self) -> Result<(String, Box<Bytes>)> {
        Ok(Default::default())
    }

    async fn finalize_snapshot_installation(
        &self,
        index: u64,
        _term: u64,
        delete_through: Option<u64>,
        _id: String,
        bytes: Box<Bytes>,
    ) -> Result<()> {
        let snapshot: Snapshot = serde_json::from_slice(bytes.get_ref())?;
        log(format!("installing a snapshot at {index}"));
        self.registers.send_replace(snapshot.registers.clone());
        self.store(Change::Snapshot { snapshot, delete_through: delete_through.unwrap_or(u64::MAX) })
    }

    async fn get_current_snapshot(&self) -> Result<Option<CurrentSnapshotData<Bytes>>> {
        self.durable().snapshot.as_ref().map(Snapshot::encode).transpose()
    }
}

struct Network(Peers);

#[async_trait]
impl RaftNetwork<Command> for Network {
    async fn append_entries(&self, node: u64, request: AppendEntriesRequest<Command>) -> Result<AppendEntriesResponse> {
        self.0.call(node, "append", request).await
    }

    async fn install_snapshot(&self, node: u64, request: InstallSnapshotRequest) -> Result<InstallSnapshotResponse> {
        self.0.call(node, "snapshot", request).await
    }

    async fn vote(&self, node: u64, request: VoteRequest) -> Result<VoteResponse> {
        self.0.call(node, "vote", request).await
    }
}

#[derive(Clone)]
struct Node(Raft<Command, Status, Network, Storage>);

impl Replica for Node {
    fn leader(&self) -> Option<u64> {
        self.0.metrics().borrow().current_leader
    }

    async fn propose(&self, command: Command) -> Result<(u64, Status)> {
        let response = self.0.client_write(ClientWriteRequest::new(command)).await?;
        Ok((response.index, response.data))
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
            let is_leader = metrics.state == State::Leader && metrics.current_leader == Some(metrics.id);
            roles.update(is_leader, metrics.state == State::Candidate, metrics.current_term);
            receiver.changed().await.context("async-raft has stopped")?;
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let cluster = Cluster::from_arguments()?;
    let config = Config::build("registers".into())
        .election_timeout_min(ELECTION_TIMEOUT_MS)
        .election_timeout_max(2 * ELECTION_TIMEOUT_MS)
        .heartbeat_interval(HEARTBEAT_MS)
        .snapshot_policy(SnapshotPolicy::LogsSinceLast(setting("SNAPSHOT")?))
        .validate()?;
    let storage = Storage::open(cluster.id)?;
    let (is_new, registers) = (storage.durable().vote.is_none(), storage.registers.subscribe());
    let node = Node(Raft::new(cluster.id, config.into(), Network(Peers::new(&cluster)).into(), storage.into()));
    if is_new {
        node.0.initialize(cluster.ids().collect()).await?;
    }
    let clients = serve_clients(&cluster, node.clone(), registers);
    tokio::try_join!(serve_peers(&cluster, node.clone()), clients, node.log_roles()).map(drop)
}
