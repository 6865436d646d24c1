//! The calls of skopeo, which is the owner's or comes from conda-forge. It uses the owner's logins, mirrors and policy.

use std::fs;
use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use rc_node_packages::image_name::{ARCHIVE_BYTES_MAX, ARCHIVE_SUFFIX, ImageName};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use tokio::process::Command;

use super::docker_login::config_with_login;
use super::tool::ToolSession;
use super::{cache, failure, python_tools};
use crate::image::{ImageSettings, LockedImage, PublishedSettings};
use crate::lock::PackageKind;
use crate::{LockedPackage, PackageSources, SoftwareError, SoftwareLock, SoftwarePlatform};

const TOOLS_DIR: &str = "skopeo";
/// Docker builds at most 127.
const LAYERS_MAX: usize = 500;
/// The variables that lead to the owner's settings.
const PASSED_VARIABLES: [&str; 8] = [
    "HOME",
    "XDG_CONFIG_HOME",
    "XDG_RUNTIME_DIR",
    "DBUS_SESSION_BUS_ADDRESS",
    "REGISTRY_AUTH_FILE",
    "DOCKER_CONFIG",
    "CONTAINERS_REGISTRIES_CONF",
    "SSL_CERT_FILE",
];

/// The manifest of an image, or a list of manifests.
#[derive(Deserialize)]
struct ImageManifest {
    manifests: Option<Vec<BlobDescriptor>>,
    layers: Option<Vec<BlobDescriptor>>,
}

#[derive(Deserialize)]
struct BlobDescriptor {
    digest: String,
    size: u64,
    #[serde(default)]
    platform: ImageConfiguration,
}

/// A list of manifests has the first three fields.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ImageConfiguration {
    os: String,
    architecture: String,
    variant: String,
    config: Option<PublishedSettings>,
}

impl ImageConfiguration {
    /// `None` unless the image runs on a device; the best variant is 0.
    fn rank(&self, device: &SoftwarePlatform) -> Option<usize> {
        let (arch, variants) = match device.debian_arch()? {
            "armhf" => ("arm", &["v7", "", "v6", "v5"][..]),
            "armel" => ("arm", &["v6", "v5", ""][..]),
            "i386" => ("386", &[""][..]),
            other => (other, &["", "v1", "v8", "rva20u64"][..]),
        };
        variants.iter().position(|it| self.os == "linux" && self.architecture == arch && self.variant == *it)
    }
}

fn lacks<'a>(device: &SoftwarePlatform, offered: impl Iterator<Item = &'a ImageConfiguration>) -> SoftwareError {
    // Signatures and lists of contents have this system.
    let offered = offered.filter(|it| it.os != "unknown");
    let names = Vec::from_iter(offered.map(|it| format!("{}/{}{}", it.os, it.architecture, it.variant)));
    SoftwareError::Unsolvable(format!(
        "the image is built for {}, not for {}",
        failure::detail(&names.join(", ")),
        device.name()
    ))
}

fn read<T: DeserializeOwned>(json: &str) -> Result<T, SoftwareError> {
    serde_json::from_str(json).map_err(|error| SoftwareError::Unsolvable(format!("this is not a valid image: {error}")))
}

fn digest_of(text: &str) -> String {
    format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(text)))
}

pub(super) fn layers_in(manifest: &str) -> Result<Vec<LockedPackage>, SoftwareError> {
    let layers = read::<ImageManifest>(manifest)?.layers.unwrap_or_default();
    if !(1..=LAYERS_MAX).contains(&layers.len()) {
        let why = format!("the image lists {} layers; it needs 1 to {LAYERS_MAX}, and schema 2", layers.len());
        return Err(SoftwareError::Unsolvable(why));
    }
    let locked = |layer: BlobDescriptor| {
        let [name, file, sha256] = [layer.digest.trim_start_matches("sha256:"); 3].map(str::to_owned);
        let layer = LockedPackage { name, file, sha256, bytes: layer.size, ..LockedPackage::default() };
        layer.check(PackageKind::Layer).map(|()| layer).map_err(SoftwareError::Unsolvable)
    };
    layers.into_iter().map(locked).collect()
}

/// The path of skopeo, if it is there.
pub(super) fn find(sources: &PackageSources) -> Option<PathBuf> {
    let dir = sources.cache_dir.join(TOOLS_DIR);
    sources.program("skopeo").or_else(|| python_tools::is_complete(&dir).then(|| dir.join("bin/skopeo")))
}

/// Installs skopeo unless it is there. The session must be in the lane for resolving.
pub(super) async fn install(session: &ToolSession<'_>) -> Result<(), SoftwareError> {
    if find(session.sources).is_some() {
        return Ok(());
    } else if session.micromamba.is_err() {
        return Err(not_installed());
    }
    match python_tools::install_from_conda(session, &["skopeo".to_owned()], &session.lane.cache_dir.join(TOOLS_DIR))
        .await
    {
        Err(SoftwareError::Unsolvable(_)) => Err(not_installed()),
        other => other,
    }
}

