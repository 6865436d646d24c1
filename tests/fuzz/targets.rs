//! The fuzzed parsers, with examples of valid input for each.

mod http;
mod node;
mod parsers;
mod protocol;

/// One parser.
pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// An ordinary run divides the number of copies by this, because each input takes longer.
    pub weight: u64,
}

/// All parsers.
pub fn all() -> Vec<Target> {
    protocol::all().into_iter().chain(node::all()).chain(http::all()).collect()
}
