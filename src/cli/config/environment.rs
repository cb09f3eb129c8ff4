//! Finds misspelt settings in the environment.
//!
//! An unknown variable gets only a warning, unlike an unknown key in the file, because other programs share the
//! environment.

use clap::Args as _;

use crate::cli::node::NodeFlags;
use crate::input::toml_file::nearest;

const PREFIX: &str = "PAXBANK_NODE_";

/// Returns a warning for each variable that is named like a node's setting, but is none. A warning never shows the
/// value, which may be a password.
pub(in crate::cli) fn unknown_variable_warnings() -> Vec<String> {
    let command = NodeFlags::augment_args(clap::Command::new("node"));
    let settings: Vec<(&str, &str)> =
        command.get_arguments().filter_map(|flag| Some((flag.get_long()?, flag.get_env()?.to_str()?))).collect();
    let keys: Vec<&str> = settings.iter().map(|(key, _)| *key).collect();

    let warning = |name: &str| {
        let wrong_key = name.strip_prefix(PREFIX)?;
        // Kubernetes sets such variables for each service, whose name may begin with paxbank-node.
        let is_service_link = name.contains("_PORT") || name.contains("_SERVICE_HOST");
        if is_service_link || settings.iter().any(|(_, variable)| *variable == name) {
            return None;
        }

        let near_key = nearest(wrong_key, &keys);
        let near = settings.iter().find(|(key, _)| Some(*key) == near_key);
        let hint = near.map(|(_, variable)| format!("; did you mean {variable}?")).unwrap_or_default();
        Some(format!("the variable {} is not a setting, and is ignored{hint}", name.escape_debug()))
    };
    std::env::vars_os().filter_map(|(name, _)| warning(&name.to_string_lossy())).collect()
}
