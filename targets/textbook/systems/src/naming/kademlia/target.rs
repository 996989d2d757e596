//! The `kademlia` target: options and guarantees.

use duress_core::plugin::{Opt, OptionError, Opts, TargetFacts};
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, SPARES, rpc_timeout};

use crate::naming::dht::{self, HAND_OVER, REPLICAS, REPUBLISH};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "kademlia",
    about: "a distributed hash table with the XOR metric and k-buckets",
    family: "naming",
    options: &[
        Opt::nodes(2..=MAX_NODES, 8),
        SPARES,
        REPLICAS,
        Opt::integer("bucket_size", 2..=20, 4, "Contacts per bucket, the k of the paper."),
        REPUBLISH,
        HAND_OVER,
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
    ],
    facts,
}
.with(&[], dht::tolerance);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    if options.integer("replicas") > options.integer("bucket_size") {
        return Err(OptionError::new(&["replicas", "bucket_size"], "target.replicas exceeds target.bucket_size"));
    }
    dht::facts(options, &[])
}
