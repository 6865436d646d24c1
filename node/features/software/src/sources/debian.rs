//! The calls of apt. It uses the device's own sources and keys, with private lists and as if nothing were installed.

mod choice;

use std::fs;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use rc_node_packages::further_packages::APT;
use tokio::process::Command;

pub(super) use self::choice::{AptRequest, read_offers};
use super::cache::{self, CacheLane};
use super::failure;
use super::tool::{ToolOutput, ToolSession, write};
use crate::lock::{DEBIAN_STAGES, PACK_TOOLS, PackageKind};
use crate::{LockSection, LockedPackage, SoftwareError, SoftwarePlatform};

/// The owner's hooks would change the device, and these lists are not needed.
const CLEARED: [&str; 10] = [
    "APT::Update",
    "APT::Install",
    "AptCli::Hooks",
    "APT::Architectures",
    "Acquire::Languages",
    "Acquire::IndexTargets::deb-src",
    "Acquire::IndexTargets::deb::CNF",
    "Acquire::IndexTargets::deb::Contents-deb",
    "Acquire::IndexTargets::deb::DEP-11",
    "Acquire::IndexTargets::deb::DEP-11-icons",
];
const SETTINGS: &str = r#"Dir::State::lists "lists"; Dir::Cache::archives "archives"; Dir::Cache::pkgcache "packages.bin";
Dir::Cache::srcpkgcache ""; Dir::State::status "/dev/null"; APT::Install-Recommends false; APT::Install-Suggests false;
APT::Cmd::Pattern-Only true; APT::Sandbox::User root; Acquire::ForceHash SHA256; Acquire::Languages none;
Acquire::Retries 0; Acquire::http::Timeout 20; Debug::NoLocking true; APT::Get::AllowUnauthenticated false;
Acquire::AllowReleaseInfoChange true; pkgCacheGen::ForceEssential ","; APT::Get::Assume-Yes true;
"#;

/// apt with the lists of one architecture.
struct AptLists<'a, 'b> {
    session: &'a ToolSession<'b>,
    lane: CacheLane,
    arch: &'static str,
}

impl<'a, 'b> AptLists<'a, 'b> {
    async fn open(session: &'a ToolSession<'b>, platform: &SoftwarePlatform) -> Result<Self, SoftwareError> {
        let system = fs::read_to_string("/etc/os-release").unwrap_or_default();
        let arch =
            apt_arch(platform, &system).ok_or_else(|| SoftwareError::Failed(format!("{platform} runs no Debian")))?;
        let lane = CacheLane::enter(&session.lane.cache_dir, CacheLane::APT).await?;
        let dir = lane.lists().join(arch);
        for partial in ["lists/partial", "archives/partial"] {
            fs::create_dir_all(dir.join(partial)).map_err(SoftwareError::at(&dir))?;
        }
        let cleared = CLEARED.map(|name| format!("#clear {name};\n")).concat();
        let own = format!("APT::Architecture {arch}; APT::Architectures {{ {arch}; }};\n");
        write(&lane.work().join("apt.conf"), &[&cleared, SETTINGS, &own].concat())?;
        Ok(Self { session, lane, arch })
    }

    fn command(&self, program: &str) -> Result<Command, SoftwareError> {
        let dir = self.lane.lists().join(self.arch);
        let mut apt = self.session.command(&self.session.sources.apt()?.with_file_name(program));
        apt.args(["--quiet", "-c"]).arg(self.lane.work().join("apt.conf"));
        apt.args(["State", "Cache"].map(|name| format!("-oDir::{name}={}", dir.display())));
        Ok(apt)
    }

    /// Returns apt's complaints. A source that fails does not keep the others from being used.
    async fn update(&self) -> Result<String, SoftwareError> {
        let mut apt = self.command("apt-get")?;
        apt.arg("update");
        Ok(self.session.run(apt).await?.stderr)
    }

    /// The packages that these need, in the order in which apt would unpack them.
    async fn needed(&self, specs: &[String]) -> Result<Vec<LockedPackage>, SoftwareError> {
        let mut apt = self.command("apt-get")?;
        apt.args(["--print-uris", "install"]).args(specs);
        let output = self.session.run(apt).await?;
        if output.succeeded {
            return read_solution(&output.stdout);
        }
        Err(unsolvable(&output, self.arch).map_or_else(|| self.failed(&output.stderr), SoftwareError::Unsolvable))
    }

    fn failed(&self, said: &str) -> SoftwareError {
        failure::of_tool("apt", said, &format!("apt's sources for {}", self.arch), &self.lane.cache_dir)
    }

