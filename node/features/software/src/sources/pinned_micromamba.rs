//! Installs micromamba on a device that has none. The checksum of its package is part of rc-node, so neither a mirror nor
//! a proxy has to be trusted.

use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use data_encoding::HEXLOWER;
use rc_node_base::durable::{self, Survives};
use sha2::{Digest, Sha256};

use super::PackageSources;
use super::settings::{ChannelSettings, OwnerVariables};
use crate::{SoftwareError, SoftwarePlatform};

const USUAL_CHANNEL_ALIAS: &str = "https://conda.anaconda.org";
/// The files that may name a mirror, the one with the highest precedence first.
const RC_FILES: [&str; 4] = ["~/.mambarc", "~/.condarc", "~/.config/conda/.condarc", "/etc/conda/.condarc"];
/// Twice the size of the largest package.
const PACKAGE_BYTES_MAX: u64 = 16 << 20;

/// `micromamba search -c conda-forge --platform SUBDIR micromamba` prints these values. The version for Macs still runs on
/// macOS 10.13.
const PACKAGES: [PinnedMicromamba<'static>; 4] = [
    PinnedMicromamba {
        subdir: "linux-64",
        release: "2.9.0-0",
        sha256: "8761c382127e6363bd9e0a2451aa3ef90d071a79133f736e2f759a3bf13040dd",
    },
    PinnedMicromamba {
        subdir: "linux-aarch64",
        release: "2.9.0-0",
        sha256: "e705ffeed90ce0659eb546e4b1e1028c9eaf0bc9cc854867b19ac5ce0ba5852f",
    },
    PinnedMicromamba {
        subdir: "osx-64",
        release: "2.5.0-1",
        sha256: "a3b4390290481d5ea22fe8014cb99c857117013beea05ad95fd9268239e04a26",
    },
    PinnedMicromamba {
        subdir: "osx-arm64",
        release: "2.5.0-1",
        sha256: "1fb6b0c237ac6fa07b3d33baa56c08f51316564cd5cfa536d5ff5ecf114efadb",
    },
];

/// A package of micromamba on conda-forge.
#[derive(Clone, Copy, Debug)]
pub struct PinnedMicromamba<'a> {
    subdir: &'a str,
    /// The version and the build number.
    release: &'a str,
    sha256: &'a str,
}

impl PinnedMicromamba<'_> {
    /// The package for this device, if there is one.
    pub fn for_this_device() -> Option<Self> {
        let subdir = SoftwarePlatform::detect().conda_subdir()?;
        PACKAGES.into_iter().find(|package| package.subdir == subdir)
    }

    /// Downloads the package from the owner's mirror or from conda-forge, and saves its program as `path`. Blocks.
    ///
    /// # Errors
    /// No source has delivered the right package, or the program cannot be saved. `path` is then unchanged.
    pub fn install(&self, sources: &PackageSources, path: &Path) -> Result<(), SoftwareError> {
        let variables = &sources.variables;
        let rc_files = ["MAMBARC", "CONDARC"].into_iter().filter_map(|name| variables.get(name)).chain(RC_FILES);
        let texts: Vec<_> = rc_files.filter_map(|file| std::fs::read_to_string(variables.path(file)).ok()).collect();
        let mirrors = ChannelSettings::read(&texts, USUAL_CHANNEL_ALIAS, variables).mirrors;

        let mut package = self.fetch(&mirrors[0], variables);
        for mirror in &mirrors[1..] {
            package = package.or_else(|_| self.fetch(mirror, variables));
        }
        save_program(&package?, path).map_err(SoftwareError::at(path))
    }

    fn fetch(&self, mirror: &str, variables: &OwnerVariables) -> Result<Vec<u8>, SoftwareError> {
        let file = format!("micromamba-{}.tar.bz2", self.release);
        let package = download(&format!("{mirror}/{}/{file}", self.subdir), variables)
            .map_err(|error| SoftwareError::Unreachable(format!("cannot download {file}: {error}")))?;

        if HEXLOWER.encode(&Sha256::digest(&package)) != self.sha256 {
            return Err(SoftwareError::Failed(format!(
                "the download of {file} does not have the expected SHA-256 sum"
            )));
        }
        Ok(package)
    }
}

