//! Tests the files that list packages, against pip and the reference implementation of PEP 723.

use super::metadata;
use super::{FileAccess, ListError, ListedSoftware};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;

type FileContents = BTreeMap<String, Vec<u8>>;

#[derive(Deserialize)]
struct OracleCase {
    files: FileContents,
    entries: Option<Vec<String>>,
    /// One character was changed. Older versions of pip accept some results that PEP 508 forbids.
    is_damaged: bool,
}

fn with_files<T>(files: &FileContents, work: impl FnOnce(&FileAccess<'_>) -> T) -> T {
    let read = |path: &Path| files.get(path.to_str().unwrap()).cloned().ok_or(ErrorKind::NotFound.into());
    work(&FileAccess {
        git_version: || None,
        read: &read,
        variable: &|name| (name == "PINNED").then(|| "4.2".to_owned()),
        names: &|_| files.keys().cloned().collect(),
    })
}

/// `RC_DIFFERENTIAL_CASES` and `RC_DIFFERENTIAL_SEED` choose other cases.
fn compare(kind: &str, read: impl Fn(&FileAccess<'_>) -> Result<ListedSoftware, ListError>) {
    rc_rig::needs!(Found("Python 3.11 with pip", rc_rig::succeeds("python3 -c 'import pip, tomllib'")));
    let setting = |name, usual: &str| std::env::var(name).unwrap_or_else(|_| usual.to_owned());
    let numbers = [setting("RC_DIFFERENTIAL_CASES", "250"), setting("RC_DIFFERENTIAL_SEED", "1")];
    let ended = Command::new("python3").args(["-c", include_str!("oracle.py"), kind]).args(numbers).output().unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    let cases: Vec<OracleCase> = serde_json::from_slice(&ended.stdout).unwrap();
    let (mut accepted, mut refused) = (0, 0);
    for OracleCase { files, entries, is_damaged } in &cases {
        let found = with_files(files, &read).map(|listed| listed.entries);
        let found = found.map(|all| all.iter().map(|entry| entry.replace(['(', ')'], "")).collect::<Vec<_>>());
        let shown: Vec<_> = files.iter().map(|(name, bytes)| (name, String::from_utf8_lossy(bytes))).collect();
        assert!(
            found.as_ref().ok() == entries.as_ref() || *is_damaged && found.is_err(),
            "{shown:?}\n{found:?}\n{entries:?}"
        );
        *if found.is_ok() { &mut accepted } else { &mut refused } += 1;
    }
    assert!(accepted > cases.len() / 2 && refused > 0, "{accepted} accepted, {refused} refused");
}

#[test]
#[ignore = "needs Python 3.11 with pip"]
fn requirements_are_read_as_pip_reads_them() {
    compare("requirements", |access| super::requirements::read(Path::new("r.txt"), access));
}

#[test]
#[ignore = "needs Python 3.11 with pip"]
fn headers_are_read_as_the_reference_implementation_reads_them() {
    compare("scripts", |access| metadata::of_script(Path::new("s.py"), &access.text(Path::new("s.py"))?));
}

fn listed(name: &str, content: impl AsRef<[u8]>) -> Result<ListedSoftware, String> {
    let files = [(name.to_owned(), content.as_ref().to_vec())].into();
    with_files(&files, |access| ListedSoftware::read(Path::new(name), access)).map_err(|error| error.to_string())
}

#[test]
fn a_line_that_cannot_be_followed_is_named() {
    for (line, why) in [
        ("-i https://example.org/simple", "cannot choose an index"),
        ("--extra-index-url=https://example.org", "cannot choose an index"),
        ("-f wheels", "cannot choose an index"),
        ("-e .", "cannot read pyproject.toml"),
        ("./lib.whl", "not given by URL or path"),
        ("git+https://example.org/a.git#egg=a", "not given by URL or path"),
        ("a @ file:///build/a", "pip list --format=freeze"),
        ("-r https://example.org/r.txt", "download the file"),
        ("-r other.txt", "cannot read other.txt"),
        ("-r r.txt", "include each other"),
        ("--no-binary :all:", "--no-binary is not supported"),
        ("--hash=sha256:ab", "must end with a backslash"),
        ("numpy=1.26=py311_0", "not an operator for wheels"),
        ("numpy    1.26", "follow an operator"),
    ] {
        let error = listed("r.txt", format!("a \\\n  >=1\n{line}\n")).unwrap_err();
        assert!(error.starts_with("r.txt:3: ") && error.contains(why), "{error}");
    }
}

#[test]
fn other_kinds_of_files_are_read_or_refused_by_name() {
    let project = "[project]\nrequires-python = '>=3.11'\ndependencies = ['Pillow']\n";
    assert_eq!(listed("pyproject.toml", project).unwrap().entries, ["python>=3.11", "pip:pillow"]);
    assert_eq!(listed("r.txt", b"# caf\xe9\na\n").unwrap().entries, ["pip:a"]);
    assert_eq!(listed("r.txt", "# nothing\n").unwrap().entries, ["python"]);
    assert!(
        listed("r.txt", "-i https://pypi.org/simple\nA==1 --hash=sha256:AB").unwrap().files.hashes["a"].contains("ab")
    );
    let environment = "channels: [conda-forge, defaults]\ndependencies:\n- a 1.2.*\n- b >=1, <2\n- pip:\n  - C==1\n";
    assert_eq!(listed("environment.yml", environment).unwrap().entries, ["pip:c==1", "a=1.2.*", "b>=1,<2"]);
    for (name, content, why) in [
        ("environment.yml", "channels: [bioconda]\ndependencies: [bwa]\n", "remove bioconda"),
        ("r.txt", "# $ conda create --name <env> --file <this file>\nnumpy\n", "an export of conda"),
        ("Pipfile", "[packages]\n", "pipenv requirements"),
        ("a.py", "numpy\n", "--script"),
        ("pyproject.toml", "[tool.ruff]\n", "has no `dependencies`"),
        ("pyproject.toml", "project.dependencies = ['a']\ntool.uv.sources.a.git = 'x'\n", "remove `tool.uv.sources.a`"),
        ("pyproject.toml", "[project]\n\nname = \n", "pyproject.toml:3: this is not TOML"),
    ] {
        let error = listed(name, content).unwrap_err();
        assert!(error.starts_with(name) && error.contains(why), "{error}");
    }
}

#[test]
fn a_header_that_was_meant_as_one_is_not_ignored_silently() {
    let read = |text| metadata::of_script(Path::new("s.py"), text).map_err(|error| error.to_string());
    for text in ["\n# /// script\n# dependencies = ['a']\n", "\n#/// script \n# dependencies = ['a']\n# ///\n"] {
        assert!(read(text).unwrap().notices[0].starts_with("s.py:2: the header is ignored"));
    }
    assert_eq!(read("print(1)\n"), Ok(ListedSoftware::default()));
    assert!(read("\n# /// script\n#\n# a = \n# ///\n").unwrap_err().starts_with("s.py:4: this is not TOML"));
}
