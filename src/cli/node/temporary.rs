//! Runs a node within a command that prepares the node's store.

use std::net::{SocketAddr, TcpListener};

use tokio::sync::oneshot;

use super::sockets::ClientSockets;
use super::start::start;
use super::{NodeFlags, PreviousRun};
use crate::cli::CommandFailure;
use crate::node::abort_on_panic;

const ANY_LOOPBACK_PORT: &str = "127.0.0.1:0";

type WorkResult = oneshot::Receiver<Result<(), CommandFailure>>;

/// Runs a node on loopback until `work`, which gets its client address, has ended. An empty store begins a new bank.
pub(in crate::cli) fn with_temporary_node<Work: Future<Output = Result<(), CommandFailure>>>(
    flags: NodeFlags,
    work: impl FnOnce(SocketAddr) -> Work + Send + 'static,
) -> Result<(), CommandFailure> {
    abort_on_panic();
    let flags = NodeFlags {
        peer_listen: Some(ANY_LOOPBACK_PORT.to_owned()),
        client_listen: ANY_LOOPBACK_PORT.to_owned(),
        client_advertise: None,
        http_listen: None,
        no_new_bank: false,
        ..flags
    };

    let cannot_start = |error| CommandFailure::usage(format!("the temporary node cannot start: {error}"));
    let socket = TcpListener::bind(ANY_LOOPBACK_PORT).map_err(cannot_start)?;
    let address = socket.set_nonblocking(true).and_then(|()| socket.local_addr()).map_err(cannot_start)?;

    // The work has its own thread, because each restart of the node ends all tasks of this one.
    let (finished, mut result) = oneshot::channel();
    let run_work = move || drop(finished.send(actix_rt::System::new().block_on(work(address))));
    std::thread::Builder::new().name("client".to_owned()).spawn(run_work).map_err(cannot_start)?;

    let mut previous = PreviousRun { client_sockets: ClientSockets::of(socket), ..PreviousRun::default() };
    while !actix_rt::System::new().block_on(serve_work(flags.clone(), previous.clone(), &mut result))? {
        previous.was_running = true;
    }
    Ok(())
}

/// Runs the node once. Returns true if the work is done, and false if the node has to start again.
async fn serve_work(flags: NodeFlags, previous: PreviousRun, result: &mut WorkResult) -> Result<bool, CommandFailure> {
    let (server, _) = Box::pin(start(flags, previous)).await?;
    tokio::select! {
        biased;
        result = result => {
            let is_closed = server.stop().await;
            match result {
                Ok(Err(failure)) => Err(failure),
                Ok(Ok(())) if is_closed => Ok(true),
                _ => Err(CommandFailure::usage("The store was not closed. Check its disk, and repeat the command.")),
            }
        }
        _ = server.let_in() => {
            server.stop_to_start_again().await;
            Ok(false)
        }
    }
}