/// Calls curl or wget, which know the system's proxies and certificates. The URL may contain a password, so it is passed on
/// standard input.
fn download(url: &str, variables: &OwnerVariables) -> io::Result<Vec<u8>> {
    let tools = [
        ("curl", "-fsSL --connect-timeout 30 --speed-time 60 --config -", format!("url = {url}\n")),
        ("wget", "--no-verbose --timeout=60 --tries=1 --output-document=- --input-file=-", format!("{url}\n")),
    ];

    for (program, options, input) in tools {
        let mut command = Command::new(program);
        command.args(options.split(' ')).envs(variables.passed());
        match command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            started => return read_download(started?, &input),
        }
    }
    Err(io::Error::other("neither curl nor wget is installed"))
}

fn read_download(mut tool: Child, input: &str) -> io::Result<Vec<u8>> {
    if let Some(mut stdin) = tool.stdin.take() {
        // A tool that has ended explains itself below.
        let _ = stdin.write_all(input.as_bytes());
    }
    let mut package = Vec::new();
    if let Some(stdout) = tool.stdout.take() {
        stdout.take(PACKAGE_BYTES_MAX).read_to_end(&mut package)?;
    }

    let ended = tool.wait_with_output()?;
    if !ended.status.success() {
        let complaint = String::from_utf8_lossy(&ended.stderr);
        // wget repeats the URL.
        let reason = complaint.lines().find(|line| !line.contains("://")).unwrap_or("the connection has failed");
        return Err(io::Error::other(reason.to_owned()));
    }
    Ok(package)
}

fn save_program(package: &[u8], path: &Path) -> io::Result<()> {
    let mut archive = tar::Archive::new(bzip2::read::BzDecoder::new(package));
    for entry in archive.entries()? {
        let mut entry = entry?;
        if entry.path()? == Path::new("bin/micromamba") {
            let mut program = Vec::new();
            entry.read_to_end(&mut program)?;
            std::fs::create_dir_all(path.with_file_name(""))?;
            return durable::replace(path, &program, 0o755, Survives::PowerCut);
        }
    }
    Err(io::Error::other("the package lacks the program"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::io::BufRead;
    use std::os::unix::fs::{MetadataExt, symlink};

    fn package_with(program: &str) -> Vec<u8> {
        let mut archive = tar::Builder::new(bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast()));
        for (name, text) in [("info/files", "other"), ("bin/micromamba", program)] {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            archive.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
        archive.into_inner().unwrap().finish().unwrap()
    }

    /// Serves the mirrors `good` and `forged` on loopback.
    fn serve() -> String {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = io::BufReader::new(&stream).lines().map(Result::unwrap);
                let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                let (status, body) = match head[0].strip_suffix("/linux-64/micromamba-1-0.tar.bz2 HTTP/1.1") {
                    Some("GET /good") => ("200 OK", package_with("good")),
                    Some("GET /forged") => ("200 OK", package_with("forged")),
                    _ => ("404 Not Found", Vec::new()),
                };
                stream.write_all(&[format!("HTTP/1.0 {status}\r\n\r\n").into_bytes(), body].concat()).unwrap();
            }
        });
        url
    }

    #[test]
    #[ignore = "needs curl and wget"]
    fn only_the_pinned_package_is_installed() {
        rc_rig::needs!(Program("/usr/bin/curl"), Program("/usr/bin/wget"));
        let url = serve();
        let sha256 = &HEXLOWER.encode(&Sha256::digest(package_with("good")));
        let pinned = PinnedMicromamba { subdir: "linux-64", release: "1-0", sha256 };

        for tool in ["curl", "wget"] {
            let dir = tempfile::tempdir().unwrap();
            let home = dir.path().to_str().unwrap();
            symlink(format!("/usr/bin/{tool}"), dir.path().join(tool)).unwrap();
            let variables = [&[("HOME", home), ("PATH", home)][..], &rc_rig::settings::NO_DOWNLOADS].concat();
            let sources = PackageSources::new(home.into(), None).with_variables(variables);
            let path = dir.path().join(".local/bin/micromamba");

            for (mirror, complaint) in [("forged", "SHA-256"), ("empty", "404")] {
                fs::write(dir.path().join(".condarc"), format!("mirrored_channels:\n conda-forge: [{url}/{mirror}]"))
                    .unwrap();
                let error = pinned.install(&sources, &path).unwrap_err().to_string();
                assert!(error.contains(complaint) && !path.exists(), "{tool}: {error}");
            }

            fs::write(
                dir.path().join(".condarc"),
                format!("mirrored_channels:\n conda-forge: [{url}/forged, {url}/good]"),
            )
            .unwrap();
            pinned.install(&sources, &path).unwrap();
            assert_eq!(fs::read_to_string(sources.micromamba().unwrap()).unwrap(), "good");
            assert_eq!(path.metadata().unwrap().mode() & 0o700, 0o700);
        }
    }
}