    /// dpkg with the packages that it needs. `complaints` are those of [`Self::update`].
    async fn tools(&self, complaints: &str) -> Result<Vec<LockedPackage>, SoftwareError> {
        match self.needed(&["dpkg".to_owned()]).await {
            Err(SoftwareError::Unsolvable(_)) => {}
            other => return other,
        }

        let lack = format!("apt's sources have no system for {}", self.arch);
        Err(match self.failed(complaints) {
            full @ SoftwareError::DiskFull(_) => full,
            // Ubuntu keeps ARM in another archive.
            _ if self.has_answered() => SoftwareError::NoSystem(lack),
            SoftwareError::Failed(_) => SoftwareError::Unreachable(lack),
            cause => cause,
        })
    }

    /// Whether any source has sent its `Release` file. It stays among the partial lists if a list that it names is missing.
    fn has_answered(&self) -> bool {
        let mut has_release = false;
        cache::visit_files(&self.lane.lists().join(self.arch), &|_| true, &mut |path, bytes| {
            has_release |= bytes > 0 && path.to_string_lossy().ends_with("Release");
        });
        has_release
    }

    async fn download(&self, packages: &[&LockedPackage], dir: &Path) -> Result<(), SoftwareError> {
        let fetch = async || {
            let mut apt = self.command("apt-get")?;
            apt.current_dir(dir).arg("download").args(packages.iter().map(|it| format!("{}={}", it.name, it.version)));
            self.session.run(apt).await
        };
        if fetch().await?.succeeded {
            return Ok(());
        }

        // Another device may have chosen the versions.
        let complaints = self.update().await?;
        let output = fetch().await?;
        if output.succeeded {
            return Ok(());
        }

        let refusing_hosts = refusing_hosts(&output.stderr);
        if !refusing_hosts.is_empty() {
            return Err(SoftwareError::Withdrawn { why: self.failed(&output.stderr).to_string(), refusing_hosts });
        }

        self.tools(&complaints).await?;
        let Some(why) = unsolvable(&output, self.arch) else { return Err(self.failed(&(output.stderr + &complaints))) };
        Err(SoftwareError::Withdrawn { why: format!("{why} any more; run `rc-node software update`"), refusing_hosts })
    }

    /// Deletes the lists of these hosts, so that apt knows none of their packages until the next update.
    fn forget(&self, hosts: &[String]) {
        cache::visit_files(&self.lane.lists().join(self.arch).join("lists"), &|_| false, &mut |path, _| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if hosts.iter().any(|host| name.split('_').next() == Some(host)) {
                drop(fs::remove_file(&path));
            }
        });
    }
}

/// The hosts in the lines `E: Failed to fetch URL  401  Unauthorized`.
pub(super) fn refusing_hosts(stderr: &str) -> Vec<String> {
    let words = Vec::from_iter(stderr.split_whitespace());
    let refused = words.windows(2).filter(|pair| ["401", "403"].contains(&pair[1]));
    let hosts = refused.filter_map(|pair| pair[0].split_once("://")?.1.split('/').next()?.rsplit('@').next());
    hosts.map(str::to_owned).collect()
}

/// The architecture for a platform in the sources of a device with this `/etc/os-release`. The `armhf` of the 32-bit
/// Raspberry Pi OS is built for ARMv6.
fn apt_arch(platform: &SoftwarePlatform, system: &str) -> Option<&'static str> {
    match platform.debian_arch()? {
        "armel" if system.lines().any(|line| line == "ID=raspbian") => Some("armhf"),
        arch => Some(arch),
    }
}

/// A whole system with these packages.
///
/// # Errors
/// [`SoftwareError::NoSystem`] if the sources lack the architecture.
pub(super) async fn solve(
    session: &ToolSession<'_>,
    platform: &SoftwarePlatform,
    request: &AptRequest<'_>,
) -> Result<Vec<LockedPackage>, SoftwareError> {
    let apt = AptLists::open(session, platform).await?;
    let solved = apt.solve(request).await;
    apt.lane.finish(solved).await
}

pub(super) async fn download(
    session: &ToolSession<'_>,
    platform: &SoftwarePlatform,
    packages: &[&LockedPackage],
    dir: &Path,
) -> Result<(), SoftwareError> {
    let apt = AptLists::open(session, platform).await?;
    let fetched = apt.download(packages, dir).await;
    apt.lane.finish(fetched).await
}

