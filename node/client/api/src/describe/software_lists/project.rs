//! Reads a Python project as `uv run` does: its extras and dependency groups, the projects beside it that it uses, and its
//! version of Python. Passes its lock file on unread.

use super::metadata::{self, find, requirements_at, texts_at};
use super::{FileAccess, ListedSoftware};
use rc_node_base::pip_files::{LocalProject, PipLockFile, ProjectBuild, UNKNOWN_VERSION};
use rc_node_model::software_request::{PIP, conda, pip, split_name};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use toml::{Table, Value};

const PROJECTS_MAX: usize = 256;
/// Most groups that include each other.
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

/// The `pyproject.toml` of a directory, which may have only a `setup.py`.
struct ProjectFile {
    dir: PathBuf,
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

fn names<'a>(all: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    all.into_iter().map(|name| pip::canonical(name).unwrap_or_else(|| name.clone())).collect()
}

/// The entries of a table by their normalised names.
fn by_name(table: Option<&Value>) -> BTreeMap<String, &Value> {
    let entries = table.and_then(Value::as_table).into_iter().flatten();
    entries.filter_map(|(name, value)| Some((pip::canonical(name)?, value))).collect()
}

impl ProjectFile {
    fn read(dir: &Path, access: &FileAccess<'_>) -> Result<Self, String> {
        let dir = plain(dir);
        let path = dir.join("pyproject.toml");
        let text = access.text(&path).or_else(|why| access.has(&dir.join("setup.py")).then(String::new).ok_or(why))?;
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
            Some(Value::String(_)) => all.into_keys().collect(),
            Some(listed) => names(&texts_at(Some(listed))),
            None if all.contains_key("dev") || self.get("tool.uv.dev-dependencies").is_some() => vec!["dev".to_owned()],
            None => Vec::new(),
        }
    }

    /// The requirements of a dependency group (PEP 735).
    fn group(&self, name: &str, depth: usize) -> Result<Vec<String>, String> {
        let place = &self.place;
        let groups = by_name(self.get("dependency-groups"));
        let older = if name == "dev" { self.get("tool.uv.dev-dependencies") } else { None };
        if !groups.contains_key(name) && older.is_none() {
            return Err(format!("{place} has no dependency group {name}; it has {:?}", groups.keys()));
        } else if depth > GROUP_DEPTH_MAX {
            return Err(format!("{place}: the dependency group {name} includes itself"));
        }

        let mut all = requirements_at(older, place)?;
        for item in groups.get(name).and_then(|group| group.as_array()).into_iter().flatten() {
            all.extend(match item.get("include-group").and_then(Value::as_str).and_then(pip::canonical) {
                Some(other) => self.group(&other, depth + 1)?,
                None => requirements_at(Some(&vec![item.clone()].into()), place)?,
            });
        }
        Ok(all)
    }

    fn build(&self) -> Result<ProjectBuild, String> {
        let place = &self.place;
        if !self.dir.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(format!("{place} is not below the current directory; start in one that has all projects"));
        }
        let build_backend = self.get("build-system.build-backend").and_then(Value::as_str).map(str::to_owned);
        let mut requires = requirements_at(self.get("build-system.requires"), place)?;
        // Backends ask for these only when they run, which is without network.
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

    fn project(&self, access: &FileAccess<'_>, is_installed: bool) -> Result<LocalProject, String> {
        let mut project = LocalProject {
            name: self.name().unwrap_or_else(|| "unnamed-project".to_owned()),
            version: self.get("project.version").and_then(Value::as_str).unwrap_or(UNKNOWN_VERSION).to_owned(),
            requires: requirements_at(self.get("project.dependencies"), &self.place)?,
            build: is_installed.then(|| self.build()).transpose()?,
            ..LocalProject::default()
        };

        if project.version == UNKNOWN_VERSION {
            project.probable_version = super::version::probable(&self.dir, &self.table, access);
        }

        for (extra, list) in by_name(self.get("project.optional-dependencies")) {
            // An extra with a URL matters only to a command that asks for it.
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

    fn add_setup_files(&self, access: &FileAccess<'_>, below: &Path, files: &mut BTreeMap<String, String>) {
        let module = self.name().or_else(|| pip::canonical(self.get("tool.poetry.name")?.as_str()?));
        for name in (access.names)(&self.dir.join(below)).iter().filter(|name| !name.starts_with('.')) {
            let path = below.join(name);
            let lower = name.to_lowercase();
            let is_meant = SETUP_FILES.iter().any(|start| lower.starts_with(start))
                || path.to_string_lossy().contains("requirements")
                || lower.strip_suffix(".py").is_some_and(|stem| pip::canonical(stem) == module);
            if is_meant && let Ok(text) = access.text(&self.dir.join(&path)) {
                files.extend(
                    (text.len() <= SETUP_FILE_BYTES_MAX).then(|| (path.to_string_lossy().replace('\\', "/"), text)),
                );
            } else if ["", "src"].map(Path::new).contains(&below) {
                self.add_setup_files(access, &path, files);
            }
        }
    }

    /// The members of its workspace.
    fn members(&self, access: &FileAccess<'_>) -> Vec<Self> {
        let matches =
            |pattern: &str, name: &str| rc_node_base::file_details::out_matches(pattern.as_bytes(), name.as_bytes());
        let below = |dirs: Vec<PathBuf>, part: &str| -> Vec<PathBuf> {
            let found = |dir: PathBuf| {
                (access.names)(&dir).into_iter().filter(|name| matches(part, name)).map(move |name| dir.join(name))
            };
            dirs.into_iter().flat_map(found).collect()
        };
        let patterns = texts_at(self.get("tool.uv.workspace.members"));
        let dirs = patterns.iter().flat_map(|pattern| {
            pattern.split('/').filter(|part| !["", "."].contains(part)).fold(vec![self.dir.clone()], below)
        });
        dirs.filter_map(|dir| Self::read(&dir, access).ok()).collect()
    }

    fn is_package(&self, access: &FileAccess<'_>) -> bool {
        let said = self.get("tool.uv.package").or(self.get("tool.poetry.package-mode")).and_then(Value::as_bool);
        said.unwrap_or_else(|| self.get("build-system").is_some() || self.is_dynamic(access))
    }
}

impl ListedSoftware {
    /// Adds a project, and those that its `tool.uv.sources` names by path. `used` are its further requirements.
    fn add_project(
        &mut self,
        file: &ProjectFile,
        project: LocalProject,
        used: &[String],
        access: &FileAccess<'_>,
    ) -> Result<(), String> {
        let place = &file.place;
        if self.files.projects.len() == PROJECTS_MAX {
            return Err(format!("{place}: more than {PROJECTS_MAX} projects depend on each other"));
        }
        let extras = by_name(file.get("project.optional-dependencies"));
        if project.files.is_empty() {
            for extra in project.requested.iter().flatten() {
                let list = extras
                    .get(extra)
                    .ok_or_else(|| format!("{place} has no extra {extra}; it has {:?}", extras.keys()))?;
                requirements_at(Some(list), place)?;
            }
        }
        let used = [used, &project.requires].concat();
        self.files.projects.push(project);

        let mut others = file.members(access);
        for (name, source) in by_name(file.get("tool.uv.sources")) {
            let is_known = others.iter().any(|other| other.name().as_ref() == Some(&name));
            match source.get("path").and_then(Value::as_str) {
                _ if is_known || !used.iter().any(|requirement| split_name(requirement).0 == name) => {}
                Some(path) => others.push(ProjectFile::read(&file.dir.join(path), access)?),
                None if source.get("workspace").is_none() => {
                    return Err(format!(
                        "{place}: a task cannot choose where packages come from; remove `tool.uv.sources.{name}`"
                    ));
                }
                None if self.files.projects.len() == 1 && file.name().as_ref() != Some(&name) => {
                    return Err(format!("{place}: {name} belongs to a workspace; start in the top directory of that"));
                }
                None => {}
            }
        }
        for other in others {
            if self.files.projects.iter().all(|known| Some(&known.name) != other.name().as_ref()) {
                let is_installed = other.get("tool.uv.package") != Some(&false.into());
                self.add_project(&other, other.project(access, is_installed)?, &[], access)?;
            }
        }
        Ok(())
    }

    /// Adds the project of a line such as `-e .[test]`.
    pub(super) fn add_editable(
        &mut self,
        dir: &Path,
        extras: &[String],
        access: &FileAccess<'_>,
    ) -> Result<(), String> {
        let file = ProjectFile::read(dir, access)?;
        self.entries.extend(metadata::python_entry(file.get("project.requires-python"), &file.place)?);
        self.files.projects.retain(|known| known.requested.is_some() || Some(&known.name) != file.name().as_ref());
        self.add_project(
            &file,
            LocalProject { requested: Some(names(extras)), ..file.project(access, true)? },
            &[],
            access,
        )
    }

    /// Adds the version in the `.python-version` of a directory.
    pub(super) fn add_python_version(&mut self, dir: &Path, access: &FileAccess<'_>) -> Result<(), String> {
        let path = dir.join(".python-version");
        let text = access.text(&path).unwrap_or_default();
        let Some(line) = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#')) else {
            return Ok(());
        };

        let version = line.trim_start_matches("cpython").trim_start_matches("python").trim_start_matches(['-', '@']);
        let version = version.split('-').next().unwrap_or_default();
        if !version.is_empty() && version.chars().all(|c| c.is_ascii_digit() || ".<>=~, ".contains(c)) {
            let operator = if version.starts_with(['<', '>', '=', '~']) { "" } else { "=" };
            self.entries.push(conda::normalised(&format!("python{operator}{version}"))?);
        } else {
            self.notices
                .push(format!("{}: {line:.40} is ignored, because it is no version of CPython", path.display()));
        }
        Ok(())
    }
}

