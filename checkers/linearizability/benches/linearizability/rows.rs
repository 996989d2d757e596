//! The histories that the engine's speed is measured on.

use duress_synth::{RegisterAnomaly, RegisterOptions};

/// Benchmark names and generator options. All use seed 1.
pub(crate) fn all() -> Vec<(&'static str, RegisterOptions)> {
    let base = RegisterOptions::default();
    let wide = RegisterOptions { operations: 1_000_000, clients: 50, keys: 1000, ..base.clone() };
    let unique = RegisterOptions { values: None, cas: 0.0, ..wide.clone() };
    let stale = Some(RegisterAnomaly::StaleRead);
    let short = RegisterOptions { clients: 10, ..base.clone() };
    let phantom = Some(RegisterAnomaly::Phantom);
    vec![
        ("1 key, 5 clients, 10k", RegisterOptions { operations: 10_000, ..base.clone() }),
        ("1 key, 5 clients, 100k", RegisterOptions { operations: 100_000, ..base.clone() }),
        ("1 key, 20 clients, 10k", RegisterOptions { operations: 10_000, clients: 20, ..base.clone() }),
        ("1000 keys, 50 clients, 1M", wide.clone()),
        ("same, 1% indeterminate", RegisterOptions { indeterminate: 0.01, ..wide.clone() }),
        ("1M unique values, one stale read", RegisterOptions { anomaly: stale, ..unique.clone() }),
        (
            "100 keys, 100k, 1% indeterminate, stale",
            RegisterOptions { operations: 100_000, keys: 100, indeterminate: 0.01, anomaly: stale, ..wide },
        ),
        (
            "1 key, 10 clients, 1k, 3% indet., stale",
            RegisterOptions { indeterminate: 0.03, anomaly: stale, ..short.clone() },
        ),
        (
            "1 key, 10 clients, 1k, 10% indet., phantom",
            RegisterOptions { indeterminate: 0.1, anomaly: phantom, ..short.clone() },
        ),
        ("1 key, 10 clients, 1k, 10% indet., stale", RegisterOptions { indeterminate: 0.1, anomaly: stale, ..short }),
        ("10M unique values, 10,000 keys", RegisterOptions { operations: 10_000_000, keys: 10_000, ..unique }),
    ]
}
