//! Sends a [`Request`] with the client library, for tests that record their requests to compare them with the chain.

use std::time::Duration;

use paxos_banking::client::{Client, ClientError, Order, OrderError, Outcome, Transfer};
use paxos_banking::ledger::{Request, Wait};

/// Sends requests as `paxbank run` does: their homes get no deadline, and may decide after the client has stopped waiting.
pub trait WithoutDeadline {
    async fn transfer(&self, request: Request, within: Duration) -> Result<Outcome, ClientError>;
}

impl WithoutDeadline for Client {
    async fn transfer(&self, request: Request, within: Duration) -> Result<Outcome, ClientError> {
        let Request { id, from, to, amount, wait } = request;
        self.submit_transfers(&[Transfer(id, from, to, amount)], wait, within).await.remove(0)
    }
}

/// Sends a request as an order, which its home refuses unless it decides in time.
pub async fn send_request(client: &Client, request: Request, within: Duration) -> Result<Outcome, ClientError> {
    let Request { id, from, to, amount, wait } = request;
    let order = Order::pay(from, to, amount).id(id).within(within);
    match client.send(&if wait == Wait::Settled { order.settled() } else { order }).await {
        Ok(receipt) => Ok(receipt.outcome),
        Err(OrderError::Client(error)) => Err(error),
        Err(error) => panic!("{request:?} is invalid: {error}"),
    }
}
