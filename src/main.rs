//! The `paxbank` command: parses arguments, runs the command, nothing else.

use std::process::ExitCode;

#[cfg(feature = "http")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    paxos_banking::cli::main()
}
