//! A node in this process that can be crashed and paused.
//!
//! All tasks of a node run on a `LocalSet` of their own ([`Apart`]). Dropping that set is a crash, and not polling it
//! is a pause.

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use tokio::sync::oneshot;
use tokio::task::{JoinHandle, LocalSet};

use crate::node::{Node, NodeConfig, Seams};
use crate::store::StoreError;

/// A `LocalSet` whose tasks can be crashed and paused together.
pub(crate) struct Apart {
    /// Runs the `LocalSet`.
    task: JoinHandle<()>,
    gate: Rc<Gate>,
}

impl Apart {
    /// Runs `start` on a new `LocalSet`, and returns its result.
    pub(crate) async fn start<T: 'static>(
        start: impl Future<Output = Result<T, StoreError>> + 'static,
    ) -> Result<(T, Self), StoreError> {
        let (started, result) = oneshot::channel();
        let run = async {
            let result = start.await;
            let has_started = result.is_ok();
            drop(started.send(result));
            if has_started {
                std::future::pending::<()>().await;
            }
        };
        let gate = Rc::new(Gate::default());
        let run = Box::pin(async move { LocalSet::new().run_until(run).await });
        let task = tokio::task::spawn_local(Gated { run, gate: gate.clone() });
        let result =
            result.await.unwrap_or_else(|_| Err(StoreError::Unknown("the start was interrupted".to_owned())))?;
        Ok((result, Self { task, gate }))
    }

    /// Ends all tasks at once.
    pub(crate) async fn kill(self) {
        self.task.abort();
        // Wait until everything is dropped.
        drop(self.task.await);
    }
}

/// A node that can be crashed and paused.
pub struct RunningNode {
    node: Node,
    tasks: Apart,
}

impl RunningNode {
    /// Starts a node. The actors that `more` starts crash and pause with the node.
    ///
    /// # Errors
    /// Errors of the store.
    pub async fn start<T: 'static>(
        config: NodeConfig,
        seams: Seams,
        more: impl FnOnce(&Node) -> T + 'static,
    ) -> Result<(Self, T), StoreError> {
        let start = async move { Node::start(config, seams).await.map(|node| (more(&node), node)) };
        let ((more, node), tasks) = Apart::start(start).await?;
        Ok((Self { node, tasks }, more))
    }

    /// Returns the node.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Pauses or resumes the node, as SIGSTOP and SIGCONT do with a process. While it is paused, messages wait in its
    /// mailboxes. Timers that end meanwhile take effect afterwards.
    pub fn pause(&self, paused: bool) {
        let gate = &self.tasks.gate;
        gate.paused.set(paused);
        if let Some(waker) = gate.waker.take()
            && !paused
        {
            waker.wake();
        }
    }

    /// Crashes the node, even if it is paused. Only its store is left, which is closed when this function returns.
    pub async fn kill(self) {
        self.tasks.kill().await;
    }
}

/// State of a pause, and the waker that resumes the tasks.
#[derive(Default)]
struct Gate {
    paused: Cell<bool>,
    waker: Cell<Option<Waker>>,
}

/// A future that is only polled while its node is not paused.
struct Gated {
    run: Pin<Box<dyn Future<Output = ()>>>,
    gate: Rc<Gate>,
}

impl Future for Gated {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.gate.paused.get() {
            // No wake-up is lost: all tasks are polled when the node is resumed.
            self.gate.waker.set(Some(cx.waker().clone()));
            return Poll::Pending;
        }
        self.run.as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use super::super::{Cluster, ClusterConfig};
    use crate::ledger::{Answer, Approval, Genesis, Request, Wait};
    use crate::node::NotRunning;
    use crate::store::StoreAddress;
    use crate::types::entropy::Entropy;
    use crate::types::{AccountId, Amount, NodeId, Seq};

    const LONG: Duration = Duration::from_secs(600);

    fn a() -> NodeId {
        "A".parse().unwrap()
    }

    fn request(id: u128) -> Request {
        let [from, to] = ["A", "bob@A"].map(|account| account.parse().unwrap());
        Request { id: id.into(), from, to, amount: Amount::new(1), wait: Wait::Local }
    }

    /// Returns a bank with one node that serves clients. The time is simulated.
    async fn cluster() -> Cluster {
        tokio::time::pause();
        let accounts: [AccountId; 2] = [AccountId::of_node(a()), "bob@A".parse().unwrap()];
        let genesis = Genesis::new([a()], accounts.map(|account| (account, Amount::new(100)))).unwrap();
        let config = ClusterConfig::new(genesis, StoreAddress::Memory);
        let cluster = Cluster::start(config, Entropy::from_seed(1), Box::new(|_| true)).await.unwrap();
        cluster.ready(a()).await.unwrap();
        cluster
    }

    #[actix_rt::test]
    async fn a_paused_node_answers_its_requests_after_it_is_resumed() {
        let cluster = cluster().await;
        for round in 0..2 {
            cluster.running[&a()].pause(true);
            let seqs = [1, 2].map(|number| number + 2 * round);
            let answers =
                seqs.map(|seq| tokio::task::spawn_local(cluster.node(a()).unwrap().transfer(request(seq.into()))));
            tokio::time::sleep(LONG).await;
            assert!(!answers.iter().any(|answer| answer.is_finished()));
            cluster.running[&a()].pause(false);
            for (seq, answer) in seqs.into_iter().zip(answers) {
                let answer = answer.await.unwrap();
                let Ok(Answer::Approved(Approval { seq: given, .. })) = answer else { panic!("{answer:?}") };
                assert_eq!(given, Seq(seq));
            }
        }
    }

    #[actix_rt::test]
    async fn pausing_twice_or_resuming_a_running_node_has_no_further_effect() {
        let cluster = cluster().await;
        let running = &cluster.running[&a()];
        running.pause(false);
        running.pause(true);
        running.pause(true);
        running.pause(false);
        assert_matches!(cluster.node(a()).unwrap().transfer(request(1)).await, Ok(Answer::Approved(_)));
    }

    #[actix_rt::test]
    async fn a_paused_node_can_be_killed() {
        let mut cluster = cluster().await;
        cluster.running[&a()].pause(true);
        let mut answer = Box::pin(cluster.node(a()).unwrap().transfer(request(1)));
        assert!(tokio::time::timeout(LONG, &mut answer).await.is_err());
        cluster.kill(a()).await;
        assert_eq!(answer.await, Err(NotRunning(a())));
        cluster.revive(a()).await.unwrap();
        cluster.ready(a()).await.unwrap();
        assert_matches!(
            cluster.node(a()).unwrap().transfer(request(1)).await,
            Ok(Answer::Approved(_)),
            "it was never decided"
        );
    }
}
