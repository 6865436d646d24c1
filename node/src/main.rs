//! The `rc-node` binary.

use std::process::ExitCode;

fn main() -> ExitCode {
    rc_node::App::new().main()
}
