//! Reads a Python project as `uv run` does: its extras and dependency groups, the projects beside it that it uses, and its
//! version of Python. Passes its lock file on unread.

use super::metadata::{self, find, requirements_at, texts_at};
use super::{FileAccess, ListError, ListedSoftware};
use rc_node_base::file_details::out_matches;
use rc_node_model::command::software_request::{PIP, conda, pip, split_name};
use rc_node_packages::pip_files::{LocalProject, PipLockFile, ProjectBuild, UNKNOWN_VERSION};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use toml::{Table, Value};

/// Limit on the local projects that depend on each other.
pub(super) const PROJECTS_MAX: usize = 256;
/// Limit on the depth to which dependency groups include each other.
const GROUP_DEPTH_MAX: usize = 16;
/// The beginnings of the names of the files that a `setup.py` usually reads.
const SETUP_FILES: [&str; 16] = [
    "__about__",
    "__init__",
    "__version__",
    "_version",
    "authors",
    "change",
    "copying",
    "history",
    "licen",
    "manifest",
    "news",
    "pyproject",
    "readme",
    "require",
    "setup",
    "version",
];
const SETUP_FILE_BYTES_MAX: usize = 1 << 20;

/// The parts of a project that a command gets besides its dependencies.
#[derive(Clone, Debug, Default)]
pub struct ProjectChoice {
    /// The project itself, and its default groups.
    pub is_whole: bool,
    /// Extras.
    pub extras: Vec<String>,
    /// Further dependency groups.
    pub groups: Vec<String>,
}

/// The parts of a project that are installed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Installation {
    /// The project is built and installed with its dependencies.
    Whole,
    DependenciesOnly,
}

/// The `pyproject.toml` of a directory, which may have only a `setup.py`.
struct ProjectFile {
    dir: PathBuf,
    /// The file's path, for messages.
    place: String,
    table: Table,
}

/// A path without `.`, and with `..` only at its start.
fn plain(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components().filter(|part| *part != Component::CurDir) {
        if part == Component::ParentDir && plain.file_name().is_some() { _ = plain.pop() } else { plain.push(part) }
    }
    plain
}

fn canonical_names<'a>(all: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    all.into_iter().map(|name| pip::canonical(name).unwrap_or_else(|| name.clone())).collect()
}

/// The entries of a table by their normalised names.
fn by_name(table: Option<&Value>) -> BTreeMap<String, &Value> {
    let entries = table.and_then(Value::as_table).into_iter().flatten();
    entries.filter_map(|(name, value)| Some((pip::canonical(name)?, value))).collect()
}

/// The paths in these directories whose names match a pattern.
fn matching_paths(dirs: &[PathBuf], pattern: &str, access: &FileAccess<'_>) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for dir in dirs {
        let names = (access.names)(dir).into_iter().filter(|name| out_matches(pattern.as_bytes(), name.as_bytes()));
        paths.extend(names.map(|name| dir.join(name)));
    }
    paths
}

impl ProjectFile {
    fn read(dir: &Path, access: &FileAccess<'_>) -> Result<Self, ListError> {
        let dir = plain(dir);
        let path = dir.join("pyproject.toml");
        let text = match access.text(&path) {
            Err(_) if access.has(&dir.join("setup.py")) => String::new(),
            text => text?,
        };
        Ok(Self { table: metadata::table(&path, &text, 0)?, place: path.display().to_string(), dir })
    }

    fn get(&self, key: &str) -> Option<&Value> {
        find(&self.table, key)
    }

    fn name(&self) -> Option<String> {
        pip::canonical(self.get("project.name")?.as_str()?)
    }

    /// Whether only its build backend knows its dependencies.
    fn is_dynamic(&self, access: &FileAccess<'_>) -> bool {
        let has_poetry = self.get("tool.poetry.dependencies").is_some() && self.get("project.dependencies").is_none();
        let has_backend = || self.get("build-system").is_some() || access.has(&self.dir.join("setup.py"));
        texts_at(self.get("project.dynamic")).iter().any(|field| field.ends_with("dependencies"))
            || has_poetry
            || (self.get("project").is_none() && has_backend())
    }

