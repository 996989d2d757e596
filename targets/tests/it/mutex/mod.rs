//! Tests of `duress-mutex`.

mod coordinator;
mod fairness;
mod lease_renewal;
mod maekawa;
mod ricart_agrawala;
mod ring;
mod support;
