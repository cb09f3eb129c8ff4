//! Reports the blocks that a truncated export lacks.

use serde::Serialize;
use serde_json::{Value, json};

use crate::types::Height;

/// An export that ends before the block that its first line announces.
#[derive(Clone, Serialize)]
pub(super) struct Truncation {
    name: String,
    /// The height of its last complete block.
    height: Height,
    announced: Height,
}

impl Truncation {
    /// Returns the truncation of a file that was read to its end, if it has one.
    pub(super) fn of(name: &str, height: Height, announced: Option<Height>) -> Option<Self> {
        let announced = announced.filter(|announced| height < *announced)?;
        Some(Self { name: name.to_owned(), height, announced })
    }

    /// Returns a line for people. `restored` is the height of the longest source.
    pub(super) fn text(&self, restored: Height) -> String {
        let Self { name, height, announced } = self;
        let loss = match restored.next() {
            first if first > *announced => "Another source has the rest.".to_owned(),
            first if first == *announced => format!("No source has block {first}, so its payments may be missing."),
            first => format!("No source has blocks {first} to {announced}, so their payments may be missing."),
        };
        format!("{name} is truncated after block {height} of {announced}. {loss}")
    }

    pub(super) fn add_to(report: &mut Value, truncations: &[Self]) {
        if !truncations.is_empty() {
            report["truncated"] = json!(truncations);
        }
    }
}
