//! Requirements beyond a set of levels: Elle's other consistency models, prohibited and allowed anomalies, and
//! assumptions about keys. They are stored in [`super::Levels`], so they reach every checker that takes levels.

use std::str::FromStr;

use super::level::{Level, Order, normalize};
use super::phenomenon::Phenomenon::{self, *};

/// Every order, weakest first.
pub const ORDERS: [Order; 3] = [Order::Free, Order::Session, Order::RealTime];

/// A set of phenomena, each with the order that it needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Anomalies(u64);

impl Anomalies {
    pub(super) const NONE: Anomalies = Anomalies(0);

    /// The phenomena with every order from `weakest` to `strongest`.
    pub const fn new(phenomena: &[Phenomenon], weakest: Order, strongest: Order) -> Anomalies {
        let orders: u64 = (2 << strongest as u8) - (1 << weakest as u8);
        let mut bits = 0;
        let mut at = 0;
        while at < phenomena.len() {
            bits |= orders << (phenomena[at] as u8 * 3);
            at += 1;
        }
        Anomalies(bits)
    }

    /// The phenomena with every order up to `order`.
    pub const fn up_to(phenomena: &[Phenomenon], order: Order) -> Anomalies {
        Anomalies::new(phenomena, Order::Free, order)
    }

    /// The union.
    pub const fn union(self, other: Anomalies) -> Anomalies {
        Anomalies(self.0 | other.0)
    }

    /// Whether the set contains a phenomenon with this order.
    pub const fn contains(self, phenomenon: Phenomenon, order: Order) -> bool {
        self.0 & Anomalies::new(&[phenomenon], order, order).0 != 0
    }
}

/// An anomaly or a family of anomalies, by Elle's name or ours: `G1a`, `G-single-realtime`, `G2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnomalyName {
    /// The phenomena that the name stands for.
    pub(crate) phenomena: &'static [Phenomenon],
    /// From the suffix `-process` or `-realtime`.
    pub(crate) order: Option<Order>,
}

/// A text that names no anomaly.
#[derive(Debug, thiserror::Error)]
#[error("expected one of {}; the name of a cycle may end in -process or -realtime", anomaly_names())]
pub struct UnknownAnomaly;

fn anomaly_names() -> String {
    // `join` on this array gets unrolled, and LLVM then spends minutes on its length checks.
    Phenomenon::ALL.iter().fold("G1, G2".to_owned(), |names, next| names + ", " + next.name())
}

impl FromStr for AnomalyName {
    type Err = UnknownAnomaly;

    fn from_str(text: &str) -> Result<AnomalyName, UnknownAnomaly> {
        static ALL: [Phenomenon; Phenomenon::ALL.len()] = Phenomenon::ALL;
        let name = normalize(text);
        let (base, order) = match name.rsplit_once('-') {
            Some((base, "process")) => (base, Some(Order::Session)),
            Some((base, "realtime")) => (base, Some(Order::RealTime)),
            _ => (name.as_str(), None),
        };
        let phenomena: &[Phenomenon] = match base {
            "g1" => &[G1a, G1b, G1c],
            "g-single" | "g-single-item" | "gsib" | "g-sib" => {
                &[GSingle, NoVersionOrder, NonMonotonicView, FracturedRead, CausalityViolation]
            }
            "g-nonadjacent" | "g-nonadjacent-item" | "gsi" | "g-si" | "long-fork" => &[GNonadjacent, NoSnapshots],
            "g2" | "g2-item" | "write-skew" => &[G2Item, NoSerialOrder],
            "g-cursor" => &[LostUpdate],
            "future-read" => &[Internal],
            "cyclic-versions" => &[G0, IncompatibleOrder],
            _ => match ALL.iter().find(|phenomenon| phenomenon.name().eq_ignore_ascii_case(base)) {
                Some(phenomenon) => std::slice::from_ref(phenomenon),
                None => return Err(UnknownAnomaly),
            },
        };
        Ok(AnomalyName { phenomena, order })
    }
}

/// The phenomena that are special cases of one. As in Elle, prohibiting an anomaly prohibits these too.
fn special_cases(phenomenon: Phenomenon) -> &'static [Phenomenon] {
    match phenomenon {
        G1a => &[DirtyUpdate, IncompatibleOrder],
        G1c => &[G0],
        GSingle => {
            &[NoVersionOrder, LostUpdate, NonRepeatableRead, NonMonotonicView, FracturedRead, CausalityViolation]
        }
        GNonadjacent => &[NoSnapshots, GSingle],
        G2Item => &[NoSerialOrder, GNonadjacent],
        _ => &[],
    }
}

pub(super) fn with_special_cases(phenomena: &[Phenomenon], order: Order) -> Anomalies {
    let cases = phenomena.iter().map(|phenomenon| with_special_cases(special_cases(*phenomenon), order));
    cases.fold(Anomalies::up_to(phenomena, order), Anomalies::union)
}

/// A consistency model of Elle that is not a [`Level`] of the same name.
#[derive(Debug)]
pub struct ElleModel {
    /// The canonical name, followed by aliases.
    pub names: &'static [&'static str],
    /// The levels that are checked for the model.
    pub levels: &'static [Level],
    /// Anomalies that are prohibited in addition to those of the levels.
    pub prohibited: Anomalies,
    /// How closely the checks match the definition.
    pub fit: ModelFit,
}

