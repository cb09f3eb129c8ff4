//! A proxy between a store and its Redis. It can lose responses and delay requests.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

/// Handling of the bytes that pass the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Pass,
    /// Requests pass, but the connection breaks instead of the response.
    LoseAnswers,
    /// Requests wait until the mode changes.
    HoldRequests,
}

struct State {
    mode: Mode,
    /// Number of requests until the mode changes, and the next mode.
    next_mode: Option<(usize, Mode)>,
    held_requests: usize,
}

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

pub struct Proxy {
    port: u16,
    shared: Arc<Shared>,
}

impl Proxy {
    /// Starts a proxy for a server on this port of the loopback interface.
    pub fn start(server: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = Mutex::new(State { mode: Mode::Pass, next_mode: None, held_requests: 0 });
        let shared = Arc::new(Shared { state, changed: Condvar::new() });
        let for_connections = shared.clone();
        // The thread ends with the test's process, like the threads of its connections.
        spawn(move || {
            for client in listener.incoming() {
                let (client, server) = (client.unwrap(), TcpStream::connect(("127.0.0.1", server)).unwrap());
                let (client_too, server_too) = (client.try_clone().unwrap(), server.try_clone().unwrap());
                let (requests, responses) = (for_connections.clone(), for_connections.clone());
                spawn(move || pump(client, server, |bytes, to| requests.pass_request(bytes, to)));
                spawn(move || pump(server_too, client_too, |bytes, to| responses.pass_response(bytes, to)));
            }
        });
        Self { port, shared }
    }

    pub fn address(&self) -> String {
        format!("redis://127.0.0.1:{}/0", self.port)
    }

    pub fn set(&self, mode: Mode) {
        let mut state = self.shared.state.lock().unwrap();
        (state.mode, state.next_mode) = (mode, None);
        self.shared.changed.notify_all();
    }

    /// Changes the mode after this number of requests.
    pub fn set_after(&self, requests: usize, mode: Mode) {
        self.shared.state.lock().unwrap().next_mode = Some((requests, mode));
    }

    /// Waits until the proxy delays a request.
    pub fn holding(&self) {
        let state = self.shared.state.lock().unwrap();
        drop(self.shared.changed.wait_while(state, |state| state.held_requests == 0).unwrap());
    }
}

impl Shared {
    fn pass_request(&self, bytes: &[u8], to: &mut TcpStream) -> std::io::Result<()> {
        let mut state = self.state.lock().unwrap();
        state.next_mode = match state.next_mode.take() {
            Some((0, mode)) => {
                state.mode = mode;
                None
            }
            next_mode => next_mode.map(|(requests, mode)| (requests - 1, mode)),
        };
        if state.mode == Mode::HoldRequests {
            state.held_requests += 1;
            self.changed.notify_all();
            state = self.changed.wait_while(state, |state| state.mode == Mode::HoldRequests).unwrap();
            state.held_requests -= 1;
        }
        drop(state);
        to.write_all(bytes)
    }

    fn pass_response(&self, bytes: &[u8], to: &mut TcpStream) -> std::io::Result<()> {
        match self.state.lock().unwrap().mode {
            Mode::LoseAnswers => Err(std::io::Error::other("lost")),
            Mode::Pass | Mode::HoldRequests => to.write_all(bytes),
        }
    }
}

fn pump(mut from: TcpStream, mut to: TcpStream, mut pass: impl FnMut(&[u8], &mut TcpStream) -> std::io::Result<()>) {
    let mut buffer = vec![0; 1 << 16];
    loop {
        match from.read(&mut buffer) {
            Ok(count) if count > 0 && pass(&buffer[..count], &mut to).is_ok() => {}
            _ => break,
        }
    }
    // Closes both directions. Bytes that the opposite direction still holds back are delivered first.
    drop(from.shutdown(Shutdown::Read));
    drop(to.shutdown(Shutdown::Write));
}

fn spawn(run: impl FnOnce() + Send + 'static) {
    std::thread::Builder::new().spawn(run).unwrap();
}
