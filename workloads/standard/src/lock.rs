//! Locks with leases, and a resource that they protect.
//!
//! Each slot acquires a lock, with backoff, accesses the resource repeatedly, renews the lease at half time, and
//! finally releases it. After a failed access or renewal it considers the lock lost and starts again. So does the
//! slot's new process after an indeterminate operation.
//!
//! On why leases need fencing tokens, see C. Gray and D. Cheriton, "Leases", SOSP 1989, section 5, and M. Kleppmann,
//! "How to do distributed locking", 2016.

use std::time::Duration;

use duress_checker_api::{Checker, LockOp};
use duress_core::history::{Completion, Outcome, Process};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts};
use duress_core::seed::Seed;
use duress_invariants::locks::MutualExclusion;
use duress_workload_api::{Generator, ModelWorkload, Next, Slot, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use crate::model_check;

/// The options of the lock workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockOptions {
    /// The number of locks, at least one.
    pub locks: usize,
    /// The lease duration of a grant.
    pub lease: Duration,
    /// The lease duration of a renewal.
    pub renewal: Duration,
    /// The time for which a slot holds a lock, including renewals.
    pub hold: Duration,
    /// How long the client works between its check of the lease and its write to the resource.
    /// Less than half the lease, or accesses overrun leases without any fault.
    pub work: Duration,
}

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::ops(),
    Opt::integer("locks", 1..=1_000, 1, "Number of locks.").shrunk(Shrink::Few),
    Opt::millis("lease", 50..=60_000, 1_000, "Lease duration of a grant.").hunted(100, 1_000),
    Opt::millis("renewal", 50..=60_000, 1_000, "Lease duration of a renewal.")
        .or("the same as the lease", |draft| lease(draft).into())
        .hunted(100, 4_000),
    Opt::millis("hold", 1..=60_000, 2_000, "Time that a client holds a lock, including renewals.")
        .or("twice the lease", |draft| lease(draft).saturating_mul(2).min(MINUTE).into()),
    Opt::millis("work", 1..=60_000, 50, "Delay between a client's lease check and its write to the resource.")
        .or("a twentieth of the lease", |draft| (lease(draft) / 20).max(Duration::from_millis(1)).into()),
    Opt::flag("fencing", true, "Whether the resource rejects stale fencing tokens."),
];

const MINUTE: Duration = Duration::from_secs(60);

fn lease(draft: &duress_core::plugin::Draft<'_>) -> Duration {
    draft.duration("lease").unwrap_or_default()
}

const PACE: &str = "the rate follows from workload.work, workload.hold and workload.concurrency";

impl LockOptions {
    fn from_opts(options: &Opts) -> LockOptions {
        LockOptions {
            locks: options.integer("locks") as usize,
            lease: options.duration("lease"),
            renewal: options.duration("renewal"),
            hold: options.duration("hold"),
            work: options.duration("work"),
        }
    }
}

/// The workload.
pub struct LockWorkload;

impl duress_core::plugin::Workload for LockWorkload {
    fn name(&self) -> &'static str {
        "lock"
    }

    fn about(&self) -> &'static str {
        "guards a resource with leased locks; access must be exclusive, and fencing tokens must increase"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        let LockOptions { work, lease, .. } = LockOptions::from_opts(options);
        if work * 2 >= lease {
            let message = format!(
                "workload.work ({work:?}) must be less than half of workload.lease ({lease:?}), or accesses overrun leases without any fault"
            );
            return Err(
                OptionError::new(&["work", "lease"], message).suggest("lower workload.work or raise workload.lease")
            );
        }
        Ok(())
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered("l".into())
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["acquire", "renew", "release"]
    }

    fn lacks(&self) -> &'static [(&'static str, &'static str)] {
        &[("rate", PACE), ("keys", PACE), ("mix", PACE)]
    }

    fn holds(&self) -> bool {
        true
    }

    fn fences(&self, options: &Opts) -> bool {
        options.flag("fencing")
    }
}

impl Workload for LockWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        Box::new(Lock::new(LockOptions::from_opts(options), size.concurrency, seed))
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        self.checkers_for(options, &TargetFacts::default())
    }

    fn checkers_for(&self, options: &Opts, facts: &TargetFacts) -> Vec<Box<dyn Checker>> {
        vec![Box::new(MutualExclusion { fencing: options.flag("fencing"), regrants: facts.regrants })]
    }

    fn small(&self) -> Option<ModelWorkload> {
        Some(ModelWorkload {
            names: &["acquire", "release"],
            usual: ["acquire", "acquire"],
            op: |name, _, last| {
                let op = match name {
                    "release" => LockOp::Release { token: last.as_u64().unwrap_or_default() },
                    _ => LockOp::Acquire { lease_ms: 1_000 },
                };
                op.on(model_check::KEY)
            },
            promise: "fencing tokens strictly increase",
            broken: "Fencing tokens do not increase",
            checker: &MutualExclusion { fencing: false, regrants: false },
        })
    }
}

