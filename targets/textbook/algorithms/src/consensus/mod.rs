//! Textbook consensus algorithms: clients propose values for an instance, and all receive the same decision.
//!
//! | target | algorithm | tolerates | requires |
//! |---|---|---|---|
//! | [`synod`] | single-decree Paxos, one role per node | delay, loss, crashes | a majority of acceptors, a learner, a proposer |
//! | [`ben_or`] | voting rounds with random tie-breaking | delay, transient loss, crashes | a majority; terminates with probability 1 |
//! | [`generals`] | relayed orders, signed or unsigned | Byzantine nodes | synchronous rounds |
//! | [`pbft`] | prepare and commit quorums, view changes | Byzantine nodes, delay, loss, crashes | over two thirds correct and reachable |
//! | [`two_generals`] | a chain of acknowledgements | nothing: one lost message breaks agreement | – |

mod api;
pub mod ben_or;
pub mod generals;
pub mod pbft;
pub mod synod;
pub mod two_generals;
