//! Cargo chooses the features of a library by the packages on its command line, so `cargo test -p NAME` would compile
//! libp2p, tokio and serde again with fewer. This crate has no code: as a dev-dependency, it turns on the features of the
//! whole workspace. `tests/tidy/rebuilds.rs` notices when it needs another library.

#![forbid(unsafe_code)]
