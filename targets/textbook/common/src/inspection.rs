//! The traits that the model checker and the `adversary` fault require of a system.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use crate::System;

/// A [`System`] whose [`Node`](crate::Node) is [`ModelCheckable`](duress_target_api::ModelCheckable). Derive the traits, and keep
/// the configuration in a [`Shared`]. Two states are equal if they feed the same bytes to a hasher.
pub trait Inspectable:
    System<Record: Eq + Hash, Continuation: Clone + Hash + Sync> + Clone + Hash + Debug + Sync
{
}

impl<S> Inspectable for S where
    S: System<Record: Eq + Hash, Continuation: Clone + Hash + Sync> + Clone + Hash + Debug + Sync
{
}

/// A configuration. It is the same in all states, so hashes and traces leave it out.
pub struct Shared<T>(Arc<T>);

impl<T> From<Arc<T>> for Shared<T> {
    fn from(value: Arc<T>) -> Self {
        Shared(value)
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Shared(self.0.clone())
    }
}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl<T> Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}