/// The backoff is the lease divided by this, times a random factor from 1 to 2.
const BACKOFF_DIVISOR: u32 = 40;

/// The lock state of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    /// The slot acquires a lock at `from` or later.
    Idle { from: Duration },
    /// The slot holds a lock.
    Holding { lock: SmolStr, token: u64, renew: Duration, release: Duration },
    /// A release is pending.
    Releasing,
}

/// The state of one slot.
#[derive(Clone, Debug)]
struct Client {
    /// The process that owns this state.
    process: Option<Process>,
    state: State,
    /// How many operations the slot has begun.
    begun: u64,
    /// When the operation in progress was invoked.
    invoked: Duration,
}

/// The generator.
pub struct Lock {
    options: LockOptions,
    seed: Seed,
    clients: Vec<Client>,
}

/// The last element of each decision's key.
const WHICH: u64 = 1;
const PAUSE: u64 = 2;

impl Lock {
    /// A generator for `slots` slots.
    pub fn new(options: LockOptions, slots: usize, seed: Seed) -> Lock {
        let idle = State::Idle { from: Duration::ZERO };
        let client = Client { process: None, state: idle, begun: 0, invoked: Duration::ZERO };
        Lock { options, seed, clients: vec![client; slots] }
    }

    /// The idle state with a random backoff.
    fn pause(&self, slot: usize, now: Duration) -> State {
        let min_backoff = (self.options.lease / BACKOFF_DIVISOR).max(Duration::from_millis(1));
        let decision = self.seed.decide(&[slot as u64, self.clients[slot].begun, PAUSE]);
        State::Idle { from: now.saturating_add(decision.between(min_backoff, min_backoff * 2)) }
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl Generator for Lock {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        let options = &self.options;
        let Some(client) = self.clients.get_mut(slot.index) else { return Next::Done };
        if client.process.is_some_and(|process| process != slot.process) {
            // A new process must not use its predecessor's token.
            client.state = State::Idle { from: now };
        }
        client.process = Some(slot.process);
        let lease_ms = milliseconds(options.lease);
        let op = match &client.state {
            State::Idle { from } if *from > now => return Next::Wait(*from),
            State::Idle { .. } | State::Releasing => {
                let decision = self.seed.decide(&[slot.index as u64, client.begun, WHICH]);
                let lock = format_smolstr!("l{}", decision.below(options.locks.max(1) as u64));
                LockOp::Acquire { lease_ms }.on(lock)
            }
            State::Holding { lock, token, release, .. } if *release <= now => {
                let op = LockOp::Release { token: *token }.on(lock);
                client.state = State::Releasing;
                op
            }
            State::Holding { lock, token, renew, .. } if *renew <= now => {
                LockOp::Renew { token: *token, lease_ms: milliseconds(options.renewal) }.on(lock)
            }
            State::Holding { lock, token, .. } => {
                LockOp::Access { token: *token, work_ms: milliseconds(options.work) }.on(lock)
            }
        };
        client.begun += 1;
        client.invoked = now;
        Next::Op(op)
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        if slot.index >= self.clients.len() {
            return;
        }
        let lost = self.pause(slot.index, now);
        let client = &mut self.clients[slot.index];
        // Timing the lease from the invocation is conservative.
        let renew_at = client.invoked.saturating_add(self.options.lease / 2);
        let request = LockOp::from_op(&completion.op);
        let token = LockOp::granted_token(&completion.result, completion.process);
        client.state = match (request, completion.outcome, token, completion.op.key_text()) {
            (Some(LockOp::Acquire { .. }), Outcome::Ok, Some(token), Some(lock)) => State::Holding {
                lock: lock.clone(),
                token,
                renew: renew_at,
                release: now.saturating_add(self.options.hold),
            },
            (Some(LockOp::Renew { .. }), Outcome::Ok, ..) => {
                match std::mem::replace(&mut client.state, State::Releasing) {
                    State::Holding { lock, token, release, .. } => {
                        State::Holding { lock, token, renew: renew_at, release }
                    }
                    _ => lost,
                }
            }
            (Some(LockOp::Access { .. }), Outcome::Ok, ..) => return,
            _ => lost,
        };
    }
}
