//! Finds the new, complete files of a directory. Does not know what happens to them.

mod budget;
mod filter;
mod inbox;
mod notifier;
mod tree;

pub use filter::NameFilter;
pub use inbox::WatchInbox;
pub use notifier::ChangeNotifier;
pub use tree::WatchedTree;
