//! A pool of simulators that test shrinking candidates in parallel.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use duress_checker_api::{Budget, Examiner};
use duress_machine_sim::SimRun;
use rayon::prelude::*;

use crate::machine_repro::has_valid_faults;
use crate::{Anomaly, BUDGET, Case, CaseRunner, ExecutedOp, RunnerFactory, Violation, budget_of, check_run};

pub(super) struct WorkerPool<'a> {
    /// `None` when running on one thread.
    pool: Option<rayon::ThreadPool>,
    /// One per thread. The lock is held during simulation, but not during checking.
    simulators: Vec<Mutex<Box<dyn CaseRunner>>>,
    checkers: Examiner,
    budget: Budget,
    anomaly: &'a Anomaly,
    tried: AtomicU64,
}

impl WorkerPool<'_> {
    pub(super) fn new<'a>(case: &Case, anomaly: &'a Anomaly, make: &RunnerFactory<'_>, jobs: usize) -> WorkerPool<'a> {
        // Fall back to one thread if the pool cannot be built.
        let pool = (jobs > 1).then(|| rayon::ThreadPoolBuilder::new().num_threads(jobs).build().ok()).flatten();
        let simulators: Vec<_> = (0..pool.as_ref().map_or(1, |_| jobs)).map(|_| make()).collect();
        let checkers = simulators[0].checkers(&case.scenario);
        let simulators = simulators.into_iter().map(Mutex::new).collect();
        WorkerPool { pool, simulators, checkers, budget: budget_of(&case.scenario), anomaly, tried: AtomicU64::new(0) }
    }

    /// How many candidates are tried at a time.
    pub(super) fn size(&self) -> usize {
        self.simulators.len()
    }

    /// How many candidates have been tried.
    pub(super) fn tried(&self) -> u64 {
        self.tried.load(Ordering::Relaxed)
    }

    /// Simulates a case. Pass the run to [`recycle`](WorkerPool::recycle) to reuse its memory.
    pub(super) fn simulate(&self, case: &Case) -> SimRun {
        let mut simulator = self.simulator().lock().unwrap_or_else(PoisonError::into_inner);
        simulator.simulate(case)
    }

    /// The operations of a case's run, in the order in which they began.
    pub(super) fn operations(&self, case: &Case) -> Vec<ExecutedOp> {
        self.simulator().lock().unwrap_or_else(PoisonError::into_inner).operations(case)
    }

    pub(super) fn recycle(&self, run: SimRun) {
        self.simulator().lock().unwrap_or_else(PoisonError::into_inner).recycle(run);
    }

    fn simulator(&self) -> &Mutex<Box<dyn CaseRunner>> {
        let thread = self.pool.as_ref().and_then(|pool| pool.current_thread_index());
        &self.simulators[thread.unwrap_or(0)]
    }

    /// The run's violation of the property, if any.
    pub(super) fn violation(&self, run: &SimRun) -> Option<Violation> {
        check_run(run, &self.checkers, &self.budget).into_violation(self.anomaly)
    }

    /// Whether the case violates the property and can be stored as a repro.
    pub(super) fn violates(&self, case: &Case) -> bool {
        self.tried.fetch_add(1, Ordering::Relaxed);
        let run = self.simulate(case);
        let violates = check_run(&run, &self.checkers, &BUDGET).into_violation(self.anomaly).is_some();
        self.recycle(run);
        violates && has_valid_faults(case)
    }

    /// The index of the first violating candidate, regardless of the number of threads.
    pub(super) fn first(&self, candidates: &[Case]) -> Option<usize> {
        match &self.pool {
            Some(pool) if candidates.len() > 1 => {
                pool.install(|| candidates.par_iter().with_max_len(1).position_first(|case| self.violates(case)))
            }
            _ => candidates.iter().position(|case| self.violates(case)),
        }
    }
}
