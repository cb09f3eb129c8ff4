//! Tasks that end when their owner is dropped, and work that an actor postpones.

use actix::fut::{ready, wrap_future};
use actix::{Actor, ActorFutureExt, AsyncContext, Context};
use tokio::task::{JoinHandle, yield_now};

/// A task on the node's own thread. It is aborted when this value is dropped.
pub(crate) struct Task(JoinHandle<()>);

impl Task {
    /// Starts `work` on the current `LocalSet`.
    pub(crate) fn spawn(work: impl Future<Output = ()> + 'static) -> Self {
        Self(tokio::task::spawn_local(work))
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Runs `work` in the next turn of the event loop, after all messages and sockets that are ready now.
pub(crate) fn next_turn<A>(ctx: &mut Context<A>, work: impl FnOnce(&mut A, &mut Context<A>) + 'static)
where
    A: Actor<Context = Context<A>>,
{
    // This needs a task of its own. An actor polls all its futures whenever it wakes up, so a future that yields inside
    // the actor could continue before the event loop has checked the sockets.
    let turn = tokio::task::spawn_local(yield_now());
    ctx.spawn(wrap_future::<_, A>(turn).map(|_, actor, ctx| work(actor, ctx)));
}

/// Runs `work` once, after the actor has handled all messages that are in its mailbox now.
pub(crate) fn after_mailbox<A>(ctx: &mut Context<A>, work: impl FnOnce(&mut A, &mut Context<A>) + 'static)
where
    A: Actor<Context = Context<A>>,
{
    // The context polls spawned futures when the mailbox is empty, before other tasks get the thread.
    ctx.spawn(ready(()).map(|(), actor, ctx| work(actor, ctx)));
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use actix::{Handler, Message};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// An actor that takes one turn after another, and gets a message in each of them.
    struct Busy {
        turns: Rc<Cell<u32>>,
        socket: TcpStream,
    }

    #[derive(Message)]
    #[rtype(result = "()")]
    struct Ping;

    impl Busy {
        fn turn(&mut self, ctx: &mut Context<Self>) {
            self.turns.set(self.turns.get() + 1);
            if self.turns.get() == 10 {
                self.socket.try_write(b"x").unwrap();
            }
            ctx.address().do_send(Ping);
            next_turn(ctx, Self::turn);
        }
    }

    impl Actor for Busy {
        type Context = Context<Self>;

        fn started(&mut self, ctx: &mut Context<Self>) {
            self.turn(ctx);
        }
    }

    impl Handler<Ping> for Busy {
        type Result = ();

        fn handle(&mut self, _: Ping, _: &mut Context<Self>) {}
    }

    #[actix_rt::test]
    async fn a_socket_is_read_between_two_turns_of_a_busy_actor() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut there = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut here, _) = listener.accept().await.unwrap();
        // After the first byte, the runtime knows that the socket is writable.
        there.write_all(b"x").await.unwrap();
        here.read_u8().await.unwrap();
        let turns = Rc::new(Cell::new(0));
        Busy { turns: turns.clone(), socket: there }.start();
        here.read_u8().await.unwrap();
        assert!((10..=12).contains(&turns.get()), "heard after {} turns", turns.get());
    }
}
