//! Finds out whether nodes are using a Redis.
//!
//! A store has no lock, because a new process must be able to replace one that hangs. But a node keeps a connection
//! open, and runs a script at least every two seconds.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::connection::RedisConnection;
use super::info::Info;
use super::look::connect_despite_settings;
use super::{RedisAddress, RedisStore};
use crate::store::StoreError;

/// The time for which a Redis is watched for the scripts of a running node.
pub(crate) const WATCHED_FOR: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The commands with which a node ends each check of its store, as `CLIENT LIST` shows them.
const LAST_COMMANDS_OF_NODES: [&str; 2] = [" cmd=evalsha ", " cmd=waitaof "];

impl RedisStore {
    /// Returns true if another client runs scripts in this database, as a node does.
    pub(crate) async fn is_in_use(address: &RedisAddress) -> Result<bool, StoreError> {
        let mut connection = connect_despite_settings(address)?;
        let until = Instant::now() + WATCHED_FOR;
        let database = format!(" db={} ", address.database);
        loop {
            let mut list = ::redis::cmd("CLIENT");
            list.arg("LIST");
            let Ok(clients) = connection.query::<String>(list) else {
                return server_runs_scripts(&mut connection, address).await;
            };

            let clients: Vec<_> = clients.lines().filter(|client| client.contains(&database)).collect();
            if clients.iter().any(|client| LAST_COMMANDS_OF_NODES.iter().any(|command| client.contains(command))) {
                return Ok(true);
            }

            // This connection is one of the clients. Any other one may be a node in the middle of a check.
            if clients.len() == 1 || Instant::now() >= until {
                return Ok(false);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns true if scripts run in any database of the server. A user who may not list the clients can learn no more.
async fn server_runs_scripts(connection: &mut RedisConnection, address: &RedisAddress) -> Result<bool, StoreError> {
    let before = Info::parse(&connection.info(address)?).calls("evalsha");
    sleep(WATCHED_FOR).await;
    let after = Info::parse(&connection.info(address)?).calls("evalsha");
    Ok(after != before)
}
