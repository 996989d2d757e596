//! The names under which a scenario declares templates: `NAME`, or `WORKLOAD/NAME` for one workload only.

use duress_core::history::Function;
use duress_core::plugin::{USER_NAME, is_user_name};

use crate::values::SCALAR_READS;

/// The operation that collects the events of a subscription.
pub(crate) const WATCH: &str = "watch";
/// The operation that removes a key.
pub(crate) const DELETE: &str = "delete";
/// The operations that only one workload has, so that their templates are always `WORKLOAD/NAME`. Other workloads, such as
/// `custom`, can use the same names for something else.
pub(crate) const OWN_OPERATIONS: &[(&str, &str)] =
    &[(WATCH, "compact"), ("lease", "grant"), ("lease", "attach"), ("job-queue", "pending")];
/// The workload whose operations the scenario defines.
pub(crate) const CUSTOM: &str = "custom";

/// The operations that the bundled workloads invoke on a client.
pub(crate) const OPERATIONS: &[&str] = &[
    "read",
    "write",
    "cas",
    "add",
    "remove",
    "contains",
    "get",
    "put",
    "append",
    "enqueue",
    "dequeue",
    "drain",
    "acquire",
    "renew",
    "release",
    "txn",
    "transfer",
    "generate",
    "increment",
    "decrement",
    "assign",
    "send",
    "poll",
    "list",
    "echo",
    "propose",
    DELETE,
    WATCH,
];

/// The templates that delimit a transaction.
const TRANSACTION_CONTROL: &[&str] = &["begin", "commit", "rollback"];

/// The bundled workloads that are not in [`SCALAR_READS`].
const OTHER_WORKLOADS: &[&str] = &["append-log", "broadcast", CUSTOM, "idempotency", "job-queue", "list-append"];

/// The workload to which a template is restricted, and its operation.
pub(crate) fn split(name: &str) -> (Option<&str>, Function) {
    match name.split_once('/') {
        Some((workload, name)) => (Some(workload), Function::named(name)),
        None => (None, Function::named(name)),
    }
}

/// Whether a template is never sent, and is not a likely misspelling of one that would be. A misspelled `cas` or
/// `commit` silently changes what is tested, so [`check`] refuses it.
pub(crate) fn is_unused(name: &str, kind: &str) -> bool {
    let is_close = |known: &&str| strsim::osa_distance(&name.to_lowercase(), known) <= 1;
    !name.contains('/') && check(name, kind).is_err() && !OPERATIONS.iter().chain(TRANSACTION_CONTROL).any(is_close)
}

/// Validates the name of a template for this kind of client. An error is a reason and a suggestion.
pub(crate) fn check(name: &str, kind: &str) -> Result<(), (&'static str, String)> {
    let (workload, function) = split(name);
    let has_transactions = matches!(kind, "redis" | "postgres" | "mysql");
    let workloads = [SCALAR_READS, OTHER_WORKLOADS].concat();
    match (workload, function.name()) {
        (Some(workload), _) if !workloads.contains(&workload) => {
            Err(("there is no such workload", format!("the workloads are {}", workloads.join(", "))))
        }
        (Some(CUSTOM), WATCH) => Err(("`watch` belongs to the watch workload", "choose another name".into())),
        (_, WATCH) if !matches!(kind, "http" | "redis") => {
            Err(("this client cannot subscribe", "use `http`, `redis` or a client program".into()))
        }
        (Some(workload), name) if OWN_OPERATIONS.contains(&(workload, name)) => Ok(()),
        (Some(CUSTOM), name) if is_user_name(name) => Ok(()),
        (Some(CUSTOM), _) => Err(("this is not a valid name", format!("use {USER_NAME}"))),
        (_, name) if OPERATIONS.contains(&name) || (has_transactions && TRANSACTION_CONTROL.contains(&name)) => Ok(()),
        (_, name) if let Some((owner, _)) = OWN_OPERATIONS.iter().find(|(_, own)| *own == name) => {
            Err(("this operation belongs to one workload", format!("write `{owner}/{name}`, or `{CUSTOM}/{name}`")))
        }
        (_, name) => Err((
            "no workload has this operation",
            format!("the operations are {}; declare your own as `{CUSTOM}/{name}`", OPERATIONS.join(", ")),
        )),
    }
}
