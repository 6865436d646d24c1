//! Says where a platform or a device gets other versions than the user has, or than the other devices.

use std::collections::BTreeSet;

use rc_node_packages::further_packages::{APT, PackageFallback};

use crate::lock::{name_of, release_of};
use crate::{LockSection, SoftwareLock};

/// Most packages in one list of a notice.
const NAMED_MAX: usize = 8;

impl LockSection {
    /// The release of a package such as `ffmpeg`, `apt:jq` or `pip:numpy`. A distribution's own revisions do not count.
    pub(crate) fn release_of(&self, entry: &str) -> Option<&str> {
        let (lists, name) = match entry.split_once(':') {
            Some(("pip", name)) => ([&self.wheels, &self.conda], name),
            Some((_, name)) => ([&self.debian; 2], name),
            None => ([&self.conda, &self.debian], entry),
        };
        Some(lists.into_iter().flatten().find(|package| package.name == name)?.release())
    }
}

impl SoftwareLock {
    /// The notices about a section that is about to be added.
    pub(crate) fn notices_about(&self, section: &LockSection) -> Vec<String> {
        let platform = section.platform.name();
        let preferred = |entry: &str| self.further.preferred.get(entry).map(|version| release_of(version));
        let wanted = |entry: &str| preferred(entry).or_else(|| self.first_solution()?.release_of(entry));
        let differing = self.differences(&|entry| section.release_of(entry), &wanted);
        let mut notices = Vec::from_iter(listed(&differing).map(|list| format!("{platform} gets {list}")));
        if !self.has_system_for(&section.platform) {
            return notices;
        }

        let mut dropped = Vec::new();
        for (entry, fallback) in self.dispensable().filter(|(entry, _)| section.release_of(entry).is_none()) {
            match fallback {
                PackageFallback::File(name) => {
                    notices.push(format!("{platform} gets the file {name}, because the sources lack {entry}"));
                }
                _ => dropped.push(entry),
            }
        }
        notices
            .extend(listed(&dropped).map(|list| format!("the sources cannot give {platform} these additions: {list}")));
        notices
    }

    /// The notice of a device whose packages differ from those of the first platform. `own` gives their releases.
    #[cfg(unix)]
    pub(crate) fn notice_of_device<'a>(&'a self, own: &dyn Fn(&str) -> Option<&'a str>) -> Option<String> {
        let first = self.first_solution()?;
        let differing = self.differences(own, &|entry| first.release_of(entry));
        let optional = self.dispensable().filter(|(_, fallback)| *fallback == PackageFallback::Nothing);
        let lacked = optional.map(|(entry, _)| entry).filter(|it| own(it).is_none() && first.release_of(it).is_some());

        let runs = listed(&differing).map(|list| format!("runs {list}"));
        let lacks = listed(&Vec::from_iter(lacked)).map(|list| format!("lacks {list}"));
        let parts = Vec::from_iter(runs.into_iter().chain(lacks));
        (!parts.is_empty()).then(|| parts.join(", and "))
    }

    fn first_solution(&self) -> Option<&LockSection> {
        self.sections.iter().find(|section| section.unsolved.is_none())
    }

    /// The entries for Debian's packages that have a fallback.
    fn dispensable(&self) -> impl Iterator<Item = (String, PackageFallback<'_>)> {
        self.further.apt.iter().filter_map(|name| Some((format!("{APT}{name}"), self.further.fallback(name)?)))
    }

    /// Compares the packages that the request names. The versions of optional ones and of dependencies would fill a page.
    fn differences<'a>(
        &self,
        own: &dyn Fn(&str) -> Option<&'a str>,
        wanted: &dyn Fn(&str) -> Option<&'a str>,
    ) -> Vec<String> {
        let debian = self.further.apt.iter().filter(|it| self.further.fallback(it) != Some(PackageFallback::Nothing));
        let mut entries = BTreeSet::from_iter(self.further.preferred.keys().cloned());
        entries.extend(debian.map(|spec| format!("{APT}{}", name_of(spec))));
        entries.extend(self.conda.iter().map(|spec| name_of(spec).to_owned()));
        entries.extend(self.pip.iter().map(|spec| format!("pip:{}", name_of(spec))));

        let compared = entries.iter().filter_map(|entry| Some((entry, own(entry)?, wanted(entry)?)));
        let differing = compared.filter(|(_, own, wanted)| own != wanted);
        differing.map(|(entry, own, wanted)| format!("{entry} {own} instead of {wanted}")).collect()
    }
}

/// `None` for an empty list.
fn listed(items: &[String]) -> Option<String> {
    match items.len() {
        0 => None,
        1..=NAMED_MAX => Some(items.join(", ")),
        count => Some(format!("{} and {} more", items[..NAMED_MAX].join(", "), count - NAMED_MAX)),
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::LockedPackage;

    fn section(platform: &str, packages: &[(&str, &str)]) -> LockSection {
        let package = |(name, version): &(&str, &str)| LockedPackage {
            name: (*name).to_owned(),
            version: (*version).to_owned(),
            ..LockedPackage::default()
        };
        LockSection {
            debian: packages.iter().map(package).collect(),
            ..LockSection::new(platform.parse().expect("a platform"))
        }
    }

    #[test]
    fn named_packages_are_compared_with_the_first_platform() {
        let laptop = section("linux-x86_64", &[("tool", "8:6.9-1ubuntu2"), ("extra", "1"), ("libc6", "2.39")]);
        let entries = vec!["apt:tool".to_owned(), "apt:extra".to_owned(), PackageFallback::Nothing.entry("extra")];
        let lock = SoftwareLock::new(&[], &[], &[], vec![laptop]).with_further(entries.try_into().unwrap());

        let same = section("linux-aarch64", &[("tool", "6.9-3"), ("extra", "2"), ("libc6", "2.41")]);
        assert_eq!(lock.notices_about(&same), [""; 0]);
        assert_eq!(lock.notice_of_device(&|entry| same.release_of(entry)), None);

        let other = section("linux-aarch64", &[("tool", "7.1")]);
        let dropped = "the sources cannot give linux-aarch64 these additions: apt:extra";
        assert_eq!(lock.notices_about(&other), ["linux-aarch64 gets apt:tool 7.1 instead of 6.9", dropped]);
        let notice = lock.notice_of_device(&|entry| other.release_of(entry));
        assert_eq!(notice.unwrap(), "runs apt:tool 7.1 instead of 6.9, and lacks apt:extra");
    }
}
