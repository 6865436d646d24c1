//! Serves `install.sh`, this program and packages over HTTP to devices that lack rc-node. The network is not trusted: the
//! user pastes the checksum of the script, and the script has those of all files. Does not know the invitation.

#![forbid(unsafe_code)]

use data_encoding::HEXLOWER;
use futures_util::TryStreamExt;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, Read};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::io::ReaderStream;

const INSTALLER: &str = include_str!("../../../packaging/install.sh");
const CONNECTIONS_MAX: usize = 64;
const CHUNK_BYTES: usize = 64 << 10;

/// Files by the names under which `install.sh` asks for them.
pub type PackageFiles = BTreeMap<String, PathBuf>;

/// The archives of rc-node in a directory.
pub fn archives_in(dir: &Path) -> io::Result<PackageFiles> {
    // The names become part of a shell script.
    let is_plain = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    let names = dir.read_dir()?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let names = names.filter(|name| name.starts_with("rc-node-") && name.ends_with(".tar.gz") && is_plain(name));
    Ok(names.map(|name| (name.clone(), dir.join(name))).collect())
}

/// This program, if it is for a system on which `install.sh` works.
pub fn own_program(file: PathBuf) -> Option<(String, PathBuf)> {
    let name = format!("rc-node-{}-{}.bin", env!("CARGO_PKG_VERSION"), std::env::consts::ARCH);
    cfg!(any(target_os = "linux", target_os = "android")).then_some((name, file))
}

fn checksum(mut content: impl Read) -> io::Result<String> {
    let mut hasher = Sha256::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    while let length @ 1.. = content.read(&mut chunk)? {
        hasher.update(&chunk[..length]);
    }
    Ok(HEXLOWER.encode(&hasher.finalize()))
}

/// A server of these files and no others.
#[derive(Debug)]
pub struct PackageServer {
    listener: TcpListener,
    files: PackageFiles,
    script: Bytes,
    /// The shell line that downloads, verifies and runs the script. Arguments may follow it.
    pub install_line: String,
}

impl PackageServer {
    /// Reads the files, and opens a free port.
    pub async fn bind(ip: IpAddr, files: PackageFiles) -> io::Result<Self> {
        let listener = TcpListener::bind((ip, 0)).await?;
        let url = format!("http://{}", listener.local_addr()?);

        let port = listener.local_addr()?.port();
        let mut sums = Vec::new();
        for (name, path) in &files {
            sums.push(format!("{}  {name}", checksum(std::fs::File::open(path)?)?));
        }
        let script = INSTALLER.replacen("default_address=''", &format!("default_address='{url}'"), 1).replacen(
            "checksums=''",
            &format!("checksums='{}'", sums.join("\n")),
            1,
        );

        // Debian comes with wget, most others with curl.
        let install_line = format!(
            "(wget -T 10 -t 1 -qO- '{url}' 2>/dev/null || curl -m 10 -fs '{url}' 2>/dev/null || ! echo 'neither wget nor curl \
             reaches port {port}; open it in the firewall' >&2) >rc-node.sh && echo '{}  rc-node.sh' | sha256sum -c && sh rc-node.sh",
            checksum(script.as_bytes())?
        );
        Ok(Self { listener, files, script: script.into(), install_line })
    }

    /// Answers requests until it is dropped.
    pub async fn serve(self) -> io::Result<Infallible> {
        let server = Arc::new(self);
        let mut connections = JoinSet::new();
        loop {
            if connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            let (stream, _) = server.listener.accept().await?;
            connections.spawn(Arc::clone(&server).converse(stream));
        }
    }

    async fn converse(self: Arc<Self>, stream: TcpStream) -> hyper::Result<()> {
        let service = hyper::service::service_fn(|request| self.answer(request));
        let mut http = hyper::server::conn::http1::Builder::new();
        http.timer(TokioTimer::new()).keep_alive(false).serve_connection(TokioIo::new(stream), service).await
    }

    async fn answer(&self, request: Request<Incoming>) -> io::Result<Response<BoxBody<Bytes, io::Error>>> {
        let name = request.uri().path().trim_start_matches('/');
        let mut response = Response::default();
        if name.is_empty() {
            *response.body_mut() = Full::new(self.script.clone()).map_err(io::Error::other).boxed();
        } else if let Some(path) = self.files.get(name) {
            let chunks = ReaderStream::with_capacity(tokio::fs::File::open(path).await?, CHUNK_BYTES);
            *response.body_mut() = StreamBody::new(chunks.map_ok(Frame::data)).boxed();
        } else {
            *response.status_mut() = StatusCode::NOT_FOUND;
        }
        Ok(response)
    }
}