    fn default_groups(&self) -> Vec<String> {
        let all = by_name(self.get("dependency-groups"));
        match self.get("tool.uv.default-groups") {
            // The only string that uv accepts here is "all".
            Some(Value::String(_)) => all.into_keys().collect(),
            Some(listed) => canonical_names(&texts_at(Some(listed))),
            None if all.contains_key("dev") || self.get("tool.uv.dev-dependencies").is_some() => vec!["dev".to_owned()],
            None => Vec::new(),
        }
    }

    /// The requirements of a dependency group (PEP 735). `depth` is the number of `include-group` items that have led
    /// to it.
    fn group(&self, name: &str, depth: usize) -> Result<Vec<String>, ListError> {
        let place = &self.place;
        let groups = by_name(self.get("dependency-groups"));
        let legacy_dev_list = if name == "dev" { self.get("tool.uv.dev-dependencies") } else { None };
        if !groups.contains_key(name) && legacy_dev_list.is_none() {
            let known = groups.into_keys().collect();
            return Err(ListError::UnknownGroup { place: place.clone(), name: name.to_owned(), known });
        }
        if depth > GROUP_DEPTH_MAX {
            return Err(ListError::GroupCycle { place: place.clone(), name: name.to_owned() });
        }

        let mut all = requirements_at(legacy_dev_list, place)?;
        for item in groups.get(name).and_then(|group| group.as_array()).into_iter().flatten() {
            all.extend(match item.get("include-group").and_then(Value::as_str).and_then(pip::canonical) {
                Some(other) => self.group(&other, depth + 1)?,
                None => requirements_at(Some(&vec![item.clone()].into()), place)?,
            });
        }
        Ok(all)
    }

    fn build(&self) -> Result<ProjectBuild, ListError> {
        let place = &self.place;
        if !self.dir.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(ListError::OutsideCurrentDir { place: place.clone() });
        }

        let build_backend = self.get("build-system.build-backend").and_then(Value::as_str).map(str::to_owned);
        let mut requires = requirements_at(self.get("build-system.requires"), place)?;
        // A backend asks for these packages only while it runs, and by then it has no network.
        let more: &[&str] = match build_backend.as_deref().and_then(|name| name.split('.').next()) {
            None | Some("setuptools") => &["setuptools", "wheel"],
            Some("hatchling" | "pdm") => &["editables"],
            Some("mesonpy") => &["ninja"],
            Some("scikit_build_core") => &["cmake", "ninja"],
            Some(_) => &[],
        };
        requires.extend(more.iter().map(|name| (*name).to_owned()));

