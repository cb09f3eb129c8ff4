//! Finds misspelt settings in the environment.
//!
//! Unlike an unknown key in the file, an unknown variable stops only a start that would create a ledger, because other
//! programs and other releases share the environment.

use clap::Args as _;

use crate::cli::node::NodeFlags;
use crate::input::toml_file::nearest;

const PREFIX: &str = "PAXBANK_NODE_";

/// Returns the names of the variables that look like a node's settings, but are none.
pub(super) fn unknown_variables() -> Vec<String> {
    let names: Vec<_> = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned()).collect();
    let settings = settings();
    let is_setting = |name: &str| settings.iter().any(|(_, variable)| variable == name);

    let services: Vec<_> = names.iter().filter_map(|name| name.strip_suffix("_SERVICE_HOST")).collect();
    let is_link = |name: &str| services.iter().any(|service| is_service_link(name, service));

    let unknown = names.iter().filter(|name| name.starts_with(PREFIX) && !is_setting(name) && !is_link(name));
    unknown.map(|name| name.escape_debug().to_string()).collect()
}

/// Returns the warning about an unknown variable. It never shows the value, which may be a password.
pub(in crate::cli) fn unknown_variable_warning(name: &str) -> String {
    let settings = settings();
    let keys: Vec<&str> = settings.iter().map(|(key, _)| key.as_str()).collect();
    let near_key = nearest(name.trim_start_matches(PREFIX), &keys);
    let near = settings.iter().find(|(key, _)| Some(key.as_str()) == near_key);
    let hint = near.map_or_default(|(_, variable)| format!("; did you mean {variable}?"));
    format!("the variable {name} is not a setting, and is ignored{hint}")
}

/// Returns the key and the variable of each setting.
fn settings() -> Vec<(String, String)> {
    let command = NodeFlags::augment_args(clap::Command::new("node"));
    let names = |flag: &clap::Arg| Some((flag.get_long()?.to_owned(), flag.get_env()?.to_str()?.to_owned()));
    command.get_arguments().filter_map(names).collect()
}

/// Returns true if Kubernetes sets this variable for a service, whose name may begin with `paxbank-node`.
fn is_service_link(name: &str, service: &str) -> bool {
    let Some(rest) = name.strip_prefix(service) else { return false };
    let has_port_number =
        rest.strip_prefix("_PORT_").is_some_and(|port| port.starts_with(|c: char| c.is_ascii_digit()));
    matches!(rest, "_SERVICE_HOST" | "_SERVICE_PORT" | "_PORT") || rest.starts_with("_SERVICE_PORT_") || has_port_number
}
