//! The numbers by which faults are aimed. They are estimates unless they cite evidence; `benchmarks/run.py --compare` tests
//! a change.

macro_rules! tuning {
    ($($(#[doc = $doc:literal])+ $name:ident: $default:literal;)*) => {
        /// Durations are in failovers, which is the time that the target takes to replace a leader. A share or a weight of 0
        /// turns its heuristic off.
        #[derive(Clone, Copy, Debug, PartialEq)]
        pub struct Tuning {
            $($(#[doc = $doc])+ pub(super) $name: f64,)*
        }

        impl Default for Tuning {
            fn default() -> Tuning {
                Tuning { $($name: $default,)* }
            }
        }

        impl Tuning {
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
    /// The weight of partitions and of power losses. The other kinds have 1.
    major_weight: 3.0;
    /// The share of the faults that follow an earlier one closely. The others come after a rest, in which clients work.
    follow_share: 0.7;
    /// The shortest rest.
    min_rest: 0.7;
    /// The longest rest.
    max_rest: 2.5;
    /// While a smaller share of the operations succeeds, rests are more frequent and longer, by the square of the ratio.
    success_share: 0.65;
    /// The weight of waiting for no event, so that a fault comes with the start or the end of another.
    fault_weight: 4.0;
    /// The weight of waiting for a role change.
    role_weight: 3.0;
    /// The weight of waiting for a log line.
    log_weight: 1.0;
    /// The weight of waiting for a disk operation. It counts three times for faults of the disk.
    disk_weight: 1.0;
    /// The weight of waiting for a message.
    message_weight: 1.0;
    /// The weight of waiting for rare code. It counts three times for stalls.
    code_weight: 0.5;
    /// The share of the branches at rare code that stall its thread, if the scenario has stalls.
    stall_share: 0.5;
    /// A fault waits for an event only if that has come in at least this share of the similar situations.
    min_likelihood: 0.4;
    /// The longest wait for an event.
    max_wait: 3.0;
    /// The share of the faults that strike at the very event. Only those count as coverage.
    exact_share: 0.55;
    /// The longest delay of the other faults. The shortest is 1 ms.
    max_delay: 0.7;
    /// The share of the crashes, and of the faults on many nodes, that end before a failure detector notices.
    brief_outage_share: 0.75;
    /// The same share of the other faults.
    brief_share: 0.15;
    /// The longest duration of a brief fault. The shortest is a fiftieth of that.
    max_brief: 0.4;
    /// The shortest duration of a lasting fault.
    min_lasting: 1.1;
    /// The longest duration of a lasting fault.
    max_lasting: 3.2;
    /// The share of the runs with a slow network throughout, and of those with slow disks. Messages and syncs are then in
    /// progress when other faults strike.
    background_share: 0.4;
    /// The largest latency of those disks. The smallest is a fifteenth of that.
    max_background: 0.06;
    /// The same for that network. A round trip then outlasts a usual heartbeat interval, so that a reply can be outdated.
    /// With 0.06, a hunt of 120 s missed PySyncObj's decreasing match index; with 0.15, two of two found it.
    max_latency: 0.15;
    /// The share of the power losses before which syncs are held back.
    unsynced_share: 0.5;
    /// The share of the runs that pass the work from one bare majority to the next. Two planted bugs in
    /// `benchmarks/paxos` were found by 1 of 4 hunts of 40 s without such runs, and by 6 of 6 with them.
    handover_share: 0.3;
    /// The share of the runs with a fault while the cluster starts.
    startup_share: 0.15;
    /// The share of the runs that follow the plan, among those with faults that lose data.
    planned_share: 0.4;
}

impl Tuning {
    /// The defaults with changes such as `log_weight=0,max_rest=4`.
    ///
    /// # Errors
    /// If a name is unknown, or a value is not a number from 0 to 100.
    pub fn parse(changes: &str) -> Result<Tuning, String> {
        let mut tuning = Tuning::default();
        for change in changes.split(',').filter(|change| !change.is_empty()) {
            let (name, value) = change.split_once('=').unwrap_or((change, ""));
            let unknown = || format!("unknown name {name:?}; the names are {}", Tuning::NAMES.join(", "));
            let (field, max) =
                (tuning.field(name).ok_or_else(unknown)?, if name.ends_with("_share") { 1.0 } else { 100.0 });
            let number = value.parse().ok().filter(|number| (0.0..=max).contains(number));
            *field = number.ok_or_else(|| format!("{name} must be a number from 0 to {max}, not {value:?}"))?;
        }
        Ok(tuning)
    }
}