        let path = self.dir.to_string_lossy().replace('\\', "/");
        Ok(ProjectBuild {
            path,
            requires,
            build_backend,
            backend_path: texts_at(self.get("build-system.backend-path")),
        })
    }

    fn project(&self, access: &FileAccess<'_>, installation: Installation) -> Result<LocalProject, ListError> {
        let mut project = LocalProject {
            name: self.name().unwrap_or_else(|| "unnamed-project".to_owned()),
            version: self.get("project.version").and_then(Value::as_str).unwrap_or(UNKNOWN_VERSION).to_owned(),
            requires: requirements_at(self.get("project.dependencies"), &self.place)?,
            build: if installation == Installation::Whole { Some(self.build()?) } else { None },
            ..LocalProject::default()
        };

        if project.version == UNKNOWN_VERSION {
            project.probable_version = super::version::probable(&self.dir, &self.table, access);
        }

        for (extra, list) in by_name(self.get("project.optional-dependencies")) {
            // An extra with a requirement that is refused, such as a URL, is skipped. `check_extras` reports it if the
            // command asks for that extra.
            let Ok(requirements) = requirements_at(Some(list), &self.place) else { continue };
            project.requires.extend(requirements.iter().map(|requirement| match requirement.split_once("; ") {
                Some((package, marker)) => format!("{package}; ({marker}) and extra == \"{extra}\""),
                None => format!("{requirement}; extra == \"{extra}\""),
            }));
            project.extras.push(extra);
        }

        if self.is_dynamic(access) {
            self.add_setup_files(access, Path::new(""), &mut project.files);
        }
        Ok(project)
    }

    /// Adds the files below the directory `below` that the build backend probably reads to find the dependencies.
    fn add_setup_files(&self, access: &FileAccess<'_>, below: &Path, files: &mut BTreeMap<String, String>) {
        let module = self.name().or_else(|| pip::canonical(self.get("tool.poetry.name")?.as_str()?));
        for name in (access.names)(&self.dir.join(below)).iter().filter(|name| !name.starts_with('.')) {
            let path = below.join(name);
            let lower = name.to_lowercase();
            let is_setup_file = SETUP_FILES.iter().any(|start| lower.starts_with(start))
                || path.to_string_lossy().contains("requirements")
                || lower.strip_suffix(".py").is_some_and(|stem| pip::canonical(stem) == module);
            if is_setup_file && let Ok(text) = access.text(&self.dir.join(&path)) {
                if text.len() <= SETUP_FILE_BYTES_MAX {
                    files.insert(path.to_string_lossy().replace('\\', "/"), text);
                }
            } else if ["", "src"].map(Path::new).contains(&below) {
                // Look into the directories at the top and in `src`. For a file, the list of names is empty.
                self.add_setup_files(access, &path, files);
            }
        }
    }

    /// The members of its workspace.
    fn members(&self, access: &FileAccess<'_>) -> Vec<Self> {
        let mut members = Vec::new();
        for pattern in texts_at(self.get("tool.uv.workspace.members")) {
            let mut dirs = vec![self.dir.clone()];
            for part in pattern.split('/').filter(|part| !["", "."].contains(part)) {
                dirs = matching_paths(&dirs, part, access);
            }
            members.extend(dirs.iter().filter_map(|dir| Self::read(dir, access).ok()));
        }
        members
    }

    /// Checks that the project has these extras, and that their requirements are valid.
    fn check_extras(&self, requested: &[String]) -> Result<(), ListError> {
        let extras = by_name(self.get("project.optional-dependencies"));
        for name in requested {
            let Some(list) = extras.get(name) else {
                let known = extras.into_keys().collect();
                return Err(ListError::UnknownExtra { place: self.place.clone(), name: name.clone(), known });
            };
            requirements_at(Some(list), &self.place)?;
        }
        Ok(())
    }

    /// The first of these files that the project's directory has.
    fn find_file(&self, names: &[&str], access: &FileAccess<'_>) -> Option<PathBuf> {
        names.iter().map(|name| self.dir.join(name)).find(|path| access.has(path))
    }

    fn is_package(&self, access: &FileAccess<'_>) -> bool {
        let declared = self.get("tool.uv.package").or(self.get("tool.poetry.package-mode")).and_then(Value::as_bool);
        declared.unwrap_or_else(|| self.get("build-system").is_some() || self.is_dynamic(access))
    }
}

