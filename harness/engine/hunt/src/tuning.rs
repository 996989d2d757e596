//! The numbers of the guided search. They are estimates unless they cite evidence; `benchmarks/README.md` says how to test a change.

macro_rules! tuning {
    ($($(#[doc = $doc:literal])+ $name:ident: $default:literal $(, machines: $machines:literal)?;)*) => {
        /// Durations are in failovers, which is the time that the target takes to replace a leader. A share or a weight of 0
        /// turns its heuristic off.
        #[derive(Clone, Copy, Debug, PartialEq)]
        #[non_exhaustive]
        pub struct Tuning {
            $($(#[doc = $doc])+ pub $name: f64,)*
        }

        impl Tuning {
            /// The values for programs, where a run takes about a second and must leave room for work.
            pub const PROGRAMS: Tuning = Tuning { $($name: $default,)* };
            /// The values for state machines, where a run takes milliseconds, so that its faults can be far denser.
            pub const MACHINES: Tuning = Tuning { $($($name: $machines,)?)* ..Tuning::PROGRAMS };
            const NAMES: &[&str] = &[$(stringify!($name),)*];

            fn field(&mut self, name: &str) -> Option<&mut f64> {
                match name {
                    $(stringify!($name) => Some(&mut self.$name),)*
                    _ => None,
                }
            }
        }
    };
}

tuning! {
    /// The probability that a run uses a kind of fault. Each run has others, as in swarm testing.
    kind_share: 0.5;
    /// The weight of partitions, power losses and lost replies. The other kinds have 1.
    major_weight: 3.0;
    /// The weight of delays.
    delay_weight: 1.0, machines: 3.0;
    /// The lowest limit on the number of faults in a round's chain.
    min_faults: 60.0, machines: 2.0;
    /// The highest such limit.
    max_faults: 60.0, machines: 20.0;
    /// The number of faults that may be active at once.
    max_active: 3.0;
    /// The share of the faults that are joined by one of the kind that has least often come during such a fault.
    pair_share: 0.45, machines: 0.0;
    /// The share of the other faults that follow an earlier one closely. Otherwise there is a rest, in which clients work.
    follow_share: 0.45, machines: 0.7;
    /// The weight of following the start of the last fault. Following the end of each active fault has 1.
    overlap_weight: 1.0, machines: 3.0;
    /// The share of the faults that end active ones as they start. No trigger of a program can do that.
    heal_share: 0.0, machines: 0.3;
    /// The shortest rest.
    min_rest: 0.7, machines: 0.3;
    /// The longest rest.
    max_rest: 2.5;
    /// While a smaller share of the operations succeeds, rests are longer, by the fourth power of the ratio.
    /// Runs grow by the square root of that factor.
    success_share: 0.65, machines: 0.0;
    /// The largest factor by which that lengthens the rests.
    max_rest_factor: 4.0;
    /// The weight of waiting for no event, so that a fault comes with the start or the end of another.
    fault_weight: 4.0, machines: 2.0;
    /// The same after a rest, except for crashes and stalls. Such a fault chooses its victim by role, which tells the search
    /// what will follow.
    rest_weight: 6.0, machines: 0.0;
    /// The weight of waiting for a role change.
    role_weight: 3.0;
    /// The weight of waiting for a log line.
    log_weight: 1.0;
    /// The weight of waiting for a disk operation.
    disk_weight: 1.0;
    /// The weight of waiting for a message.
    message_weight: 1.0;
    /// The weight of waiting for rare code.
    code_weight: 0.5;
    /// The weight of waiting for a change of an observed value.
    value_weight: 1.0;
    /// The factor on the weight of disk operations for faults of the disk, and on that of rare code for stalls.
    affinity: 3.0;
    /// A fault waits for one of this many first events of its class.
    max_nth: 3.0;
    /// A fault waits for an event only if that has come in at least this share of the similar situations.
    min_likelihood: 0.4, machines: 0.2;
    /// The longest wait for an event.
    max_wait: 3.0;
    /// The share of the faults that hit the node of their event.
    focus_share: 0.7;
    /// The share of the faults without an event that hit the node of the fault before them.
    same_node_share: 0.15;
    /// The share of the messages whose sender counts as the node of the event, in place of the receiver.
    sender_share: 0.0, machines: 0.25;
    /// The share of the faults on the links of one node that spare some of those links.
    partial_share: 0.0, machines: 0.4;
    /// The share of the partitions in which client hosts take sides, although the plan does not ask for that.
    client_share: 0.0, machines: 0.5;
    /// The share of the faults on links that catch the messages of the step at which they strike.
    intercept_share: 0.0, machines: 0.75;
    /// The share of the faults that strike at the very event. Only those count as coverage.
    exact_share: 0.55;
    /// The longest delay of the other faults. The shortest is 1 ms.
    max_delay: 0.7;
    /// The share of the crashes, and of the faults on many nodes, that end before a failure detector notices.
    brief_outage_share: 0.75;
    /// The same share of the delays. A brief one holds back single messages.
    brief_delay_share: 0.15, machines: 0.5;
    /// The same share of the other faults.
    brief_share: 0.15;
    /// The longest duration of a brief fault. The shortest is a fiftieth of that.
    max_brief: 0.4;
    /// The shortest duration of a lasting fault.
    min_lasting: 1.1, machines: 0.7;
    /// The longest duration of a lasting fault.
    max_lasting: 3.2, machines: 4.5;
    /// The share of the runs with a slow network throughout, and of those with slow disks. Messages and syncs are then in
    /// progress when other faults strike.
    background_share: 0.4;
    /// The largest latency of those disks. The smallest is a fifteenth of that.
    max_disk_latency: 0.06;
    /// The same for that network. A round trip then outlasts a usual heartbeat interval, so that a reply can be outdated.
    /// With 0.06, a hunt of 120 s missed PySyncObj's decreasing match index; with 0.15, two of two found it.
    max_latency: 0.15;
    /// The share of the power losses before which syncs are held back.
    unsynced_share: 0.5;
    /// The longest latency of those syncs, as a multiple of the time until the power loss.
    max_hold: 0.65, machines: 3.0;
    /// The share of the delays that become a congestion at the leader.
    congestion_share: 0.0, machines: 0.3;
    /// The share of the runs in which clocks drift as fast as the target's leases allow.
    drift_share: 0.0, machines: 0.6;
    /// The share of the runs that pass the work from one bare majority to the next. Two planted bugs in
    /// `benchmarks/paxos` were found by 1 of 4 hunts of 40 s without such runs, and by 6 of 6 with them. In state
    /// machines, `benchmarks/ablate.py` finds planted bugs at two thirds of the rate without them.
    rotation_share: 0.3, machines: 0.5;
    /// The share of those runs that isolate each new leader. The others restart the nodes that two majorities share.
    isolate_leader_share: 0.33, machines: 0.7;
    /// The share of those runs that have a chain of other faults too.
    mixed_share: 0.0, machines: 0.7;
    /// The share of the runs with a fault while the cluster starts.
    startup_share: 0.15;
    /// While the start-up has untried events, this share of the time goes to runs of one round with a fault at one of them.
    startup_time_share: 0.3;
    /// The share of the rounds of programs with a fault that waits throughout for a rare event.
    rare_share: 0.6;
    /// The share of the runs that follow the plan, among those with faults that lose data.
    planned_share: 0.4;
    /// The shortest main phase of a new case.
    min_length: 7.0, machines: 4.0;
    /// The longest main phase of a new case.
    max_length: 16.0, machines: 12.0;
    /// The shortest time for which a branch of state machines runs after its branch point.
    min_continuation: 2.0;
    /// The longest such time.
    max_continuation: 7.0;
    /// The lowest number of operations per second of a program, or per failover of state machines.
    min_rate: 10.0, machines: 6.0;
    /// The highest such number.
    max_rate: 50.0, machines: 40.0;
    /// The share of the runs of programs with a burst of operations at the scenario's full rate.
    burst_share: 0.25;
    /// The share of the runs of programs that have only one of several workloads. One can hide the bugs of another.
    solo_share: 0.7;
    /// The share of the runs of programs that first heal only a quorum.
    quorum_share: 0.4;
    /// The share of the new cases of state machines with three nodes, if the target has more by default.
    small_share: 0.6;
    /// The share of those cases whose messages are datagrams, and so can overtake each other.
    datagram_share: 0.4;
    /// The share of those cases that lose no message without a fault.
    lossless_share: 0.7;
    /// The share of those cases in which fencing a node can take longer than detecting its failure.
    slow_fence_share: 0.6;
    /// The least share of the work of state machines for branches from earlier runs.
    branch_share: 0.45;
    /// The share of the runs of programs that repeat a case from a corpus file, as long as one is left.
    stored_share: 0.4;
    /// The share of the other runs that use the knowledge of earlier ones. With snapshots, it is their least share of all
    /// work.
    informed_share: 0.8, machines: 0.2;
    /// With snapshots, the least share of the work for independent seeds. Some bugs lie near no rare feature, so it bounds
    /// the factor by which a guided search can be slower than a random one.
    random_share: 0.08;
    /// The number of futures from the snapshot of a branch. A new case has half as many.
    futures: 4.0;
    /// The weight of returning to new code, which includes a state machine's reactions, and to log lines or marks. Every
    /// other family of features has 1.
    novelty_weight: 2.0;
    /// The share of the returns to a case that change its operations.
    operations_share: 0.12;
    /// The number of runs of state machines from which the search learns their events.
    learning_runs: 150.0;
}

/// Released names, with the current name of each.
const ALIASES: [(&str, &str); 7] = [
    ("min_links", "min_faults"),
    ("max_links", "max_faults"),
    ("max_room", "max_rest_factor"),
    ("max_background", "max_disk_latency"),
    ("handover_share", "rotation_share"),
    ("depose_share", "isolate_leader_share"),
    ("lessons", "learning_runs"),
];

impl Tuning {
    /// These values with changes such as `log_weight=0,max_rest=4`.
    ///
    /// # Errors
    /// If a name is unknown, or a value is not a number from 0 to 1,000.
    pub fn with(self, changes: &str) -> Result<Tuning, String> {
        let mut tuning = self;
        for change in changes.split(',').filter(|change| !change.is_empty()) {
            let (name, value) = change.split_once('=').unwrap_or((change, ""));
            let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, current)| *current);
            let unknown = || format!("unknown name {name:?}; the names are {}", Tuning::NAMES.join(", "));
            let (field, max) =
                (tuning.field(name).ok_or_else(unknown)?, if name.ends_with("_share") { 1.0 } else { 1000.0 });
            let number = value.parse().ok().filter(|number| (0.0..=max).contains(number));
            *field = number.ok_or_else(|| format!("{name} must be a number from 0 to {max}, not {value:?}"))?;
        }
        Ok(tuning)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_names_change_the_same_numbers() {
        for (alias, name) in ALIASES {
            let changed = Tuning::PROGRAMS.with(&format!("{name}=1")).unwrap();
            assert_ne!(changed, Tuning::PROGRAMS, "{name}");
            assert_eq!(Tuning::PROGRAMS.with(&format!("{alias}=1")), Ok(changed));
        }
    }
}
