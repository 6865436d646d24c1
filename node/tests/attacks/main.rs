//! Malicious payloads for every task type, against a whole node that offers all of them. `tests/ATTACKS.md` lists the
//! results. After each attack the node must still run other tasks. Needs Linux with the sandbox and all engines.
#![cfg(all(target_os = "linux", feature = "files", feature = "http", feature = "python", feature = "wasm"))]
#![expect(clippy::unwrap_used, reason = "in a test an unexpected value is a failure")]

mod command;
mod device;
mod files;
mod http;
mod plain;
mod programs;
mod python;
mod script;
mod wasm;
