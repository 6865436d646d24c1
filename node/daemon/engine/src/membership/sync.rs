//! Tells other devices about changes to the membership, over a separate stream each.
//!
//! A request has its kind ([`StreamKind::Membership`], one byte) and one of these:
//!
//! | byte | then | answer |
//! |---|---|---|
//! | 1 | a root key, 32 bytes | 1: agrees to certify the cluster with it; 0: it does so itself, or has |
//! | 2 | the hash of all statements, 32 bytes | 1: has them; 0: lacks some |
//! | 3 | | 1: has signed the sender out |
//!
//! A device that lacks some is then sent all statements, behind their length, and answers with 1.

use super::MembershipRegistrar;
use rc_node_base::boxed;
use rc_node_streams::side_protocol::{FrameFormat, StreamKind, within};
use rc_p2p::statements::{StatementSet, VerificationKey};
use rc_p2p::{NetworkClient, PeerId};
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_util::compat::FuturesAsyncReadCompatExt;

const AGREE: u8 = 1;
const STATEMENTS: u8 = 2;
const SIGN_OUT: u8 = 3;

/// Time for a device to answer.
const TIME_MAX: Duration = Duration::from_secs(5);
/// The frame with all statements has room for thousands of devices.
const STATEMENTS_FRAME: FrameFormat = FrameFormat::Long { bytes_max: 4 << 20 };
/// After a change that another device has told, the others have this long to hear of it from there.
const PAUSE: Duration = Duration::from_millis(500);

/// Opens a stream and sends the request.
async fn ask(
    client: &NetworkClient,
    peer: PeerId,
    request: &[u8],
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let mut stream = client.open(peer).await.map_err(io::Error::other)?.compat();
    StreamKind::Membership.begin(&mut stream, request).await?;
    Ok(stream)
}

async fn in_time<T>(answer: impl Future<Output = io::Result<T>>) -> Option<T> {
    let log = |error: &io::Error| tracing::debug!(%error, "a device did not answer a question about the membership");
    within(TIME_MAX, answer).await.inspect_err(log).ok()
}

/// Asks a device to agree to this root key; `None` if it does not answer.
pub(super) async fn agree(client: &NetworkClient, peer: PeerId, root: VerificationKey) -> Option<bool> {
    let request = [&[AGREE], &root.0[..]].concat();
    in_time(async { Ok(ask(client, peer, &request).await?.read_u8().await? == 1) }).await
}

/// Tells a device all statements; returns whether it has them.
pub(super) async fn statements(client: &NetworkClient, peer: PeerId) -> bool {
    let Some(hash) = client.statements().as_ref().map(StatementSet::hash) else { return false };
    let told = async {
        let mut stream = ask(client, peer, &[&[STATEMENTS], &hash[..]].concat()).await?;
        if stream.read_u8().await? == 1 {
            return Ok(true);
        }
        STATEMENTS_FRAME.write(&mut stream, &client.tell_statements()).await?;
        Ok(stream.read_u8().await? == 1)
    };
    in_time(told).await.unwrap_or(false)
}

/// Asks a member to sign this device out.
pub(super) async fn sign_out(client: &NetworkClient, peer: PeerId) -> bool {
    in_time(async { Ok(ask(client, peer, &[SIGN_OUT]).await?.read_u8().await? == 1) }).await.unwrap_or(false)
}

/// Answers one request of a device; the kind has already been read.
pub(crate) async fn serve(registrar: MembershipRegistrar, peer: PeerId, stream: impl AsyncRead + AsyncWrite + Unpin) {
    in_time(answer(&registrar, peer, stream)).await;
}

async fn answer(
    registrar: &MembershipRegistrar,
    peer: PeerId,
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
) -> io::Result<()> {
    let client = &registrar.0.client;
    let done = match stream.read_u8().await? {
        AGREE => {
            let mut root = [0; 32];
            stream.read_exact(&mut root).await?;
            let agrees = !registrar.0.asks.load(Ordering::SeqCst) && !registrar.is_certified();
            if agrees {
                tracing::info!(%peer, "another device certifies the cluster; this one agrees");
                client.promise(VerificationKey(root));
            }
            agrees
        }
        STATEMENTS => {
            let mut hash = [0; 32];
            stream.read_exact(&mut hash).await?;
            let has_all = client.statements().is_some_and(|all| all.hash() == hash);
            if !has_all {
                stream.write_u8(0).await?;
                stream.flush().await?;
                let told = STATEMENTS_FRAME.read(&mut stream).await?;
                let before = client.statements().map(|all| all.hash());
                client.hear_statements(peer, &told);
                if client.statements().map(|all| all.hash()) != before {
                    let registrar = registrar.clone();
                    boxed::spawn(async move {
                        tokio::time::sleep(PAUSE).await;
                        registrar.tell_all().await;
                    });
                }
            }

            client.statements().is_some()
        }
        SIGN_OUT => {
            let may = registrar.may_sign();
            if may {
                let registrar = registrar.clone();
                // Signing ends the connection, so the answer leaves before.
                boxed::spawn(async move {
                    tokio::time::sleep(PAUSE).await;
                    match registrar.sign_out(&peer) {
                        Ok(()) => drop(registrar.tell_all().await),
                        Err(error) => tracing::warn!(%peer, %error, "cannot sign out a device that leaves"),
                    }
                });
            }
            may
        }
        _ => false,
    };

    stream.write_u8(done.into()).await?;
    stream.flush().await
}

/// Fuzz target: a device of a certified cluster receives these bytes from a worker.
pub fn fuzz(bytes: &[u8]) {
    use futures_util::FutureExt;
    use rc_p2p::parsers::{client, key, peer};
    // Tasks that it starts need a runtime, and end with it.
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_time().build() else { return };
    let _entered = runtime.enter();
    let registrar = MembershipRegistrar::new(client(), Some(key(1)));
    let stream = tokio::io::join(bytes, tokio::io::sink());
    let done = answer(&registrar, peer(2), stream).now_or_never();
    assert!(done.is_some(), "it waited for more input");
    // Only the recovery phrase makes members.
    let roles = registrar.roles();
    assert!(
        roles.values().filter(|(role, _)| *role == Some(rc_node_model::member_role::MembershipRole::Member)).count()
            <= 1
    );
}
