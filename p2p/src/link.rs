//! Links: one long-lived, ordered stream of frames between two members.
//!
//! A link is one substream, used in both directions and opened by the member with the lower peer id. So one side
//! decides which stream is the link: when both connect at the same moment, the opener picks one connection and closes
//! the other, and a stream that the opener opens again replaces the old one on the other side.
//!
//! [`streams`] obtains substreams from the swarm, [`table`] decides which of them is the link, [`task`] moves the
//! frames, [`queue`] holds what is to be sent, and [`frame`] is the wire format. None of them knows what a frame
//! means.

pub(crate) mod frame;
pub(crate) mod queue;
pub(crate) mod streams;
pub(crate) mod table;
pub(crate) mod task;

pub(crate) use queue::SendQueue;
pub(crate) use table::LinkTable;
