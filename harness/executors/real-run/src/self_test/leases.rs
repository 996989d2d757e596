//! Tests the clients of the `lock` and `lease` workloads. A result counts only if it came before the lease could expire.

use std::time::Duration;

use duress_checker_api::LockOp;
use duress_core::history::{Function, Outcome, Process, Value};
use tokio::time::{Instant, sleep};

use super::scratch::{Pass, PassFailure};

/// The pause between a grant and its check. It exposes a time to live that is sent in the wrong unit.
const PAUSE: Duration = Duration::from_millis(50);
/// The workload numbers its leases from 1.
const FIRST_LEASE_ID: u64 = 1 << 30;

/// A held lock must be refused to a second process.
pub(super) async fn lock(pass: &mut Pass<'_>, lease: Duration, is_fenced: bool) -> Result<(), PassFailure> {
    let began = Instant::now();
    let request = Value::record([("lease-ms", (lease.as_millis() as u64).into())]);
    let result = pass.require("acquire", request.clone()).await?;
    if is_fenced && result == Value::Bool(true) {
        return Err(PassFailure::Wrong("`acquire` returned no fencing token; set `workload.fencing: false`".into()));
    }
    let token = token_of(result, pass.session.process);
    sleep(PAUSE).await;
    let mut rival = pass.clients.sessions().unrecorded(pass.attempt + 1);
    rival.assign(pass.session.node);
    let holder = std::mem::replace(&mut pass.session, rival);
    let second = pass.perform(Function::named("acquire"), request).await;
    let token = match second.outcome {
        Outcome::Ok if began.elapsed() < lease / 2 => {
            return Err(PassFailure::Wrong("a lock that was held was granted again".into()));
        }
        // The client has waited for the first lease to end.
        Outcome::Ok => token_of(second.result, second.process),
        _ => {
            pass.session = holder;
            token
        }
    };
    pass.perform(Function::named("release"), token).await;
    Ok(())
}

fn token_of(result: Value, process: Process) -> Value {
    LockOp::granted_token(&result, process).map_or(result, Value::from)
}

/// The key of a lease must exist after the grant, and after a renewal.
pub(super) async fn lease(pass: &mut Pass<'_>, lease: Duration, attaches: bool) -> Result<(), PassFailure> {
    let began = Instant::now();
    let millis = lease.as_millis() as u64;
    let fields =
        [("id", FIRST_LEASE_ID + pass.attempt as u64), ("lease-ms", millis), ("lease-s", millis.div_ceil(1_000))];
    let request = Value::record(fields.map(|(name, number)| (name, number.into())));
    if attaches {
        pass.require("grant", request.clone()).await?;
    }
    for update in [if attaches { "attach" } else { "grant" }, "renew"] {
        pass.require(update, request.clone()).await?;
        sleep(PAUSE).await;
        if pass.require("read", Value::Nil).await?.is_nil() && began.elapsed() < lease / 2 {
            return Err(PassFailure::Wrong(format!("a read after an acknowledged `{update}` did not find the key")));
        }
    }
    Ok(())
}
