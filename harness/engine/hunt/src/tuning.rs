//! The numbers of the guided search, each with its measurement or its reason.
//!
//! An *ablation* is the rate of findings without a heuristic, divided by the rate with it; see `benchmarks/README.md`. Its
//! standard error is about 15 % for state machines, and 17 % for programs. A heuristic needs one below 1 to be added.

macro_rules! tuning {
    ($($(#[doc = $doc:literal])+ $name:ident: $default:literal $(, machines: $machines:literal)?;)*) => {
        /// Durations are in failovers, which is the time that the target takes to replace a leader. A share of 0 turns
        /// its heuristic off.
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
    /// The lowest limit on the number of faults in a round's chain. A round of programs is expensive, so they fill it. A
    /// future of state machines is one step of a longer search, and too many faults would undo the state that it starts from.
    min_faults: 60.0, machines: 2.0;
    /// The highest such limit.
    max_faults: 60.0, machines: 20.0;
    /// The number of faults that may be active at once. Nine in ten failures need no more than three events (Yuan et al.,
    /// OSDI 2014).
    max_active: 3.0;
    /// The share of the faults that follow an earlier one closely, as bugs in recovery need. The others follow a rest, in
    /// which clients write the data that faults can lose. Programs have few operations, and so need more rests.
    follow_share: 0.45, machines: 0.7;
    /// The share of those faults that come during the last one. The others come as an active one ends.
    overlap_share: 0.5, machines: 0.7;
    /// The shortest rest. Clients need a part of a failover to find a new leader.
    min_rest: 0.3;
    /// The longest rest, which lets a cluster elect a leader and catch up. Programs find no more bugs with rests of 0.7 to 2.5.
    max_rest: 1.5, machines: 2.5;
    /// The share of the faults that wait for an event. The others cover the moments that no class of events marks.
    event_share: 0.5;
    /// A fault waits for an event only if that has come in at least this share of the similar situations. A miss leaves the
    /// cluster without faults until the timeout.
    min_likelihood: 0.4;
    /// The longest wait for an event, which allows for a failed election.
    max_wait: 3.0;
    /// The share of the faults that hit the node of their event. The others hit the nodes that it depends on.
    focus_share: 0.7;
    /// The share of the faults on links that catch the messages of the step at which they strike. Programs have no such steps.
    /// Ablation: 0.8.
    intercept_share: 0.0, machines: 0.75;
    /// The share of the faults that strike at the very event, which is crash-point testing. The others test its consequences.
    exact_share: 0.55;
    /// The longest delay of those others, after which the event's consequences are over. The shortest is 1 ms.
    max_delay: 0.7;
    /// The share of the crashes, and of the faults on many nodes, that end before a failure detector notices. A crash does
    /// its damage at once, and a cluster without a quorum does nothing.
    brief_outage_share: 0.75;
    /// The same share of the other faults, most of which matter only if they cause a failover.
    brief_share: 0.15;
    /// The longest duration of a brief fault, which is well below a failover. The shortest is a fiftieth of that.
    max_brief: 0.4;
    /// The shortest duration of a lasting fault. It just causes a failover.
    min_lasting: 1.1, machines: 0.7;
    /// The longest duration of a lasting fault. It lets the new leader commit, and allows for a failed election.
    max_lasting: 3.2, machines: 4.5;
    /// The share of the rounds with a slow network throughout, and of those with slow disks. Messages and syncs are then in
    /// progress when other faults strike. Each case of state machines draws such latencies anyway.
    background_share: 0.4, machines: 0.0;
    /// The largest latency of those disks, which delays no heartbeat. The smallest is a fifteenth of that.
    max_disk_latency: 0.06;
    /// The same for that network. A round trip then outlasts a usual heartbeat interval, so that a reply can be outdated.
    /// With 0.06, a hunt of 120 s missed PySyncObj's decreasing match index; with 0.15, two of two found it.
    max_latency: 0.15;
    /// The share of the power losses before which syncs are held back. Ablation: 0.6 for programs.
    unsynced_share: 0.5;
    /// The longest latency of those syncs, as a multiple of the time until the power loss. A slow disk also delays the
    /// writes of a program, one of which must get through.
    max_hold: 0.65, machines: 3.0;
    /// The share of the delays that become a congestion at the leader. Ablation: 0.7.
    congestion_share: 0.0, machines: 0.3;
    /// The share of the runs in which clocks drift as fast as the target's leases allow. Without them, hunts missed the
    /// planted bug `lease-ignores-clock-drift` in 64 s; with them, they found it 8 times in 74 s.
    drift_share: 0.0, machines: 0.6;
    /// The share of the rounds that pass the work from one bare majority to the next. Ablation: 0.3 for state machines, and
    /// 0.5 for programs.
    rotation_share: 0.3, machines: 0.5;
    /// The share of those rounds that isolate each new leader, which builds conflicting logs. The others restart the nodes
    /// that two majorities share, which tests their durability.
    isolate_leader_share: 0.33, machines: 0.7;
    /// The share of those rounds that have a chain of other faults too. Ablation: 0.8.
    mixed_share: 0.0, machines: 0.7;
    /// The share of the runs with a fault while the cluster starts. Such a run may spend most of its time on recovering.
    startup_share: 0.15;
    /// While the start-up has untried events, this share of the time goes to runs of one round with a fault at one of them.
    /// A run has only one start, so runs of many rounds would hardly test it.
    startup_time_share: 0.2;
    /// The share of the rounds of programs with a fault that waits throughout for a rare event. A chain cannot wait that long,
    /// so without it the crash points in snapshots and checkpoints would stay untested. With 0.3, three hunts of 80
    /// runs hit none of the four in the tests' `saver.c`; with 0.6, they hit 10 of 12.
    rare_share: 0.6;
    /// The share of the runs that follow the plan, among those with faults that lose data. A chain keeps those faults apart
    /// from all others, although the plan may allow them to overlap.
    planned_share: 0.4;
    /// The shortest round of programs. It has room for two lasting faults and their rests.
    min_length: 7.0;
    /// The longest round. A violation ends its run, and shrinking starts from its round.
    max_length: 16.0;
    /// The shortest time for which a branch of state machines runs after its branch point. It allows for one failover, and
    /// for the operations that show its effect.
    min_continuation: 2.0;
    /// The longest such time. Longer histories come from further branches.
    max_continuation: 7.0;
    /// The lowest number of operations per second of a program. An idle cluster costs as much as about 30 do, so a range
    /// around that number divides the CPU time between operations and faults.
    min_rate: 10.0;
    /// The highest such number.
    max_rate: 50.0;
    /// The share of the runs of programs with a burst of operations at the scenario's full rate. No other varied run has the
    /// concurrency that the user asked for.
    burst_share: 0.25;
    /// The share of the runs of programs that have only one of several workloads. One can hide the bugs of another.
    solo_share: 0.7;
    /// The share of the runs of programs that first heal only a quorum. No other run checks that a quorum suffices.
    quorum_share: 0.4;
    /// The share of a search of programs with threads that looks for races between those. The races in small servers
    /// show within 10 CPU seconds of such runs.
    race_share: 0.15;
    /// The same after those 10 seconds. Only one of the 26 published bugs in the benchmark's clusters is such a race.
    late_race_share: 0.05;
    /// The share for a single node, which has far fewer combinations of other faults.
    single_node_race_share: 0.5;
    /// The share of the runs whose features include their margins from a violation. Ablation: 0.6 for the ten planted bugs
    /// that hunts often miss. For the easier ones it is within the error.
    margin_share: 0.0, machines: 1.0;
    /// The number of futures from the snapshot of a branch, which share the cost of reaching it. A new case has half as many.
    futures: 4.0;
}

impl Tuning {
    /// These values with changes such as `rare_share=0,max_rest=4`.
    ///
    /// # Errors
    /// If a name is unknown, or a value is not a number from 0 to 1,000.
    pub fn with(self, changes: &str) -> Result<Tuning, TuningError> {
        let mut tuning = self;
        for change in changes.split(',').filter(|change| !change.is_empty()) {
            let (name, value) = change.split_once('=').unwrap_or((change, ""));
            let field = tuning.field(name).ok_or_else(|| TuningError::Name(name.into()))?;
            let max = if name.ends_with("_share") { 1.0 } else { 1000.0 };
            let number = value.parse().ok().filter(|number| (0.0..=max).contains(number));
            *field = number.ok_or_else(|| TuningError::Value { name: name.into(), max, value: value.into() })?;
        }
        Ok(tuning)
    }
}

/// A change of the tuning is invalid.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum TuningError {
    #[error("unknown name {0:?}; the names are {names}", names = Tuning::NAMES.join(", "))]
    Name(String),
    #[error("{name} must be a number from 0 to {max}, not {value:?}")]
    Value { name: String, max: f64, value: String },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_needs_a_known_name_and_a_number_in_range() {
        let changed = Tuning { rare_share: 0.0, max_rest: 4.0, ..Tuning::PROGRAMS };
        assert_eq!(Tuning::PROGRAMS.with("rare_share=0,max_rest=4"), Ok(changed));
        assert!(Tuning::PROGRAMS.with("rare=0").unwrap_err().to_string().starts_with("unknown name"));
        assert!(Tuning::PROGRAMS.with("rare_share=2").unwrap_err().to_string().contains("from 0 to 1,"));
    }
}