impl ListedSoftware {
    /// Adds a project, the members of its workspace, and the projects that its `tool.uv.sources` names by path. `used`
    /// has the requirements that come on top of the project's own, from its dependency groups.
    fn add_project(
        &mut self,
        file: &ProjectFile,
        project: LocalProject,
        used: &[String],
        access: &FileAccess<'_>,
    ) -> Result<(), ListError> {
        if self.files.projects.len() == PROJECTS_MAX {
            return Err(ListError::TooManyProjects { place: file.place.clone() });
        }
        // `files` has the setup files of a project with dynamic dependencies. Only the build backend knows the extras
        // of such a project, so they cannot be checked here.
        if project.files.is_empty() {
            file.check_extras(project.requested.as_deref().unwrap_or_default())?;
        }

        let used = [used, &project.requires].concat();
        self.files.projects.push(project);

        for other in self.related_projects(file, &used, access)? {
            let name = other.name();
            if self.files.projects.iter().any(|known| Some(&known.name) == name.as_ref()) {
                continue;
            }

            let is_package = other.get("tool.uv.package") != Some(&false.into());
            let installation = if is_package { Installation::Whole } else { Installation::DependenciesOnly };
            self.add_project(&other, other.project(access, installation)?, &[], access)?;
        }
        Ok(())
    }

    /// The members of a project's workspace, and the local projects that its `tool.uv.sources` names for one of the
    /// requirements `used`. Call it after the project itself is added.
    fn related_projects(
        &self,
        file: &ProjectFile,
        used: &[String],
        access: &FileAccess<'_>,
    ) -> Result<Vec<ProjectFile>, ListError> {
        let mut others = file.members(access);
        for (name, source) in by_name(file.get("tool.uv.sources")) {
            let is_known = others.iter().any(|other| other.name().as_ref() == Some(&name));
            let is_used = used.iter().map(|requirement| split_name(requirement)).any(|(package, _)| package == name);
            if is_known || !is_used {
                continue;
            }

            match source.get("path").and_then(Value::as_str) {
                Some(path) => others.push(ProjectFile::read(&file.dir.join(path), access)?),
                None if source.get("workspace").is_none() => {
                    return Err(ListError::ChoosesSource { place: file.place.clone(), key: format!("sources.{name}") });
                }
                // The source is `workspace = true`, but is no member of this project's workspace. If this is the first
                // project, the command has started in a member instead of at the top of the workspace.
                None if self.files.projects.len() == 1 && file.name().as_ref() != Some(&name) => {
                    return Err(ListError::WorkspaceMember { place: file.place.clone(), name });
                }
                // The source is the project itself, or a sibling that the top of its workspace adds.
                None => {}
            }
        }
        Ok(others)
    }

    /// Adds the project of a line such as `-e .[test]`.
    pub(super) fn add_editable(
        &mut self,
        dir: &Path,
        extras: &[String],
        access: &FileAccess<'_>,
    ) -> Result<(), ListError> {
        let file = ProjectFile::read(dir, access)?;
        self.entries.extend(metadata::python_entry(file.get("project.requires-python"), &file.place)?);
        // If the project was added earlier only as a dependency of another one, the new entry replaces that one.
        self.files.projects.retain(|known| known.requested.is_some() || Some(&known.name) != file.name().as_ref());

        let mut project = file.project(access, Installation::Whole)?;
        project.requested = Some(canonical_names(extras));
        self.add_project(&file, project, &[], access)
    }

    /// Adds the version in the `.python-version` of a directory.
    pub(super) fn add_python_version(&mut self, dir: &Path, access: &FileAccess<'_>) -> Result<(), ListError> {
        let path = dir.join(".python-version");
        let text = access.text(&path).unwrap_or_default();
        let Some(line) = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#')) else {
            return Ok(());
        };

        let version = line.trim_start_matches("cpython").trim_start_matches("python").trim_start_matches(['-', '@']);
        let version = version.split('-').next().unwrap_or_default();
        if !version.is_empty() && version.chars().all(|c| c.is_ascii_digit() || ".<>=~, ".contains(c)) {
            let operator = if version.starts_with(['<', '>', '=', '~']) { "" } else { "=" };
            let entry = conda::normalised(&format!("python{operator}{version}"));
            self.entries.push(entry.map_err(|why| ListError::PythonVersion { why })?);
        } else {
            self.notices
                .push(format!("{}: {line:.40} is ignored, because it is no version of CPython", path.display()));
        }
        Ok(())
    }
}

