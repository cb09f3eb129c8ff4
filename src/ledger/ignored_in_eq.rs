//! Fields that do not count when two values are compared.

use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

/// A value that `Eq` and `Hash` ignore, such as a cache.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct IgnoredInEq<T>(pub(super) T);

impl<T> PartialEq for IgnoredInEq<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Eq for IgnoredInEq<T> {}

impl<T> Hash for IgnoredInEq<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
