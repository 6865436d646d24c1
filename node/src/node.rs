//! Starts and stops a whole node in this process: identity, log, network, executor and scheduler.

pub use rc_node_config::{INTERNET_PROBE_DEFAULT, NodeConfig, PolicySources, TaskHooks};
pub use rc_node_engine::node::{ClusterOperations, Node, NodeError};

// The names of earlier releases.
#[doc(hidden)]
pub use crate::driver;
#[doc(hidden)]
pub use rc_node_config::{PolicySources as OwnerSays, TaskHooks as Hooks};
/// The earlier name of [`ClusterOperations`].
#[doc(hidden)]
#[deprecated(since = "0.3.0", note = "use `ClusterOperations`")]
pub type ClusterService<N> = ClusterOperations<N>;

/// Invitations with words that people can say to each other: a device that knows them is given a ticket.
pub mod invitations {
    pub use rc_node_engine::membership::invitations::InvitationIssuer;
    pub use rc_node_model::routes::InvitationReport;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_engine::membership::invitations::InvitationIssuer as Invitations;
    /// The earlier name of [`InvitationIssuer`].
    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "use `InvitationIssuer`")]
    pub type InvitationService = InvitationIssuer;
}

/// Certified clusters: signs changes of the membership, and sends them to the other devices.
pub mod membership {
    pub use rc_node_engine::membership::{MembershipError, MembershipRegistrar, PropagationStatus};
    pub use rc_node_model::member_role::MembershipRole;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_engine::membership::{MembershipRegistrar as Registrar, PropagationStatus as Heard};
    #[doc(hidden)]
    pub use rc_node_model::member_role::MembershipRole as Membership;
}