/// Whether a directory describes a project, and not only the settings of tools.
pub(super) fn is_project(dir: &Path, access: &FileAccess<'_>) -> bool {
    // A file that cannot be read counts as a project, so that its error is reported.
    let Ok(file) = ProjectFile::read(dir, access) else { return access.has(&dir.join("pyproject.toml")) };
    let has_keys = ["project", "tool.uv.workspace", "dependency-groups"].iter().any(|key| file.get(key).is_some());
    has_keys || file.is_dynamic(access)
}

/// The packages of the project in a directory.
pub(super) fn of_project(
    dir: &Path,
    choice: &ProjectChoice,
    access: &FileAccess<'_>,
) -> Result<ListedSoftware, ListError> {
    let file = ProjectFile::read(dir, access)?;
    if !is_project(dir, access) {
        return Err(ListError::NoProject { place: file.place });
    }

    let mut listed = metadata::settings(&file.table, file.get("project.requires-python"), &file.place)?;
    listed.add_python_version(&file.dir, access)?;

    let groups =
        [if choice.is_whole { file.default_groups() } else { Vec::new() }, canonical_names(&choice.groups)].concat();
    let mut requirements = groups.iter().map(|name| file.group(name, 0)).collect::<Result<Vec<_>, _>>()?.concat();

    let is_installed = choice.is_whole && file.is_package(access);
    let installation = if is_installed { Installation::Whole } else { Installation::DependenciesOnly };
    let mut project = file.project(access, installation)?;
    if choice.is_whole || !project.files.is_empty() || file.get("tool.uv.sources").is_some() {
        project.requested = Some(canonical_names(&choice.extras));
        listed.add_project(&file, project, &requirements, access)?;
    } else {
        // Only the dependencies are wanted, and they are plain requirements, so entries are enough.
        requirements = requirements_at(file.get("project.dependencies"), &file.place)?;
    }
    if file.get("project").is_none() {
        // A workspace without a project of its own stands for all members.
        for member in &mut listed.files.projects {
            member.requested.get_or_insert_default();
        }
    }
    listed.entries.extend(requirements.iter().map(|requirement| [PIP, requirement].concat()));

    if let Some(path) = file.find_file(&["uv.lock", "pylock.toml"], access) {
        let text = access.text(&path)?;
        let extras = canonical_names(&choice.extras);
        listed.files.lock = Some(PipLockFile { text, is_request: false, extras, groups: Some(groups) });
    } else if let Some(path) = file.find_file(&["poetry.lock", "pdm.lock", "Pipfile.lock"], access) {
        let advice = super::export_advice(&path);
        listed.notices.push(format!("{} is ignored; for its versions, {advice}", path.display()));
    }
    if choice.is_whole && file.get("tool.poetry.group").or(file.get("tool.poetry.dev-dependencies")).is_some() {
        let notice = "the groups of Poetry are left out; give `poetry export --all-groups` to --with @FILE";
        listed.notices.push(notice.to_owned());
    }
    Ok(listed)
}

/// The packages of a `uv.lock` or a `pylock.toml`, without local projects.
pub(super) fn of_lock(path: &Path, access: &FileAccess<'_>) -> Result<ListedSoftware, ListError> {
    let dir = path.parent().unwrap_or(path);
    let text = access.text(path)?;
    let mut listed = ListedSoftware::default();
    let table = metadata::table(path, &text, 0)?;
    listed.entries.extend(metadata::python_entry(table.get("requires-python"), &path.display().to_string())?);
    listed.add_python_version(dir, access)?;

    let groups = match ProjectFile::read(dir, access) {
        Ok(file) if path.ends_with("uv.lock") => Some(file.default_groups()),
        _ => None,
    };
    listed.files.lock = Some(PipLockFile { text, is_request: true, extras: Vec::new(), groups });
    Ok(listed)
}
