//! Decides whether the Python of a device without packages has the version that a request names.

use crate::MinorVersion;

/// Whether every release of a minor version meets the part of a conda requirement after the name, such as
/// `>=3.10,<3.13`. A platform does not name the release.
pub(crate) fn admits(versions: &str, own: MinorVersion) -> bool {
    let all_hold = |clauses: &str| clauses.split(',').all(|clause| holds(clause.trim(), own) == Some(true));
    versions.is_empty() || versions.split('|').any(all_hold)
}

fn holds(clause: &str, MinorVersion(major, minor): MinorVersion) -> Option<bool> {
    let (operator, version) = clause.split_at(clause.find(|c: char| c.is_ascii_digit())?);
    let numbers = version.trim_end_matches('*').trim_end_matches('.');
    let is_pattern = numbers != version;
    let numbers: Vec<u16> = numbers.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    let mut padded = [0; 3];
    padded.get_mut(..numbers.len())?.copy_from_slice(&numbers);
    let (first, last, own) = ([major, minor, 0], [major, minor, u16::MAX], [major, minor]);
    Some(match operator.trim() {
        "=" => own.starts_with(&numbers),
        "==" | "" => is_pattern && own.starts_with(&numbers),
        "!=" if is_pattern => !own.starts_with(&numbers[..numbers.len().min(2)]),
        "!=" => own != padded[..2],
        "~=" => first >= padded && own.starts_with(&numbers[..numbers.len() - 1]),
        ">=" => first >= padded,
        ">" => first > padded,
        "<=" | "<" => last < padded,
        _ => false,
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Prints for each argument whether all releases of Python 3.12 meet it, in the opinion of pip.
    const JUDGE: &str = "import glob, sys
sys.path += glob.glob('/usr/share/python-wheels/pip-*.whl')
from pip._vendor.packaging.specifiers import SpecifierSet
for asked in sys.argv[1:]: print(all(f'3.12.{n}' in SpecifierSet(asked) for n in range(20)))";

    #[test]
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
            assert_eq!(admits(case, MinorVersion(3, 12)), expected == "True", "{case}");
        }
        let conda = ["", "=3", "=3.12", "=3.9|=3.12", "=3.12.4", "=3.1", "=3.12=abc", "[build=x]", "=3.12.0.0"];
        assert_eq!(conda.iter().position(|case| !admits(case, MinorVersion(3, 12))), Some(4));
        assert!(!conda[4..].iter().any(|case| admits(case, MinorVersion(3, 12))));
    }
}
