//! Reads the values of `--in` and `--data`: a local path, and perhaps a name for the command.

use super::input::is_below;
use crate::error::FilesError;
use crate::system::{self, path_bytes};
use rc_node_base::file_details::BytePath;
use rc_node_model::command::data_entry::DataEntry;
use rc_node_model::task_types::places::absolute_path;
use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

/// Splits the value `PATH` or `PATH:NAME` of a flag into the local path and the name on the device. The current directory
/// has the name `.` on the device, too.
pub fn input_name(text: &OsStr, flag: &str) -> Result<(PathBuf, String), FilesError> {
    let whole = Path::new(text);
    if let Some(url) = text.to_str().filter(|word| DataEntry::is_url(word)) {
        return Err(FilesError::usage(format!("{flag} {url}: this is a URL"), "only --data downloads: --data URL"));
    }
    if super::DevicePath::parse(text).is_some() {
        let hint =
            "only `exec`, and a `map` of that device's files, take DEVICE:/path; for a file here, write ./FILE:/path";
        return Err(FilesError::usage(format!("{flag} {}: this is a file of another device", text.display()), hint));
    }

    let (path, name) = match system::split_name(text) {
        // If a file with the whole text as its path exists, the colon is a part of that path.
        Some((path, name)) if !whole.exists() => (Path::new(path), name.to_owned()),
        _ if whole.components().eq([Component::CurDir]) => (whole, ".".into()),
        _ => {
            // `..` has the name of the directory that it stands for.
            let resolved = || Some(whole.canonicalize().ok()?.file_name().unwrap_or(".".as_ref()).to_owned());
            (whole, whole.file_name().map(OsStr::to_owned).or_else(resolved).unwrap_or_default())
        }
    };

    let Some(name) = name.to_str() else {
        return Err(FilesError::usage(
            format!("{flag} {text:?}: the name {name:?} is not UTF-8 text"),
            format!("give it another name for the command: {flag} FILE:NAME"),
        ));
    };

    let name = if path.is_dir() { name.trim_end_matches('/') } else { name };
    if flag == "--data" && absolute_path(name).is_some() {
        let dir = name.trim_end_matches('/');
        // As for `cp`, a file goes into a directory whose name ends with a slash.
        let name = match path.file_name() {
            Some(file) if dir != name && path.is_file() => format!("{dir}/{}", file.display()),
            _ => dir.to_owned(),
        };
        return Ok((path.to_owned(), name));
    }

    if !(is_below(Path::new(name)) || (name == "." && path.is_dir())) {
        return Err(FilesError::usage(
            format!("{flag} {text:?}: {name:?} is not a path inside the command's directory"),
            format!("write {flag} FILE or {flag} FILE:NAME; only --data takes FILE:/path"),
        ));
    }

    Ok((path.to_owned(), if cfg!(windows) { name.replace('\\', "/") } else { name.to_owned() }))
}

/// The file or directory that `PATH` or `PATH:NAME` means in `base`, and its name for the command. A path that stays
/// below `base` is its own name, so that the command can use the same path.
pub fn path_and_name(base: &Path, text: &str, flag: &str) -> Result<(PathBuf, String), FilesError> {
    let whole = base.join(text);
    // Only the path of a directory loses its `./` and its final slash. `.` and `./` name `base` itself.
    let name = match text.trim_start_matches("./").trim_end_matches('/') {
        _ if !whole.is_dir() => text,
        "" | "." if text.starts_with('.') => return Ok((whole, ".".to_owned())),
        plain => plain,
    };
    if whole.exists() && is_below(Path::new(name)) {
        return Ok((whole, BytePath(path_bytes(Path::new(name))).to_string()));
    }
    input_name(whole.as_os_str(), flag)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::describe::guess::InputNaming;
    use crate::describe::input::NamedInput;

    #[derive(Debug, Default, serde::Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct NamingCase {
        inputs: Vec<String>,
        command: String,
        outs: Vec<String>,
        names: Vec<String>,
    }

    #[test]
    fn only_data_goes_to_an_absolute_path() {
        let name = |text: &str, flag| input_name(text.as_ref(), flag).ok().map(|(_, name)| name);
        assert_eq!(name("./app.conf:/etc/app.conf", "--data").unwrap(), "/etc/app.conf");
        assert_eq!(name("./site:/srv/www/", "--data").unwrap(), "/srv/www");
        for (text, flag) in [("./app.conf:/etc/app.conf", "--in"), ("./a:/etc/../b", "--data"), ("./a:/", "--data")] {
            assert_eq!(name(text, flag), None, "{text}");
        }
    }

    #[test]
    fn inputs_get_the_names_of_the_shared_table() {
        let cases: Vec<NamingCase> =
            serde_json::from_str(include_str!("../../../../../tests/cases/names.json")).unwrap();
        for NamingCase { inputs, command, outs, names } in cases {
            let naming = InputNaming { command, outs, ..InputNaming::default() };
            let inputs =
                inputs.iter().map(|text| NamedInput::new(text.as_ref(), input_name(text.as_ref(), "").unwrap()));
            let inputs: Vec<_> = inputs.collect();
            let placed: Vec<_> = naming.place(&inputs, &inputs).into_iter().map(|input| input.name).collect();
            assert_eq!(placed, names, "{naming:?}");
        }
    }
}
