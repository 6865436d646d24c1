//! Chooses the packages of a system: a small base, the required ones, and as many optional ones as apt can install.

use std::collections::{BTreeMap, BTreeSet};

use rc_node_packages::further_packages::APT;

use super::AptLists;
use crate::lock::DEBIAN_STAGES;
use crate::{LockedPackage, SoftwareError};

/// The packages of every system besides the essential ones. A pattern may match nothing, as the last one does since
/// Debian 13.
const BASE: [&str; 3] = ["mawk", "netbase", "?exact-name(usr-is-merged)"];
/// An essential package that no derived distribution replaces.
const OF_DISTRIBUTION: &str = "base-passwd";

/// The addresses of the sources that have each package.
type PackageOffers = BTreeMap<String, BTreeSet<String>>;

/// The packages that a system should have.
pub(in super::super) struct AptRequest<'a> {
    /// `NAME` or `NAME=VERSION`.
    pub required: Vec<String>,
    /// The names that are left out if they cannot be had.
    pub optional: Vec<String>,
    /// See [`FurtherPackages::preferred`](rc_node_packages::further_packages::FurtherPackages::preferred).
    pub preferred: &'a BTreeMap<String, String>,
    /// The hosts whose packages cannot be downloaded.
    pub refusing_hosts: &'a [String],
}

/// The arguments for apt, and the packages to which they lead.
struct AptChoice {
    specs: Vec<String>,
    packages: Vec<LockedPackage>,
}

impl AptLists<'_, '_> {
    /// A whole system; no package at all if the request has only optional ones, and none can be had.
    pub(super) async fn solve(&self, request: &AptRequest<'_>) -> Result<Vec<LockedPackage>, SoftwareError> {
        let complaints = self.update().await?;
        self.forget(request.refusing_hosts);
        let tools = self.tools(&complaints).await?;
        let base = self.choice(base_specs(&self.offers(&["?essential".to_owned()]).await?)).await?;

        let mut chosen = self.with_request(&base, request).await.map_err(|error| match error {
            SoftwareError::Unsolvable(why) if complaints.contains("Failed to fetch") => {
                SoftwareError::Unsolvable(format!("{why}, but some of apt's sources have not answered"))
            }
            other => other,
        })?;
        if chosen.specs == base.specs {
            return Ok(Vec::new());
        }

        // gcc only recommends the files without which it compiles no program.
        let has = |name: &str| chosen.packages.iter().any(|package| package.name == name);
        if has("gcc") && !has("libc6-dev") {
            chosen = self.choice([chosen.specs, vec!["libc6-dev".to_owned()]].concat()).await?;
        }

        for package in &mut chosen.packages {
            let earlier = [&tools, &base.packages].into_iter();
            let stage = earlier.take_while(|list| list.iter().all(|it| it.name != package.name)).count();
            DEBIAN_STAGES[stage].clone_into(&mut package.subdir);
        }
        Ok(chosen.packages)
    }

    async fn choice(&self, specs: Vec<String>) -> Result<AptChoice, SoftwareError> {
        Ok(AptChoice { packages: self.needed(&specs).await?, specs })
    }

    async fn with_request(&self, base: &AptChoice, request: &AptRequest<'_>) -> Result<AptChoice, SoftwareError> {
        let offers = self.offers(&request.optional).await?;
        let optional = Vec::from_iter(request.optional.iter().filter(|name| offers.contains_key(*name)).cloned());
        match self.with_preferred(base, &[&request.required[..], &optional].concat(), request).await {
            Err(SoftwareError::Unsolvable(_)) if !optional.is_empty() => {}
            other => return other,
        }

        // Each try takes apt about a second, so the optional ones are halved until the ones at fault remain.
        let mut chosen = self.with_preferred(base, &request.required, request).await?;
        let mut groups = vec![&optional[..]];
        while let Some(group) = groups.pop() {
            match self.with_preferred(&chosen, group, request).await {
                Err(SoftwareError::Unsolvable(_)) if group.len() > 1 => {
                    groups.extend(group.chunks(group.len().div_ceil(2)).rev());
                }
                Err(SoftwareError::Unsolvable(_)) => {}
                other => chosen = other?,
            }
        }
        Ok(chosen)
    }

    /// Adds packages in their preferred versions, or else in any.
    async fn with_preferred(
        &self,
        chosen: &AptChoice,
        specs: &[String],
        request: &AptRequest<'_>,
    ) -> Result<AptChoice, SoftwareError> {
        let pinned = |spec: &String| Some(format!("{spec}={}", request.preferred.get(&format!("{APT}{spec}"))?));
        let preferred = Vec::from_iter(specs.iter().map(|spec| pinned(spec).unwrap_or_else(|| spec.clone())));
        match self.choice([&chosen.specs[..], &preferred].concat()).await {
            Err(SoftwareError::Unsolvable(_)) if preferred != specs => {
                self.choice([&chosen.specs, specs].concat()).await
            }
            other => other,
        }
    }

    /// The sources of the packages with these names or patterns.
    async fn offers(&self, names: &[String]) -> Result<PackageOffers, SoftwareError> {
        if names.is_empty() {
            return Ok(PackageOffers::new());
        }
        let mut apt = self.command("apt-cache")?;
        apt.arg("policy").args(names);
        let output = self.session.run(apt).await?;
        if output.succeeded { Ok(read_offers(&output.stdout)) } else { Err(self.failed(&output.stderr)) }
    }
}

/// Leaves out the packages that only a further source calls essential. Those of Mint and Pop!_OS bring a whole desktop.
fn base_specs(essential: &PackageOffers) -> Vec<String> {
    let own = essential.get(OF_DISTRIBUTION);
    let names = essential.iter().filter(|(_, sources)| own.is_none_or(|own| !own.is_disjoint(sources)));
    names.map(|(name, _)| format!("?exact-name({name})")).chain(BASE.map(String::from)).collect()
}

/// Reads the lines `NAME:` of `apt-cache policy`, and the lines `PRIORITY ADDRESS … Packages` below each.
pub(in super::super) fn read_offers(stdout: &str) -> PackageOffers {
    let mut offers = PackageOffers::new();
    let mut name = "";
    for line in stdout.lines() {
        match Vec::from_iter(line.split_whitespace())[..] {
            [title] if !line.starts_with(' ') => name = title.trim_end_matches(':'),
            [_, address, .., "Packages"] => _ = offers.entry(name.to_owned()).or_default().insert(address.to_owned()),
            _ => {}
        }
    }
    offers
}
