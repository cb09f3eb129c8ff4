//! The flag `--metadata`, which gives a payment its metadata, or filters a list by it.

use clap::Args;

use crate::cli::CommandFailure;
use crate::client::{Metadata, MetadataError};

/// The keys and values of a command.
#[derive(Args)]
pub(in crate::cli::commands) struct MetadataArgs {
    /// Attach your own key and value, such as model=large. Repeat the flag for up to 16 pairs, with 256 bytes in total.
    /// Metadata can never be erased.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    metadata: Vec<(String, String)>,
}

impl MetadataArgs {
    /// Returns the metadata of a payment, without the pairs whose values are empty.
    pub(in crate::cli::commands) fn for_payment(&self) -> Result<Metadata, CommandFailure> {
        Metadata::of_payment(self.metadata.clone()).map_err(invalid)
    }

    /// Returns the pairs that a listed payment must have.
    pub(in crate::cli::commands) fn for_filter(&self) -> Result<Metadata, CommandFailure> {
        Metadata::new(self.metadata.clone()).map_err(invalid)
    }
}

fn parse_pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("write a key and its value, such as model=large")?;

    // Other tools take `model=large,team=7` for two pairs, and a wrong guess could never be corrected.
    let is_pair = |item: &str| item.split_once('=').is_some_and(|(key, _)| Metadata::new([(key.trim(), "x")]).is_ok());
    if !value.starts_with(' ') && value.split(',').skip(1).any(is_pair) {
        return Err("repeat --metadata for each pair. If this is really one value, put a space in front of the value");
    }
    Ok((key.to_owned(), value.to_owned()))
}

fn invalid(error: MetadataError) -> CommandFailure {
    CommandFailure::usage(format!("--metadata: {error}."))
}
