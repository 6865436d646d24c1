//! The authentication step of the transport: Noise and, inside it, the membership proof, before multiplexing starts.
//!
//! Both are one step because only here are the peer id proven by Noise and the encrypted stream both available.

use std::{io, pin::Pin, sync::Arc};

use futures::{AsyncRead, AsyncWrite};
use libp2p::{
    PeerId,
    core::{
        UpgradeInfo,
        upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade},
    },
    noise,
};

use super::{LocalMembership, proof};

/// Why a connection was refused; it is closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdmissionError {
    #[error("encryption failed: {0}")]
    Noise(#[from] noise::Error),
    #[error("connection lost: {0}")]
    Io(#[from] io::Error),
    #[error("unknown membership proof version {0}")]
    Version(u8),
    /// The peer ran the invitation handshake. If that succeeded, the peer has to connect again as a member.
    #[error("the connection served an invitation")]
    Guest,
    #[error("{0} is not a member of this cluster")]
    NotAMember(PeerId),
}

/// Noise and the membership proof as one upgrade.
#[derive(Clone)]
pub(crate) struct AdmissionUpgrade {
    noise: noise::Config,
    membership: Arc<LocalMembership>,
}

impl AdmissionUpgrade {
    pub(crate) fn new(noise: noise::Config, membership: Arc<LocalMembership>) -> Self {
        Self { noise, membership }
    }
}

impl UpgradeInfo for AdmissionUpgrade {
    type Info = &'static str;
    type InfoIter = std::iter::Once<Self::Info>;

    fn protocol_info(&self) -> Self::InfoIter {
        self.noise.protocol_info()
    }
}

type AdmissionResult<T> = Result<(PeerId, noise::Output<T>), AdmissionError>;
type AdmittedFuture<T> = Pin<Box<dyn Future<Output = AdmissionResult<T>> + Send>>;

impl<T> InboundConnectionUpgrade<T> for AdmissionUpgrade
where
    T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Output = (PeerId, noise::Output<T>);
    type Error = AdmissionError;
    type Future = AdmittedFuture<T>;

    fn upgrade_inbound(self, socket: T, info: Self::Info) -> Self::Future {
        Box::pin(async move {
            let (peer, mut stream) = InboundConnectionUpgrade::upgrade_inbound(self.noise, socket, info).await?;
            proof::respond(&mut stream, &self.membership, &peer).await?;
            Ok((peer, stream))
        })
    }
}

impl<T> OutboundConnectionUpgrade<T> for AdmissionUpgrade
where
    T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Output = (PeerId, noise::Output<T>);
    type Error = AdmissionError;
    type Future = AdmittedFuture<T>;

    fn upgrade_outbound(self, socket: T, info: Self::Info) -> Self::Future {
        Box::pin(async move {
            let (peer, mut stream) = OutboundConnectionUpgrade::upgrade_outbound(self.noise, socket, info).await?;
            proof::initiate(&mut stream, &self.membership, &peer).await?;
            Ok((peer, stream))
        })
    }
}
