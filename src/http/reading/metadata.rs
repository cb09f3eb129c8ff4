//! The query parameters about metadata: a filter, and further columns of a table.

use serde::Deserialize;
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn, ParameterStyle};
use utoipa::openapi::{Ref, Required};

use crate::http::requests::answer::Problem;
use crate::http::requests::queries::QueryParams;
use crate::ledger::Metadata;
use crate::ledger::metadata::MetadataKeys;

/// The parameters `metadata[KEY]=VALUE`. The caller chooses their names, so no struct can list them.
///
/// Clients that are generated from the simple document write `metadata=KEY=VALUE` instead.
pub(in crate::http) struct MetadataFilter(pub(in crate::http) Metadata);

impl MetadataFilter {
    pub(in crate::http) fn take(params: &mut QueryParams<'_>) -> Result<Self, Problem> {
        let named: Vec<(String, String)> =
            params.take_named(|name| name.starts_with("metadata") && name != "metadata_columns")?;

        let mut pairs = Vec::new();
        for (name, value) in &named {
            let pair = match name.strip_prefix("metadata[").and_then(|rest| rest.strip_suffix(']')) {
                Some(key) => Some((key, value.as_str())),
                None if name == "metadata" => value.split_once('='),
                None => None,
            };
            pairs.push(pair.ok_or_else(|| Problem::usage("Write a metadata filter as metadata[KEY]=VALUE."))?);
        }
        Metadata::new(pairs).map(Self).map_err(|error| Problem::usage(error.to_string()))
    }
}

impl IntoParams for MetadataFilter {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let parameter = ParameterBuilder::new()
            .name("metadata")
            .parameter_in(ParameterIn::Query)
            .required(Required::False)
            .style(Some(ParameterStyle::DeepObject))
            .explode(Some(true))
            .description(Some("Only payments with all of these pairs, each written as `metadata[model]=large`."))
            .schema(Some(Ref::from_schema_name("Metadata")));
        vec![parameter.build()]
    }
}

/// The metadata columns of a table.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct MetadataColumns {
    /// Metadata keys, separated by commas. The CSV file gets a further column `metadata.KEY` for each.
    #[param(required = false)]
    metadata_columns: Option<String>,
}

impl MetadataColumns {
    pub(in crate::http) fn take(params: &mut QueryParams<'_>) -> Result<Option<MetadataKeys>, Problem> {
        let keys = params.take::<Self>()?.metadata_columns.map(|list| list.parse::<MetadataKeys>());
        keys.transpose().map_err(|error| Problem::usage(format!("metadata_columns: {error}")))
    }
}
