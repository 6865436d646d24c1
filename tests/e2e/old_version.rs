//! Finds the program of a release for the tests in `releases`.

use std::path::PathBuf;

/// The program of the release, and its version.
pub fn release() -> (PathBuf, String) {
    let program = std::env::var("RC_OLD_NODE").expect("RC_OLD_NODE names the program");
    let (_, commit) = program.rsplit_once("rc-node-").expect("its name ends with the commit");
    let version = match commit {
        "fd43b88" | "b447ad51" => format!("0.1.0+{commit}"),
        "89935ab1" => "0.2.0".to_owned(),
        "1293ec7d" => "0.3.0".to_owned(),
        "715e4114" => "0.4.0".to_owned(),
        "fa048e7d" => "0.5.0".to_owned(),
        "3e9177f3" => "0.6.0".to_owned(),
        _ => panic!("{commit} is not a release"),
    };
    (PathBuf::from(&program), version)
}