fn not_installed() -> SoftwareError {
    SoftwareError::Failed("an image needs skopeo; install that package, or micromamba".to_owned())
}

/// skopeo for one image.
pub(super) struct ImageFetcher<'a, 'b> {
    session: &'a ToolSession<'b>,
    name: &'a ImageName,
    /// Replaces the owner's `DOCKER_CONFIG`.
    docker_config: Option<PathBuf>,
}

fn passed_variables(sources: &PackageSources) -> Vec<(&str, &str)> {
    PASSED_VARIABLES.into_iter().filter_map(|name| Some((name, sources.variables.get(name)?))).collect()
}

impl<'a, 'b> ImageFetcher<'a, 'b> {
    pub(super) async fn open(session: &'a ToolSession<'b>, name: &'a ImageName) -> Result<Self, SoftwareError> {
        let docker_config = match name.archive() {
            Some(_) => None,
            None => config_with_login(session, name.registry(), passed_variables(session.sources)).await?,
        };
        Ok(Self { session, name, docker_config })
    }

    /// skopeo cuts paths at a colon, so they are relative to `dir`.
    fn command(&self, dir: &Path, verb: &str) -> Result<Command, SoftwareError> {
        let variables = &self.session.sources.variables;
        let work = self.session.lane.work();
        let mut skopeo = self.session.command(&find(self.session.sources).ok_or_else(not_installed)?);
        // Without this variable, it looks for logins in a directory that may be closed, and fails.
        skopeo.current_dir(dir).env("XDG_RUNTIME_DIR", &work).env("XDG_DATA_HOME", &work).arg("--tmpdir").arg(&work);
        skopeo.envs(passed_variables(self.session.sources));
        skopeo.envs(self.docker_config.iter().map(|dir| ("DOCKER_CONFIG", dir)));

        let has_policy =
            ["~/.config", "/etc"].iter().any(|dir| variables.path(dir).join("containers/policy.json").exists());
        skopeo.args((!has_policy).then_some("--insecure-policy")).args(["--override-os=linux", verb]);
        // Docker does the same.
        let host = self.name.registry().split(':').next().unwrap_or_default();
        if host == "localhost" || host.parse().is_ok_and(|address: Ipv4Addr| address.is_loopback()) {
            skopeo.arg(if verb == "copy" { "--src-tls-verify=false" } else { "--tls-verify=false" });
        }
        Ok(skopeo)
    }

    async fn run(&self, skopeo: Command) -> Result<String, SoftwareError> {
        python_tools::run(self.session, skopeo).await.map_err(|said| self.explain(&said))
    }

    fn explain(&self, said: &str) -> SoftwareError {
        let has = |words: &[&str]| words.iter().any(|word| said.contains(word));
        let last = said.trim().lines().last().unwrap_or_default().replace(['"', '\\'], "");
        let cause = failure::detail(last.rmatch_indices(": ").nth(1).map_or(&last, |(at, _)| &last[at + 2..]));
        let ImageName { repository, version, .. } = self.name;

        if has(&["no space left", "quota exceeded"]) {
            SoftwareError::disk_full(&self.session.lane.cache_dir)
        } else if self.name.archive().is_some() {
            SoftwareError::Unsolvable(format!(
                "the file is not a whole archive of one image, as `docker save` writes it: {cause}"
            ))
        } else if has(&["manifest unknown", "name unknown", "invalid reference", "404 (Not Found)"]) {
            let version = if version.is_empty() { ":latest" } else { version };
            SoftwareError::Unsolvable(format!(
                "the registry has no image {repository}{version}; check its name and its tag"
            ))
        } else if has(&["unauthorized", "access to the resource", "denied: ", "invalid username", "403 (Forbidden)"]) {
            SoftwareError::Failed(format!(
                "the registry refuses {repository}: its name is wrong, or the node's user needs `{}`",
                format!("docker login {}", self.name.registry()).trim_end()
            ))
        } else if has(&["server gave HTTP response"]) {
            SoftwareError::Failed(
                "the registry has no TLS; mark it as `insecure` in ~/.config/containers/registries.conf".to_owned(),
            )
        } else {
            SoftwareError::Unreachable(format!("cannot get {repository} from its registry: {cause}"))
        }
    }

    async fn inspect(&self, dir: &Path, words: &[&str]) -> Result<String, SoftwareError> {
        let mut skopeo = self.command(dir, "inspect")?;
        skopeo.arg("--raw").args(words);
        self.run(skopeo).await
    }

    fn at(&self, digest: &str) -> String {
        format!("docker://{}@{digest}", self.name.repository)
    }

    /// skopeo itself would copy an image of another architecture without a word.
    async fn settings(
        &self,
        dir: &Path,
        source: &str,
        device: &SoftwarePlatform,
    ) -> Result<ImageSettings, SoftwareError> {
        let about: ImageConfiguration = read(&self.inspect(dir, &["--config", source]).await?)?;
        about.rank(device).ok_or_else(|| lacks(device, std::iter::once(&about)))?;
        Ok(about.config.unwrap_or_default().into())
    }

