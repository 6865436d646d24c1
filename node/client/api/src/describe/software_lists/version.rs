//! Finds the dynamic version of a project where its build backend would, but runs no code. Asking the backend would put
//! source files into the request, and each edit would then need a new environment.

use super::FileAccess;
use super::metadata::{find, texts_at};
use rc_node_model::command::software_request::pip;
use std::path::Path;
use toml::Table;

/// Parts of the names of the build plugins that ask git.
const GIT_PLUGINS: [&str; 4] = ["scm", "vcs", "dynamic-versioning", "pbr"];

/// The probable version of the project in `dir`, whose `pyproject.toml` is `table`.
pub(super) fn probable(dir: &Path, table: &Table, access: &FileAccess<'_>) -> Option<String> {
    let setting = |key: &str| find(table, key)?.as_str();
    let text = |path: &str| access.text(&dir.join(path)).ok();

    let version = if let Some(path) = setting("tool.hatch.version.path").or(setting("tool.pdm.version.path")) {
        assigned(&text(path)?, &["__version__", "VERSION"])?
    } else if let Some(files) = find(table, "tool.setuptools.dynamic.version.file") {
        text(files.get(0).unwrap_or(files).as_str()?)?.trim().to_owned()
    } else if let Some(attribute) = setting("tool.setuptools.dynamic.version.attr") {
        let (module, variable) = attribute.rsplit_once('.')?;
        in_module(dir, access, module, variable)?
    } else if setting("build-system.build-backend") == Some("flit_core.buildapi") {
        in_module(dir, access, setting("tool.flit.module.name").or(setting("project.name"))?, "__version__")?
    } else if dir.as_os_str().is_empty() && asks_git(table) {
        let exact = (access.git_version)()?;
        // The part after `.dev` differs with each commit. It is replaced, so that a commit does not change the request.
        exact.split_once(".dev").map_or_else(|| exact.clone(), |(release, _)| format!("{release}.dev0"))
    } else {
        return None;
    };

    let is_single_version =
        !version.contains([',', '*', '=', ' ', '\n']) && pip::versions(&format!("=={version}")).is_ok();
    is_single_version.then_some(version)
}

/// The string that a variable has in a Python module of the project in `dir`.
fn in_module(dir: &Path, access: &FileAccess<'_>, module: &str, variable: &str) -> Option<String> {
    let path = module.replace('.', "/").replace('-', "_");
    let files = ["", "src/"].map(|top| [format!("{top}{path}/__init__.py"), format!("{top}{path}.py")]);
    let source = files.iter().flatten().find_map(|file| access.text(&dir.join(file)).ok())?;
    assigned(&source, &[variable])
}

fn asks_git(table: &Table) -> bool {
    let mut sources = texts_at(find(table, "build-system.requires"));
    sources.extend(find(table, "tool.pdm.version.source").and_then(toml::Value::as_str).map(str::to_owned));
    sources.iter().any(|source| GIT_PLUGINS.iter().any(|plugin| source.contains(plugin)))
}

/// The string in the only top-level assignment to one of these variables.
fn assigned(source: &str, variables: &[&str]) -> Option<String> {
    let is_wanted = |target: &str| target.split([':', ' ', '+']).next().is_some_and(|name| variables.contains(&name));
    let mut assignments =
        source.lines().filter_map(|line| line.split_once('=')).filter(|(target, _)| is_wanted(target));
    let (Some((_, value)), None) = (assignments.next(), assignments.next()) else { return None };
    Some(value.split('#').next()?.trim().strip_prefix(['"', '\''])?.strip_suffix(['"', '\''])?.to_owned())
}

/// The version of the checkout as setuptools-scm counts it, if the project may ask for one.
#[must_use]
pub fn version_by_git() -> Option<String> {
    let settings = String::from_iter(["pyproject.toml", "setup.py"].iter().flat_map(std::fs::read_to_string));
    if !GIT_PLUGINS.iter().any(|plugin| settings.contains(plugin)) {
        return None;
    }

    let output = std::process::Command::new("git")
        .args(["describe", "--tags", "--long", "--abbrev=9", "--match=*[0-9]*"])
        .output()
        .ok()?;
    let description = String::from_utf8(output.stdout).ok()?;
    // git prints `TAG-DISTANCE-gHASH`, where the distance is the number of commits since the tag.
    let [commit, distance, tag] = description.trim().rsplitn(3, '-').collect::<Vec<_>>()[..] else { return None };

    let tag = &tag[tag.find(|c: char| c.is_ascii_digit())?..];
    if distance == "0" {
        return Some(tag.to_owned());
    }
    // After the tag, the version is a preview of the next one: `1.2-5-gabc` becomes `1.3.dev5+gabc`.
    let tag = tag.split(".dev").next()?;
    let stem = tag.trim_end_matches(|c: char| c.is_ascii_digit());
    Some(format!("{stem}{}.dev{distance}+{commit}", tag[stem.len()..].parse::<u64>().ok()?.saturating_add(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_read_where_the_backend_finds_it() {
        let hatch = "tool.hatch.version.path = 'v'";
        let flit = "project.name = 'a-b'\nbuild-system.build-backend = 'flit_core.buildapi'";
        for (settings, file, text, expected) in [
            (hatch, "v", "__version__: str = \"1.2rc1\" # note", Some("1.2rc1")),
            (hatch, "v", "__version__ = '1'\n__version__ += '.2'", None),
            (hatch, "v", "__version__ = '1' + '.2'", None),
            (hatch, "v", "except KeyError:\n    __version__ = '0'", None),
            (flit, "a_b.py", "__version__='3'", Some("3")),
            ("tool.setuptools.dynamic.version.attr = 'a.b.V'", "src/a/b/__init__.py", "V = '4'", Some("4")),
            ("tool.setuptools.dynamic.version.file = ['v']", "v", "5\r\n", Some("5")),
            ("tool.setuptools.dynamic.version.file = 'v'", "v", "unknown", None),
            ("build-system.requires = ['hatch-vcs']", "", "", Some("6.1.dev0")),
            ("build-system.requires = ['maturin']", "", "", None),
        ] {
            let access = FileAccess {
                read: &|path| if path == Path::new(file) { Ok(text.into()) } else { Err(std::io::Error::other("")) },
                git_version: || Some("6.1.dev7+gabc".to_owned()),
                ..crate::describe::software_lists::LOCAL
            };
            let table = settings.parse().expect("TOML");
            assert_eq!(probable(Path::new(""), &table, &access).as_deref(), expected, "{settings} {text}");
        }
    }
}