/// How a [`ElleModel`] relates to the checks that stand for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ModelFit {
    /// The checks decide the model.
    Exact,
    /// The checks cover all that Elle checks, but not this phenomenon of the model's definition.
    Without(&'static str),
    /// The levels imply the model, so their violation proves nothing.
    Sufficient,
}

const fn model(
    names: &'static [&'static str],
    levels: &'static [Level],
    prohibited: Anomalies,
    fit: ModelFit,
) -> ElleModel {
    ElleModel { names, levels, prohibited, fit }
}

pub(super) const MODELS: &[ElleModel] = {
    use Level::*;
    use ModelFit::{Exact, Sufficient, Without};
    use Order::{Free, RealTime, Session};
    const NONE: Anomalies = Anomalies::NONE;
    const TRANSITIVE: Anomalies = Anomalies::up_to(&[CausalityViolation], Free);
    const fn g0(order: Order) -> Anomalies {
        Anomalies::up_to(&[G0], order)
    }
    const fn g1c(order: Order) -> Anomalies {
        Anomalies::up_to(&[G0, G1c], order)
    }
    &[
        model(&["strong-session-read-uncommitted", "strong-session-pl-1"], &[ReadUncommitted], g0(Session), Exact),
        model(&["strong-read-uncommitted", "strong-pl-1"], &[ReadUncommitted], g0(RealTime), Exact),
        model(&["strong-session-read-committed", "strong-session-pl-2"], &[ReadCommitted], g1c(Session), Exact),
        model(&["strong-read-committed", "strong-pl-2"], &[ReadCommitted], g1c(RealTime), Exact),
        model(&["causal-cerone"], &[ReadAtomic], TRANSITIVE, Exact),
        model(&["parallel-snapshot-isolation", "psi", "parallel-si"], &[ConsistentView], NONE, Exact),
        model(&["update-atomic"], &[ReadAtomic, CursorStability], NONE, Without("write conflicts across keys")),
        model(&["prefix"], &[ReadAtomic], TRANSITIVE, Without("long forks")),
        model(&["monotonic-view", "pl-2l"], &[ReadCommitted], NONE, Without("G-monotonic")),
        model(&["monotonic-snapshot-read", "pl-msr"], &[ReadCommitted], NONE, Without("G-MSR")),
        model(&["forward-consistent-view", "pl-fcv"], &[ConsistentView], NONE, Without("G-SIb beyond G-single")),
        model(&["update-serializable", "pl-3u"], &[ConsistentView], NONE, Without("G-update beyond G-single")),
        model(&["pram"], &[Causal], NONE, Sufficient),
        model(&["monotonic-reads"], &[Causal], NONE, Sufficient),
        model(&["monotonic-writes"], &[Causal], NONE, Sufficient),
        model(&["read-your-writes"], &[SessionReadAtomic], NONE, Sufficient),
        model(&["writes-follow-reads"], &[Causal], NONE, Sufficient),
        model(&["none"], &[], NONE, Exact),
    ]
};

/// The main name of everything that [`super::Levels::named`] accepts.
pub fn model_names() -> impl Iterator<Item = &'static str> {
    Level::ALL.into_iter().map(Level::name).chain(MODELS.iter().map(|model| model.names[0]))
}

/// The part of a request that is not a set of levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// One bit for each of [`MODELS`].
    pub(super) models: u32,
    /// Anomalies that are prohibited in addition to those of the levels.
    pub prohibited: Anomalies,
    /// Anomalies that are waived.
    pub allowed: Anomalies,
    /// The assumed version order of registers.
    pub keys: KeyOrder,
}

impl Rules {
    pub(crate) const NONE: Rules =
        Rules { models: 0, prohibited: Anomalies::NONE, allowed: Anomalies::NONE, keys: KeyOrder::Unknown };

    /// Whether there is no rule.
    pub const fn is_empty(self) -> bool {
        self.models == 0 && self.prohibited.0 == 0 && self.allowed.0 == 0 && matches!(self.keys, KeyOrder::Unknown)
    }

    pub(crate) const fn union(self, other: Rules) -> Rules {
        Rules {
            models: self.models | other.models,
            prohibited: self.prohibited.union(other.prohibited),
            allowed: self.allowed.union(other.allowed),
            keys: if self.keys as u8 > other.keys as u8 { self.keys } else { other.keys },
        }
    }

    /// The requested models.
    pub fn models(self) -> impl Iterator<Item = &'static ElleModel> {
        MODELS.iter().enumerate().filter(move |(at, _)| self.models & (1 << at) != 0).map(|(_, model)| model)
    }
}

/// The database's per-register ordering guarantee. Each variant includes the previous ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum KeyOrder {
    /// No guarantee.
    #[default]
    Unknown,
    /// A transaction's write is later than the versions of that key that it read before.
    WritesFollowReads,
    /// A session never accesses an older version of a key than it accessed before.
    Sequential,
    /// A transaction never accesses an older version of a key than one that completed before it began.
    Linearizable,
}
