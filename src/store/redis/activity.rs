//! Finds out whether nodes are using a Redis.
//!
//! A store has no lock, because a new process must be able to replace one that hangs. But a node keeps a connection
//! open, and runs a script at least every two seconds.

use std::time::Duration;

use tokio::time::sleep;

use super::info::Info;
use super::look::connect_despite_settings;
use super::{RedisAddress, RedisStore};
use crate::store::StoreError;

/// A time in which even an idle node runs a script.
const WATCHED_FOR: Duration = Duration::from_secs(3);

impl RedisStore {
    /// Returns true if another client runs scripts in this database, as a node does.
    pub(crate) async fn is_in_use(address: &RedisAddress) -> Result<bool, StoreError> {
        let mut connection = connect_despite_settings(address)?;
        let mut list = ::redis::cmd("CLIENT");
        list.arg("LIST");
        if let Ok(clients) = connection.query::<String>(list) {
            let database = format!(" db={} ", address.database);
            let clients: Vec<_> = clients.lines().filter(|client| client.contains(&database)).collect();
            if clients.iter().any(|client| client.contains(" cmd=evalsha ")) {
                return Ok(true);
            }
            if clients.len() == 1 {
                return Ok(false);
            }
        }

        // This user may not list the clients, or one of them may be a node between two scripts.
        let before = Info::parse(&connection.info(address)?).calls("evalsha");
        sleep(WATCHED_FOR).await;
        let after = Info::parse(&connection.info(address)?).calls("evalsha");
        Ok(after != before)
    }
}
