//! Tests the notifier in a simulated cluster, and its messages.

mod cluster;
mod delivery;
mod messages;
mod watches;
