//! The connections to other devices, their addresses, and whether the cluster counts this device as a member.

pub mod hosts;
pub mod links;
pub mod own_membership;
pub mod peers;
pub mod ports;