/// Reads the lines `'URL' NAME_VERSION_ARCH.deb BYTES SHA256:SUM`.
pub(super) fn read_solution(stdout: &str) -> Result<Vec<LockedPackage>, SoftwareError> {
    let read = |line: &str| {
        let mut words = line.rsplit(' ');
        let sha256 = words.next()?.strip_prefix("SHA256:")?;
        let bytes = words.next()?;
        let file = words.next()?;
        let mut parts = file.split('_').map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned());
        let package = LockedPackage {
            name: parts.next()?,
            version: parts.next()?,
            file: file.to_owned(),
            subdir: DEBIAN_STAGES[0].to_owned(),
            sha256: sha256.to_owned(),
            bytes: bytes.parse().ok()?,
            ..LockedPackage::default()
        };
        package.check(PackageKind::Debian).is_ok().then_some(package)
    };

    let unread = |line| SoftwareError::Failed(format!("cannot read the solution of apt: {}", failure::detail(line)));
    stdout.lines().filter(|line| line.starts_with('\'')).map(|line| read(line).ok_or_else(|| unread(line))).collect()
}

/// The reason why apt has no solution; `None` if it has failed otherwise.
fn unsolvable(ToolOutput { stdout, stderr, .. }: &ToolOutput, arch: &str) -> Option<String> {
    let listed = |title: &str| {
        let after = stdout.lines().skip_while(|line| !line.ends_with(title)).skip(1);
        Vec::from_iter(after.take_while(|line| line.starts_with(' ')).map(str::trim))
    };
    let error = stderr.lines().find_map(|line| line.strip_prefix("E: "))?;
    let providers = Vec::from_iter(listed("provided by:").iter().filter_map(|line| line.split(' ').next()));
    let conflicts = listed("unmet dependencies:").join("; ");

    let why = match Vec::from_iter(error.split('\''))[..] {
        ["Package ", name, _] if !providers.is_empty() => {
            format!("several packages provide {APT}{name}; choose one of {}", providers.join(", "))
        }
        ["Package ", name, _] => format!("Debian has no package {name} for {arch}"),
        ["Version ", version, _, name, _] => format!("Debian has no version {version} of {name} for {arch}"),
        _ if !conflicts.is_empty() => format!("Debian's packages conflict: {conflicts}"),
        _ => format!("Debian has no package {} for {arch}", error.strip_prefix("Unable to locate package ")?),
    };
    Some(failure::detail(&why))
}

/// Adds dpkg-deb and tar of the pack's own system with their libraries, because the device that installs may lack them.
pub(super) async fn add_tools(
    session: &ToolSession<'_>,
    section: &LockSection,
    pack: &Path,
) -> Result<(), SoftwareError> {
    let unpacked = session.lane.scratch()?;
    for (path, _) in section.files().filter(|(_, package)| package.subdir == DEBIAN_STAGES[0]) {
        let mut dpkg = session.command("dpkg-deb".as_ref());
        dpkg.arg("--extract")
            .arg(std::path::absolute(pack.join(path)).map_err(SoftwareError::at(pack))?)
            .arg(&unpacked);
        let output = session.run(dpkg).await?;
        if !output.succeeded {
            return Err(failure::of_tool("dpkg-deb", &output.stderr, "this device", &session.lane.cache_dir));
        }
    }

    let mut files = Vec::new();
    cache::visit_files(&unpacked, &|dir| !["gconv", "share"].contains(&dir), &mut |path, _| files.push(path));
    for (name, file) in tools_among(&files) {
        cache::link_or_copy(file, pack.join(PACK_TOOLS).join(name)).await?;
    }
    Ok(())
}

/// The tools, and each library under the names that the links beside it give it.
fn tools_among(files: &[PathBuf]) -> Vec<(String, PathBuf)> {
    let mut tools = Vec::new();
    for file in files {
        let name_of = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let name = name_of(file);
        if name.starts_with("ld-") {
            tools.push(("loader".to_owned(), file.clone()));
        } else if name.contains(".so") || ["bin/dpkg-deb", "bin/tar"].iter().any(|tool| file.ends_with(tool)) {
            let beside = super::builds::files_in(&file.with_file_name(""));
            let links = beside.iter().filter(|link| link.read_link().is_ok_and(|target| target == Path::new(&name)));
            tools.extend(links.chain([file]).map(|path| (name_of(path), file.clone())));
        }
    }
    tools
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_raspbian_has_armhf_for_the_first_boards() {
        let arch = |device: &str, system| apt_arch(&device.parse().unwrap(), system);
        assert_eq!(arch("linux-armv6", "ID=debian\n"), Some("armel"));
        assert_eq!(arch("linux-armv6", "ID=raspbian\nID_LIKE=debian\n"), Some("armhf"));
        assert_eq!(arch("linux-armv7", "ID=debian\n"), Some("armhf"));
    }
}
