//! Lists the packages that a Python has installed from the index, by running `installed.py` in it.

use std::path::Path;
use std::process::Command;

use serde::Deserialize;

use super::{OriginError, ProgramOrigin, conda, file_name, printed};
use crate::describe::software_lists::{CONSTRAINT, FileAccess, LOCAL, ListedSoftware};

/// The answer of `installed.py`.
#[derive(Deserialize)]
struct InstalledProjects {
    python: String,
    is_virtual: bool,
    /// The project that has installed the program, with its version unless it is left out.
    owner: Option<String>,
    requirements: Vec<String>,
    constraints: Vec<String>,
    /// The projects that have not come from an index.
    left_out: Vec<String>,
    /// The projects that the system's package manager has installed. Many of them have no wheels.
    of_system: Vec<String>,
}

fn is_python(path: &Path) -> bool {
    let version = file_name(path).trim_end_matches(".exe").strip_prefix("python");
    version.is_some_and(|version| version.chars().all(|c| c.is_ascii_digit() || c == '.'))
}

impl InstalledProjects {
    fn of(python: &Path, program: &Path) -> Result<Self, OriginError> {
        let json = printed(Command::new(python).args(["-Ec", include_str!("installed.py")]).arg(program));
        serde_json::from_str(&json).map_err(|_| OriginError::NoPackageList { python: python.to_owned() })
    }

    fn origin(self, python: &Path) -> Result<ProgramOrigin, OriginError> {
        if let Some(owner) = self.owner.as_ref().filter(|owner| self.left_out.contains(owner)) {
            return Err(OriginError::NotFromIndex { package: owner.clone() });
        }

        // Read the requirements as if they were a file with the name `list`. Other files, such as those of an editable
        // project, come from the disk.
        let text = self.requirements.join("\n");
        let list = Path::new("the environment's packages");
        let read = |path: &Path| if path == list { Ok(text.clone().into_bytes()) } else { (LOCAL.read)(path) };
        let mut listed = ListedSoftware::read(list, &FileAccess { read: &read, ..LOCAL })?;
        listed.entries.retain(|entry| entry != "python");
        listed.entries.push(format!("python={}", self.python));
        listed.entries.extend(self.constraints.iter().map(|pin| [CONSTRAINT, pin].concat()));

        let top = python.ancestors().nth(2).unwrap_or(python);
        let count = self.constraints.len();
        let owner = self.owner.map(|owner| format!("pip:{owner}, with ")).unwrap_or_default();
        let mut words =
            format!("{owner}Python {} and the versions of {count} packages in {}", self.python, top.display());
        if !self.left_out.is_empty() {
            words += &format!("; left out, as they are not from an index: {}", self.left_out.join(", "));
        }
        if !self.of_system.is_empty() {
            let names = self.of_system.join(", ");
            words += &format!("; the system's packages are left out, so add --with pip:NAME if you need one: {names}");
        }
        Ok(ProgramOrigin { listed, words })
    }
}

/// The origin of a Python, or of a program that a package has installed in a virtual environment.
pub(super) fn of_environment(path: &Path, real: &Path) -> Result<Option<ProgramOrigin>, OriginError> {
    if !is_python(path) {
        // A program of a virtual environment is at `TOP/bin/NAME`.
        let is_inside = real.ancestors().nth(2).is_some_and(|top| top.join("pyvenv.cfg").is_file());
        return if is_inside { of_script(&real.with_file_name("python"), real) } else { Ok(None) };
    }

    let no_program = Path::new("");
    let installed = InstalledProjects::of(path, no_program)?;
    // The file of an interpreter is no fallback for its package, hence `|| None`.
    let of_conda = if installed.is_virtual { None } else { conda::origin(real, || None) };
    if !installed.is_virtual
        && installed.requirements.is_empty()
        && let Some(origin) = super::debian::origin(path, || None)
    {
        return Ok(Some(origin));
    }

    let mut origin = installed.origin(path)?;
    if let Some(ProgramOrigin { listed, words }) = of_conda {
        origin.listed.entries.extend(listed.entries.into_iter().filter(|entry| entry != "python"));
        origin.words = format!("{words}; from pip: {}", origin.words);
    }
    Ok(Some(origin))
}

/// The origin of a program, if `interpreter` is a Python and one of its packages has installed the program.
pub(super) fn of_script(interpreter: &Path, program: &Path) -> Result<Option<ProgramOrigin>, OriginError> {
    if !is_python(interpreter) {
        return Ok(None);
    }

    let installed = InstalledProjects::of(interpreter, program)?;
    if installed.owner.is_some() { installed.origin(interpreter).map(Some) } else { Ok(None) }
}

#[test]
#[ignore = "needs Debian's Python with python3-psutil"]
fn the_packages_of_the_system_are_named_when_they_stay_behind() {
    rc_rig::needs!(Python, Found("python3-psutil", rc_rig::succeeds("/usr/bin/python3 -c 'import psutil'")));
    let dir = tempfile::tempdir().unwrap();
    let mut venv = Command::new("/usr/bin/python3");
    assert!(
        venv.args(["-m", "venv", "--without-pip", "--system-site-packages"])
            .arg(dir.path())
            .status()
            .unwrap()
            .success()
    );

    let python = dir.path().join("bin/python");
    let words = of_environment(&python, &python).unwrap().unwrap().words;
    assert!(words.split_once("add --with pip:NAME").is_some_and(|(_, names)| names.contains("psutil")), "{words}");
}