/// Whether a directory describes a project, and not only the settings of tools.
pub(super) fn is_project(dir: &Path, access: &FileAccess<'_>) -> bool {
    let has_keys = |file: &ProjectFile| {
        ["project", "tool.uv.workspace", "dependency-groups"].iter().any(|key| file.get(key).is_some())
    };
    ProjectFile::read(dir, access)
        .map_or_else(|_| access.has(&dir.join("pyproject.toml")), |file| has_keys(&file) || file.is_dynamic(access))
}

/// The packages of the project in a directory.
pub(super) fn of_project(
    dir: &Path,
    choice: &ProjectChoice,
    access: &FileAccess<'_>,
) -> Result<ListedSoftware, String> {
    let file = ProjectFile::read(dir, access)?;
    if !is_project(dir, access) {
        return Err(format!("{} has no `dependencies` in [project]", file.place));
    }
    let mut listed = metadata::settings(&file.table, file.get("project.requires-python"), &file.place)?;
    listed.add_python_version(&file.dir, access)?;

    let groups = [if choice.is_whole { file.default_groups() } else { Vec::new() }, names(&choice.groups)].concat();
    let mut requirements = groups.iter().map(|name| file.group(name, 0)).collect::<Result<Vec<_>, _>>()?.concat();
    let mut project = file.project(access, choice.is_whole && file.is_package(access))?;
    if choice.is_whole || !project.files.is_empty() || file.get("tool.uv.sources").is_some() {
        project.requested = Some(names(&choice.extras));
        listed.add_project(&file, project, &requirements, access)?;
    } else {
        requirements = requirements_at(file.get("project.dependencies"), &file.place)?;
    }
    if file.get("project").is_none() {
        // A workspace without a project of its own stands for all members.
        listed.files.projects.iter_mut().for_each(|member| _ = member.requested.get_or_insert_default());
    }
    listed.entries.extend(requirements.iter().map(|requirement| [PIP, requirement].concat()));

    let found = |names: &[&str]| names.iter().map(|name| file.dir.join(name)).find(|path| access.has(path));
    if let Some(path) = found(&["uv.lock", "pylock.toml"]) {
        let text = access.text(&path)?;
        let extras = names(&choice.extras);
        listed.files.lock = Some(PipLockFile { text, is_request: false, extras, groups: Some(groups) });
    } else if let Some(path) = found(&["poetry.lock", "pdm.lock", "Pipfile.lock"]) {
        listed.notices.push(format!(
            "{} is ignored; for its versions, {}",
            path.display(),
            super::export_advice(&path)
        ));
    }
    if choice.is_whole && file.get("tool.poetry.group").or(file.get("tool.poetry.dev-dependencies")).is_some() {
        listed
            .notices
            .push("the groups of Poetry are left out; give `poetry export --all-groups` to --with @FILE".to_owned());
    }
    Ok(listed)
}

/// The packages of a `uv.lock` or a `pylock.toml`, without local projects.
pub(super) fn of_lock(path: &Path, access: &FileAccess<'_>) -> Result<ListedSoftware, String> {
    let dir = path.parent().unwrap_or(path);
    let text = access.text(path)?;
    let mut listed = ListedSoftware::default();
    let table = metadata::table(path, &text, 0)?;
    listed.entries.extend(metadata::python_entry(table.get("requires-python"), &path.display().to_string())?);
    listed.add_python_version(dir, access)?;

    let groups =
        ProjectFile::read(dir, access).ok().filter(|_| path.ends_with("uv.lock")).map(|file| file.default_groups());
    listed.files.lock = Some(PipLockFile { text, is_request: true, extras: Vec::new(), groups });
    Ok(listed)
}
