//! The calls of npm, which comes from conda-forge and runs no script of a package here.

use std::path::{Path, PathBuf};

use rc_node_packages::further_packages::NPM;
use tokio::process::Command;

use super::tool::{ToolSession, write};
use super::{failure, python_tools};
use crate::{LockedPackage, SoftwareError, SoftwareLock};

const TOOLS_DIR: &str = "npm";
/// The owner's variables for npm's mirror and login.
const PASSED_VARIABLES: [&str; 4] =
    ["NPM_CONFIG_REGISTRY", "npm_config_registry", "NPM_CONFIG_USERCONFIG", "NPM_TOKEN"];

pub(super) fn is_installed(cache_dir: &Path) -> bool {
    python_tools::is_complete(&cache_dir.join(TOOLS_DIR))
}

/// Installs npm unless it is there. The session must be in the lane for resolving.
pub(super) async fn install(session: &ToolSession<'_>) -> Result<(), SoftwareError> {
    if is_installed(&session.lane.cache_dir) {
        return Ok(());
    }
    python_tools::install_from_conda(session, &["nodejs".to_owned()], &session.lane.cache_dir.join(TOOLS_DIR)).await
}

/// The directory in which npm's downloads arrive.
pub(super) fn cache_dir(session: &ToolSession<'_>) -> PathBuf {
    session.lane.work().join("npm")
}

fn command(session: &ToolSession<'_>, dir: &Path) -> Command {
    let bin = session.lane.cache_dir.join(TOOLS_DIR).join("bin");
    let variables = &session.sources.variables;
    let mut npm = session.command(&bin.join("node"));
    npm.current_dir(dir).arg(bin.join("npm")).arg("--cache").arg(cache_dir(session));
    npm.args([
        "--ignore-scripts",
        "--git=false",
        "--no-audit",
        "--no-fund",
        "--no-update-notifier",
        "--loglevel=error",
    ]);

    npm.args(["--fetch-retries=1", "--fetch-retry-mintimeout=1000", "--no-global", "--prefix=."]);
    npm.envs(variables.home().map(|home| ("NPM_CONFIG_USERCONFIG", home.join(".npmrc"))));
    npm.envs(variables.certificates_for_node().map(|file| ("NODE_EXTRA_CA_CERTS", file)));
    npm.envs(PASSED_VARIABLES.iter().filter_map(|name| Some((name, variables.get(name)?))));
    npm
}

async fn run(session: &ToolSession<'_>, npm: Command) -> Result<(), SoftwareError> {
    let Err(said) = python_tools::run(session, npm).await else { return Ok(()) };
    let after = |words: &str| Some(failure::detail(said.split_once(words)?.1.lines().next()?));
    let unsolvable = |why: String| Err(SoftwareError::Unsolvable(why));
    match after(" code ").as_deref() {
        Some("E404") => {
            let package = said.split('\'').nth(1).map_or("of that name", |spec| spec.trim_end_matches("@*"));
            unsolvable(format!("npm has no package {}", failure::detail(package)))
        }
        Some("ETARGET") => unsolvable(format!("npm has no version {}", after("found for ").unwrap_or_default())),
        Some("ERESOLVE") => {
            unsolvable(format!("npm's packages conflict over {}", after("Found: ").unwrap_or_default()))
        }
        Some("ENOSPC") => Err(SoftwareError::disk_full(&session.lane.cache_dir)),
        _ if said.contains("git error") || said.contains("EALLOW") => {
            unsolvable(format!("a package of {NPM} depends on git or a URL, and only npm's registry is supported"))
        }
        Some(code) => Err(SoftwareError::Unreachable(format!("cannot get packages from npm's registry: {code}"))),
        None => {
            python_tools::distrust(&session.lane.cache_dir.join(TOOLS_DIR));
            Err(failure::of_tool("npm", &said, "npm's registry", &session.lane.cache_dir))
        }
    }
}

/// The `package-lock.json` of a request, which serves all platforms and names no host.
pub(super) async fn solve(session: &ToolSession<'_>, lock: &SoftwareLock) -> Result<String, SoftwareError> {
    install(session).await?;
    let dir = session.lane.scratch()?;
    write(&dir.join("package.json"), r#"{"name": "rc-node-software"}"#)?;
    let mut npm = command(session, &dir);
    npm.args(["install", "--package-lock-only", "--package-lock", "--save", "--lockfile-version=3"]);
    npm.args(["--omit-lockfile-registry-resolved", "--install-strategy=hoisted"]).args(&lock.further.npm);
    run(session, npm).await?;
    std::fs::read_to_string(dir.join("package-lock.json")).map_err(SoftwareError::at(&dir))
}

pub(super) async fn download(
    session: &ToolSession<'_>,
    packages: &[&LockedPackage],
    dir: &Path,
) -> Result<(), SoftwareError> {
    // `pack` alone would fetch one package after the other.
    for verb in [["cache", "add"], ["pack", "--prefer-offline"]] {
        let mut npm = command(session, dir);
        npm.args(verb).args(packages.iter().map(|package| format!("{}@{}", package.name, package.version)));
        run(session, npm).await?;
    }
    Ok(())
}
