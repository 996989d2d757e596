//! The preferences of one run's [explorer](super::explorer). Each run draws its own, as in swarm testing.

use std::time::Duration;

use duress_fault::Kind;
use duress_machine_sim::{Cause, NodeStep};

use super::cluster::Changes;
use crate::recipe::random::Random;

/// The events that can provoke faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    Election,
    RoleChange,
    TermChange,
    Exit,
    Restart,
    Snapshot,
    Write,
    Commit,
    Response,
    AnyStep,
}

impl Occasion {
    /// Each of these may provoke faults whenever it occurs.
    const RARE: [Occasion; 6] =
        [Self::Election, Self::RoleChange, Self::TermChange, Self::Exit, Self::Restart, Self::Snapshot];
    /// The explorer waits for one of these after a random pause.
    pub(super) const FREQUENT: [Occasion; 5] =
        [Self::Write, Self::Commit, Self::Response, Self::AnyStep, Self::AnyStep];

    pub(super) fn occurs(self, step: &NodeStep, changes: Changes) -> bool {
        match self {
            Occasion::Election => changes.elected,
            Occasion::RoleChange => changes.role,
            Occasion::TermChange => changes.term,
            Occasion::Exit => step.cause == Cause::Exit,
            Occasion::Restart => matches!(step.cause, Cause::Start { .. }),
            Occasion::Snapshot => step.rewrote,
            Occasion::Write => step.appended,
            Occasion::Commit => changes.committed,
            Occasion::Response => step.response_type.is_some(),
            Occasion::AnyStep => true,
        }
    }
}

/// One thing that the explorer can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    Inject(Kind),
    /// Heals some of the explorer's faults.
    Heal,
    /// Replaces the partitions with one that leaves a bare majority.
    Regroup,
    /// Delays the replies to the leader more and more, and then cuts its outgoing links.
    Strand,
}

pub(super) struct Style {
    moves: Vec<Move>,
    weights: Vec<f64>,
    /// The probability of reacting to each [rare](Occasion::RARE) occasion.
    eagerness: [f64; Occasion::RARE.len()],
    /// The mean pause before the next [frequent](Occasion::FREQUENT) occasion.
    pub(super) pause: Duration,
    /// The number of occasions on which the explorer makes random moves.
    pub(super) budget: usize,
    /// Whether every election provokes a new partition, which usually leaves the winner in a minority.
    pub(super) deposes: bool,
    /// Whether a node that stops without a fault, for example because it was fenced, is restarted soon.
    pub(super) revives: bool,
    /// Whether the first move also changes the rates of the clocks. Drift within the target's bound disturbs nothing
    /// else, so it accompanies other faults.
    pub(super) drifts: bool,
    /// A move at the leader that precedes all others.
    pub(super) opening: Option<Move>,
}

impl Style {
    /// Draws a style for these fault kinds and this failure-detection timeout.
    pub(super) fn draw(kinds: &[Kind], timeout: Duration, random: &mut Random) -> Style {
        let [cuts, crashes, drifts] = [Kind::Partition, Kind::Crash, Kind::ClockRate].map(|kind| kinds.contains(&kind));
        let injections = kinds.iter().filter(|kind| **kind != Kind::ClockRate).map(|kind| Move::Inject(*kind));
        let strand = (cuts && kinds.contains(&Kind::Delay)).then_some(Move::Strand);
        let moves: Vec<Move> =
            injections.chain([Move::Heal]).chain(cuts.then_some(Move::Regroup)).chain(strand).collect();
        let base_weight = |choice: &Move| match choice {
            Move::Inject(Kind::Partition) => 3.0,
            Move::Inject(Kind::Delay) | Move::Regroup => 2.0,
            Move::Inject(Kind::PowerLoss) | Move::Heal => 1.5,
            Move::Inject(Kind::Crash | Kind::Pause) => 0.5,
            Move::Inject(_) | Move::Strand => 1.0,
        };
        Style {
            weights: moves.iter().map(|choice| base_weight(choice) * random.pick(&[0.1, 1.0, 1.0, 3.0])).collect(),
            moves,
            eagerness: Occasion::RARE.map(|occasion| match occasion {
                Occasion::Election => random.pick(&[0.0, 0.5, 1.0]),
                _ => random.pick(&[0.0, 0.0, 0.1, 0.4]),
            }),
            pause: random.scaled(timeout, 0.3, 3.0),
            budget: random.next().log_uniform(1.0, 12.0).round() as usize,
            deposes: cuts && random.chance(0.3),
            revives: crashes && random.chance(0.6),
            drifts: drifts && random.chance(0.6),
            opening: None,
        }
    }

    pub(super) fn choose_move(&self, random: &mut Random) -> Move {
        random.weighted(&self.weights).map_or(Move::Heal, |index| self.moves[index])
    }

    /// Usually one of the moves that make a leader lose its majority.
    pub(super) fn choose_opening(&self, random: &mut Random) -> Option<Move> {
        let choice =
            random.pick(&[Some(Move::Strand), Some(Move::Strand), Some(Move::Regroup), Some(Move::Regroup), None]);
        choice.filter(|choice| self.moves.contains(choice))
    }

    /// Decides whether a rare occasion in this step provokes moves.
    pub(super) fn is_provoked(&self, step: &NodeStep, changes: Changes, random: &mut Random) -> bool {
        let mut rare = Occasion::RARE.iter().zip(self.eagerness);
        rare.any(|(occasion, eagerness)| occasion.occurs(step, changes) && random.chance(eagerness))
    }
}
