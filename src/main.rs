//! The `paxbank` command: parses arguments, runs the command, nothing else.

use std::process::ExitCode;

// With the system's allocator, a sale over HTTP spends a quarter or more of its time on allocating and copying.
#[cfg(feature = "http")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    paxos_banking::cli::main()
}
