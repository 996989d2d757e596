//! Tests of real runs that need no cluster.

mod capabilities;
