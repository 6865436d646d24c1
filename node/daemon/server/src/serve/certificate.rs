//! TLS for the HTTP port, with a certificate of the owner's. Not in builds without the feature `http`.

use std::path::PathBuf;
use tokio::net::TcpStream;

#[cfg(feature = "http")]
pub(super) type TlsStream = tokio_rustls::server::TlsStream<TcpStream>;
#[cfg(not(feature = "http"))]
pub(super) type TlsStream = TcpStream;

/// A certificate with its key.
#[derive(Clone)]
pub struct TlsCertificate {
    #[cfg(feature = "http")]
    acceptor: tokio_rustls::TlsAcceptor,
}

#[cfg(feature = "http")]
impl TlsCertificate {
    /// Reads a certificate and its key from one or two PEM files.
    ///
    /// # Errors
    /// Says what is wrong with which file.
    pub fn read(files: &[PathBuf]) -> Result<Self, String> {
        use rustls::pki_types::pem::PemObject;
        use rustls::pki_types::{CertificateDer, PrivateKeyDer};
        let (Some(certificate), Some(key)) = (files.first(), files.last()) else {
            return Err("no file was given".to_owned());
        };
        let failed = |file: &PathBuf, why: &dyn std::fmt::Display| format!("{}: {why}", file.display());
        let chain = CertificateDer::pem_file_iter(certificate).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let chain = chain.map_err(|error| failed(certificate, &error))?;
        let private = PrivateKeyDer::from_pem_file(key).map_err(|error| failed(key, &error))?;
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange, but libp2p builds it anyway")]
        let provider = std::sync::Arc::new(rustls::crypto::ring::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, private))
            .map_err(|error| failed(certificate, &error))?;
        Ok(Self { acceptor: std::sync::Arc::new(config).into() })
    }

    /// Answers a client's handshake. `None` if the two do not agree.
    pub(super) async fn accept(&self, stream: TcpStream) -> Option<TlsStream> {
        let accepted = self.acceptor.accept(stream).await;
        accepted.inspect_err(|error| tracing::debug!(%error, "a TLS handshake failed")).ok()
    }
}

#[cfg(not(feature = "http"))]
impl TlsCertificate {
    /// Refuses: this build has no TLS.
    ///
    /// # Errors
    /// Always.
    pub fn read(_: &[PathBuf]) -> Result<Self, String> {
        Err("this build of rc-node has no TLS (feature `http`)".to_owned())
    }

    pub(super) async fn accept(&self, _: TcpStream) -> Option<TlsStream> {
        None
    }
}

impl std::fmt::Debug for TlsCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TlsCertificate")
    }
}