    /// The image for a device. Its tag means the digest that the lock already has.
    pub(super) async fn solve(
        &self,
        lock: &SoftwareLock,
        device: &SoftwarePlatform,
    ) -> Result<LockedImage, SoftwareError> {
        if device.debian_arch().is_none() {
            return Err(SoftwareError::Unsolvable(format!("an image needs Linux, not {}", device.name())));
        }
        install(self.session).await?;
        let dir = &self.session.lane.scratch()?;
        if let Some(hash) = self.name.archive() {
            return self.read_archive(dir, hash, device).await;
        }

        let pinned = lock.sections.iter().find_map(|section| Some(self.at(&section.image.as_ref()?.digest)));
        let source = pinned.unwrap_or_else(|| format!("docker://{}{}", self.name.repository, self.name.version));
        let mut text = self.inspect(dir, &[&source]).await?;
        let digest = digest_of(&text);
        if let Some(list) = read::<ImageManifest>(&text)?.manifests {
            let best = list.iter().filter_map(|it| Some((it.platform.rank(device)?, it))).min_by_key(|(rank, _)| *rank);
            let (_, best) = best.ok_or_else(|| lacks(device, list.iter().map(|it| &it.platform)))?;
            text = self.inspect(dir, &[&self.at(&best.digest)]).await?;
        }

        let manifest = digest_of(&text);
        let layers = layers_in(&text)?;
        Ok(LockedImage { settings: self.settings(dir, &self.at(&manifest), device).await?, digest, manifest, layers })
    }

    /// Adds the layers of an archive to the attachments.
    async fn read_archive(
        &self,
        dir: &Path,
        hash: &str,
        device: &SoftwarePlatform,
    ) -> Result<LockedImage, SoftwareError> {
        let attachments = &self.session.attachments;
        let packed = attachments.join([hash, ARCHIVE_SUFFIX].concat());
        let plain = dir.join("file");
        // Debian 12's skopeo cannot read `docker save | gzip`.
        let unpack = move || {
            let archive = crate::compression::decompressed(io::BufReader::new(fs::File::open(packed)?))?;
            let bytes = io::copy(&mut archive.take(ARCHIVE_BYTES_MAX + 1), &mut fs::File::create(plain)?)?;
            if bytes > ARCHIVE_BYTES_MAX { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(()) }
        };
        cache::blocking(unpack).await.map_err(|error| self.explain(&error.to_string().to_lowercase()))?;
        let source = match self.inspect(dir, &["docker-archive:file"]).await {
            Ok(_) => "docker-archive:file",
            Err(error) => self.inspect(dir, &["oci-archive:file"]).await.map(|_| "oci-archive:file").or(Err(error))?,
        };
        let settings = self.settings(dir, source, device).await?;

        let mut skopeo = self.command(dir, "copy")?;
        skopeo.args(["--quiet", "--dest-compress", source, "dir:parts"]);
        self.run(skopeo).await?;
        let text = fs::read_to_string(dir.join("parts/manifest.json")).map_err(SoftwareError::at(dir))?;
        let layers = layers_in(&text)?;
        for layer in &layers {
            cache::link_or_copy(dir.join("parts").join(&layer.file), attachments.join(&layer.file)).await?;
        }
        Ok(LockedImage { digest: digest_of(&text), manifest: digest_of(&text), settings, layers })
    }

    /// Puts some layers of an image below `dir`.
    pub(super) async fn download(
        &self,
        image: &LockedImage,
        wanted: &[&LockedPackage],
        dir: &Path,
    ) -> Result<(), SoftwareError> {
        // skopeo skips the layers for which it finds any file.
        for other in image.layers.iter().filter(|layer| !wanted.contains(layer)) {
            super::tool::write(&dir.join("blobs/sha256").join(&other.file), "")?;
        }
        let mut skopeo = self.command(dir, "copy")?;
        skopeo.args(["--quiet", "--remove-signatures", "--dest-oci-accept-uncompressed-layers"]);
        skopeo.args(["--dest-shared-blob-dir=blobs", &self.at(&image.manifest), "oci:layout"]);
        self.run(skopeo).await.map(drop)
    }
}

#[test]
fn a_board_gets_the_newest_variant_that_its_processor_runs() {
    let best = |device: &str, offered: &[&'static str]| {
        let rank = |variant: &str| {
            let json = serde_json::json!({"os": "linux", "architecture": "arm", "variant": variant});
            read::<ImageConfiguration>(&json.to_string()).unwrap().rank(&device.parse().unwrap())
        };
        offered.iter().filter_map(|variant| Some((rank(variant)?, *variant))).min().map(|(_, variant)| variant)
    };
    assert_eq!(best("linux-armv7", &["v5", "v6", "v7"]), Some("v7"));
    assert_eq!(best("linux-armv6", &["v5", "v6", "v7"]), Some("v6"));
    assert_eq!(best("linux-armv6", &["v7"]), None);
}
