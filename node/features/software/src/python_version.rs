//! Decides whether a device's own Python or package has the version that a request names.

use crate::MinorVersion;

/// The numbers of a version, padded with zeros.
type Release = [u64; 5];

/// Whether every release of a minor version meets the part of a conda requirement after the name, such as
/// `>=3.10,<3.13`. A platform does not name the release.
pub(crate) fn admits(versions: &str, MinorVersion(major, minor): MinorVersion) -> bool {
    admits_all(versions, [0, u64::MAX].map(|patch| [major.into(), minor.into(), patch, 0, 0]))
}

/// The same for one release. A version with more than numbers meets only a requirement that names none.
pub(crate) fn admits_release(versions: &str, own: &str) -> bool {
    release(own).map_or(versions.is_empty(), |(own, _)| admits_all(versions, [own; 2]))
}

fn admits_all(versions: &str, range: [Release; 2]) -> bool {
    let all_hold = |clauses: &str| clauses.split(',').all(|clause| holds(clause.trim(), range) == Some(true));
    versions.is_empty() || versions.split('|').any(all_hold)
}

/// Also returns how many numbers the text has.
fn release(text: &str) -> Option<(Release, usize)> {
    let numbers: Vec<u64> = text.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    let mut padded = Release::default();
    padded.get_mut(..numbers.len())?.copy_from_slice(&numbers);
    Some((padded, numbers.len()))
}

fn holds(clause: &str, [first, last]: [Release; 2]) -> Option<bool> {
    let (operator, version) = clause.split_at(clause.find(|c: char| c.is_ascii_digit())?);
    let numbers = version.trim_end_matches('*').trim_end_matches('.');
    let (asked, given) = release(numbers)?;
    let compared = if numbers == version { asked.len() } else { given };
    let agree = |count: usize| first.starts_with(&asked[..count]) && last.starts_with(&asked[..count]);
    Some(match operator.trim() {
        "=" => agree(given),
        "==" | "" => agree(compared),
        "!=" => last[..compared] < asked[..compared] || first[..compared] > asked[..compared],
        "~=" => first >= asked && agree(given - 1),
        ">=" => first >= asked,
        ">" => first > asked,
        "<=" => last <= asked,
        "<" => last < asked,
        _ => false,
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Prints for each argument whether all releases of Python 3.12 meet it, and whether 3.12.4 does, in the opinion of pip.
    const JUDGE: &str = "import glob, sys
sys.path += glob.glob('/usr/share/python-wheels/pip-*.whl')
from pip._vendor.packaging.specifiers import SpecifierSet
for asked in sys.argv[1:]: print(all(f'3.12.{n}' in SpecifierSet(asked) for n in range(20)), '3.12.4' in SpecifierSet(asked))";

    #[test]
    #[ignore = "needs Python and pip's wheel"]
    fn versions_are_judged_as_pip_judges_them() {
        rc_rig::needs!(Python, PipWheel);
        let mut cases = Vec::new();
        for version in ["2", "3", "4", "3.9", "3.11", "3.12", "3.13", "3.11.4", "3.12.0", "3.12.4", "3.13.0"] {
            cases.extend(["==", "!=", ">=", ">", "<=", "<"].map(|operator| format!("{operator}{version}")));
            cases.extend([format!("=={version}.*"), format!("!={version}.*"), format!(">=3.8,<{version}")]);
            cases.extend(version.contains('.').then(|| format!("~={version}")));
        }
        let judged = std::process::Command::new("/usr/bin/python3").args(["-c", JUDGE]).args(&cases).output().unwrap();
        let judged = String::from_utf8(judged.stdout).unwrap();
        assert_eq!(judged.lines().count(), cases.len());
        for (case, expected) in cases.iter().zip(judged.lines()) {
            assert_eq!(admits(case, MinorVersion(3, 12)), expected.starts_with("True"), "{case}");
            assert_eq!(admits_release(case, "3.12.4"), expected.ends_with("True"), "{case}");
        }
        let conda = ["", "=3", "=3.12", "=3.9|=3.12", "=3.12.4", "=3.1", "=3.12=abc", "[build=x]", "=3.12.0.0"];
        assert_eq!(conda.iter().position(|case| !admits(case, MinorVersion(3, 12))), Some(4));
        assert!(!conda[4..].iter().any(|case| admits(case, MinorVersion(3, 12))));
    }
}
