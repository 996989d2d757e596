//! Compares measurements with theory, for the table in docs/textbook.md.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::simulate;

/// The number of runs of an experiment whose samples within one run are correlated.
const RUNS: u64 = 20;
/// The 99.5th percentile of Student's t-distribution with 19 degrees of freedom.
const T_99: f64 = 2.861;

#[derive(Clone, Copy)]
enum Theory {
    /// The mean of one run's independent samples.
    Mean(f64),
    /// The mean over several runs.
    MeanOfRuns(f64),
    /// The mean over several runs, where theory gives only bounds.
    MeanWithin(f64, f64),
    Exactly(f64),
    Between(f64, f64),
    /// There is no formula, but the mean over several runs exceeds this.
    Above(f64),
}

/// The system, a description, the metric, the settings, the formula and its value.
type Experiment = (&'static str, &'static str, &'static str, &'static str, &'static str, Theory);

#[rustfmt::skip]
fn experiments() -> Vec<Experiment> {
    use Theory::{Above, Between, Exactly, Mean, MeanOfRuns, MeanWithin};
    let ln = f64::ln;
    let log2 = f64::log2;
    vec![
        ("directory", "bytes through the directory per lookup, iterative", "directory-bytes",
            "workload.rate=50 duration=2s", "headers only", Between(1.0, 96.0)),
        ("directory", "the same per write of 256 bytes, recursive", "directory-bytes",
            "target.resolution=recursive target.move_every=60s workload.mix={write: 1} workload.rate=50 duration=2s",
            "twice the object, and headers", Between(512.0, 608.0)),
        ("directory", "log records at a compaction, L = `compact_after` = 64", "log-records",
            "target.compact_after=64 duration=3s", "L, or twice the state", Between(64.0, 128.0)),
        ("chord", "hops, N = 256", "hops",
            "target.nodes=256 target.spacing=even target.stabilize_every=1s workload.rate=300 duration=2s", "½·log₂N", Mean(4.0)),
        ("kademlia", "hops, N = 256", "hops",
            "target.nodes=256 target.republish_every=60s workload.rate=200 duration=1s", "at most log₂N", Between(0.0, 8.0)),
        ("can", "hops, N = 64, d = 2", "hops",
            "target.nodes=64 target.republish_every=60s workload.rate=300 duration=2s", "(d/4)·N^(1/d)", Mean(4.0)),
        ("chord", "keys that a join moves, N = 16, K = 200", "keys-moved-by-join", DHT_JOIN, "K/(N + 1)", MeanOfRuns(200.0 / 17.0)),
        ("kademlia", "the same", "keys-moved-by-join", DHT_JOIN, "K/(N + 1)", MeanOfRuns(200.0 / 17.0)),
        ("can", "the same, with equal zones", "keys-moved-by-join", DHT_JOIN, "K/(2N)", MeanOfRuns(200.0 / 32.0)),
        ("kademlia", "share of its buckets that a join fills, N = 64", "buckets-filled-by-join",
            "target.nodes=65 target.spares=1 target.republish_every=60s duration=1s faults=[{at: 200ms, add-node: n65}]", "all", Exactly(1.0)),
        ("gossip", "rounds of push, n = 64, full views", "rounds",
            "target.nodes=64 target.view_size=63 workload.concurrency=1 workload.ops=2 duration=2s", "log₂n + ln n + 1.18", MeanOfRuns(log2(64.0) + ln(64.0) + 1.18)),
        ("swim", "periods until a member is probed, n = 8", "periods-until-probed",
            "workload.rate=1 duration=20s", "1/(1 − (1 − 1/7)^7)", Mean(1.0 / (1.0 - (6.0f64 / 7.0).powi(7)))),
        ("pubsub", "messages per event, with S = 2 subscribers per topic", "messages_per_operation",
            "target.nodes=8 workload.concurrency=1 workload.ops=50 duration=3s", "2(1 + S)", Exactly(6.0)),
        ("file-sharing", "peers that a Gnutella query reaches, TTL 3", "peers-reached",
            "target.nodes=256 target.overlay=gnutella target.ttl=3 workload.rate=100 duration=1s", "at most 3(2^TTL − 1)", Between(0.0, 21.0)),
        ("swarm", "seed uploads until it has sent all 24 pieces, rarest first", "seed-uploads-for-one-copy",
            "duration=1s", "one per piece", Exactly(24.0)),
        ("swarm", "the same, in order", "seed-uploads-for-one-copy",
            "target.selection=in-order duration=1s", "more", Above(24.0)),
        ("swarm", "upload intervals per piece of a free rider, N = 12, C = 10 uploading", "free-rider-intervals-per-piece",
            FREE_RIDERS, "1/(s·C/(N − 1) + 1/N), for a share s = 1 to 0.2 of random uploads", MeanWithin(1.01, 3.77)),
        ("hash-ring", "ms to repair a disk from P = 5 peers, each comparing every T = 500 ms", "repair-ms",
            "target.nodes=6 target.repair_every=500ms duration=3s faults=[{at: 2s, duration: 200ms, wipe: n1}]", "at most T", Between(0.0, 500.0)),
        ("hash-ring", "share of keys that a join moves, N = 4", "share-moved-by-join", JOIN, "1/(N + 1)", MeanOfRuns(0.2)),
        ("hash-ring", "variance of the load, V = 8 tokens, K = 100 keys", "load-variance", JOIN,
            "(N − 1)(NV + K)/(K(NV + 1))", MeanOfRuns(3.0 * 132.0 / 3300.0)),
        ("dynamo", "ms until m = 2 more replicas have a write, anti-entropy every T = 1 s", "convergence-ms",
            "target.write_all=false target.write_quorum=1 target.repair_every=1s workload.rate=10 duration=4s", "T·m/(m + 1)", MeanOfRuns(2000.0 / 3.0)),
        ("dynamo", "variance of the nodes' shares, N = 6, V = 8 tokens", "share-variance",
            "target.nodes=6 target.virtual_nodes=8 duration=1s", "(N − 1)/(NV + 1)", MeanOfRuns(5.0 / 49.0)),
        ("dynamo", "digests to find one difference among K = 8 keys, with four children per subtree", "digests-per-repair",
            ONE_DIFFERENCE, "4·Σⱼ(1 − (1 − 4⁻ʲ)^(K − 1))", MeanOfRuns((0..20).map(|j| 4.0 - 4.0 * (1.0 - 0.25f64.powi(j)).powi(7)).sum())),
        ("gfs", "ms to re-replicate C = 4 chunks, lease L = 600 ms, one per T = 200 ms", "re-replication-ms",
            "target.repair_every=200ms target.replicas=2 target.chunk_size=1000 workload.keys=8 workload.rate=150 duration=3s faults=[{at: 1s, duration: 2s, kill: n2}]",
            "L + (C − ½)T", MeanOfRuns(1300.0)),
        ("gfs", "lookups at the master per append, N = 4 caches, c = 32 records per chunk", "lookups-per-append",
            "target.chunk_size=32 target.cache_time=1h workload.keys=1 workload.rate=100 duration=10s", "N/c", Mean(0.125)),
        ("erasure", "bytes stored per byte, Reed–Solomon (6, 4)", "storage-overhead", "duration=1s", "6/4", Exactly(1.5)),
        ("erasure", "the same, XOR (5, 4)", "storage-overhead", "target.code=xor duration=1s", "5/4", Exactly(1.25)),
        ("erasure", "the same, LT with 16 blocks", "storage-overhead", "target.code=lt workload.ops=2 duration=1s", "more than 6/4", Above(1.5)),
        ("erasure", "shards read to rebuild one, Reed–Solomon (6, 4)", "shards-read-per-repair",
            "duration=2s faults=[{at: 1s, duration: 200ms, wipe: n1}]", "the data shards", Exactly(4.0)),
        ("mapreduce", "task times per job, with a tenfold straggler", "task-times-per-job",
            "target.stragglers=1 target.task_time=100ms target.backup_tasks=false workload.concurrency=1 duration=8s", "2·10", Exactly(20.0)),
        ("mapreduce", "the same, with backup tasks", "task-times-per-job",
            "target.stragglers=1 target.task_time=100ms workload.concurrency=1 duration=4s", "2·2", Exactly(4.0)),
        ("proof-of-work", "odds of an attack, q = 0.3, z = 6", "attack-succeeds",
            "target.nodes=1 target.attacker_power=0.3 target.block_interval=500ms workload.rate=0.01 duration=20000s", "Rosenfeld", Mean(0.156_45)),
        ("proof-of-work", "the same, q = 0.1", "attack-succeeds",
            "target.nodes=1 target.attacker_power=0.1 target.block_interval=250ms workload.rate=0.01 duration=86400s", "Rosenfeld", Mean(0.000_591)),
        ("proof-of-stake", "share of blocks by the node with 5 of 15 units", "blocks-by-richest-node",
            "workload.rate=1 duration=100s", "its share of the stake", Mean(1.0 / 3.0)),
        ("proof-of-stake", "slots from conflicting votes to a final slashing", "slots-until-slashed",
            "target.attackers=2 duration=3s", "one for the evidence, two to finalize it", Exactly(3.0)),
        ("clock-sync", "error in ms, Cristian, replies 40 ms slower than requests", "clock_difference_ms",
            ASYMMETRY, "half the asymmetry", MeanOfRuns(20.0)),
        ("snapshot", "markers per snapshot, N = 4", "markers", "duration=1s", "N(N − 1)", Exactly(12.0)),
        ("file-transfer", "packets that arrive without retransmission, n = 4, p = 0.1", "arrives-without-retransmission",
            "workload.early_fetches=false duration=10s", "(1 − p)^n", Mean(0.9f64.powi(4))),
    ]
}

const JOIN: &str = "target.nodes=5 target.spares=1 target.virtual_nodes=8 workload.early_fetches=false
    workload.concurrency=1 workload.ops=100 workload.rate=1000 duration=3s
    faults=[{when: {operations: 100}, add-node: n5}]";
const DHT_JOIN: &str =
    "target.nodes=17 target.spares=1 target.replicas=1 target.republish_every=60s workload.kind=objects
    workload.early_fetches=false workload.concurrency=1 workload.ops=200 workload.rate=1000 duration=5s
    faults=[{when: {operations: 200}, add-node: n17}]";
const ONE_DIFFERENCE: &str = "target.nodes=2 target.replicas=2 target.write_all=false target.write_quorum=1
    target.read_quorum=1 target.repair_every=50ms workload.keys=8 workload.rate=8 workload.concurrency=1 duration=30s";
const FREE_RIDERS: &str = "target.nodes=12 target.pieces=64 target.free_riders=2 duration=6s";
const ASYMMETRY: &str = "target.nodes=2 workload.concurrency=2 duration=2s
    faults=[{at: 0s, duration: 2s, delay: {links: [[n1, n2]], one_way: true, by: 40ms}}]";

/// The `parts` of a run's measurement, or for each part the plain metric of that name.
fn measure<const N: usize>(experiment: &Experiment, seed: u64, parts: [&str; N]) -> [f64; N] {
    let (system, _, metric, settings, ..) = *experiment;
    let faults = if settings.contains("faults=") { "" } else { "faults=none" };
    let results = simulate(system, &format!("{settings} {faults}"), seed).check();
    let metrics: BTreeMap<_, _> = results.reports.into_iter().flat_map(|report| report.metrics).collect();
    let find = |part| metrics.get(metric).or_else(|| metrics.get(&*format!("measured.{metric}.{part}")));
    parts.map(|part| *find(part).unwrap_or_else(|| panic!("{system} did not measure {metric}: {metrics:?}")))
}

/// The mean of several runs' means, and the half-width of its 99 % interval.
fn over_runs(experiment: &Experiment) -> (f64, f64) {
    let means: Vec<f64> = (1..=RUNS).map(|seed| measure(experiment, seed, ["mean"])[0]).collect();
    let mean = means.iter().sum::<f64>() / RUNS as f64;
    let variance = means.iter().map(|one| (one - mean).powi(2)).sum::<f64>() / (RUNS - 1) as f64;
    (mean, T_99 * (variance / RUNS as f64).sqrt())
}

/// Three significant digits of `scale`.
fn rounded(number: f64, scale: f64) -> String {
    format!("{number:.*}", (2.0 - scale.abs().log10().floor()).max(0.0) as usize)
}

/// Runs the experiments. Panics if one contradicts its theory.
pub(crate) fn table() -> String {
    let mut table = "| system | quantity | theory | measured |\n|---|---|---|---|\n".to_owned();
    let mut contradictions = Vec::new();
    for experiment in experiments() {
        let (system, quantity, _, _, formula, theory) = experiment;
        let interval = |(mean, margin): (f64, f64)| format!("{} ± {}", rounded(mean, mean), rounded(margin, mean));
        let (predicted, measured, agrees) = match theory {
            Theory::Mean(expected) | Theory::MeanOfRuns(expected) => {
                let is_one_run = matches!(theory, Theory::Mean(_));
                let (mean, margin) = if is_one_run {
                    measure(&experiment, 1, ["mean", "margin"]).into()
                } else {
                    over_runs(&experiment)
                };
                (
                    format!("{formula}: {}", rounded(expected, expected)),
                    interval((mean, margin)),
                    (mean - expected).abs() <= margin,
                )
            }
            Theory::Exactly(expected) => {
                let [mean, max] = measure(&experiment, 1, ["mean", "max"]).map(|value| (value * 1e6).round() / 1e6);
                (format!("{formula}: {expected}"), mean.to_string(), [mean, max] == [expected; 2])
            }
            Theory::Between(low, high) => {
                let [mean, max] = measure(&experiment, 1, ["mean", "max"]);
                (
                    format!("{formula}: {low} to {high}"),
                    format!("{}, at most {}", rounded(mean, mean), max.ceil()),
                    low <= mean && max <= high,
                )
            }
            Theory::MeanWithin(low, high) => {
                let (mean, margin) = over_runs(&experiment);
                (
                    format!("{formula}: {low} to {high}"),
                    interval((mean, margin)),
                    low < mean - margin && mean + margin < high,
                )
            }
            Theory::Above(low) => {
                let (mean, margin) = over_runs(&experiment);
                (formula.to_owned(), interval((mean, margin)), mean - margin > low)
            }
        };
        let row = format!("| `{system}` | {quantity} | {predicted} | {measured} |");
        writeln!(table, "{row}").unwrap();
        contradictions.extend((!agrees).then_some(row));
    }
    assert!(contradictions.is_empty(), "{contradictions:#?}\n{table}");
    table
}
