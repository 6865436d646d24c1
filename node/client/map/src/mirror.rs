//! `--to`: maps the path of a result from the tree of the input files into another tree.

use crate::layout::real;
use std::io;
use std::path::{Path, PathBuf};

/// The directories whose results go elsewhere.
#[derive(Clone, Debug)]
pub struct ResultMirror {
    /// The directory for the results.
    pub to: PathBuf,
    /// Each source directory, and the directory to which its results go.
    pub pairs: Vec<(PathBuf, PathBuf)>,
}

impl ResultMirror {
    /// If one directory was `walked`, its results go directly into `to`. Several directories appear in `to` under their
    /// names, as after `cp -r`. All other results keep their path from `here`.
    pub fn new(here: &Path, to: &Path, walked: &[PathBuf]) -> io::Result<Self> {
        let to = real(here, to)?;
        // `to` maps to itself, so a result that is in `to` already stays where it is.
        let mut pairs = vec![(here.to_owned(), to.clone()), (to.clone(), to.clone())];
        for dir in walked {
            let dir = real(here, dir)?;
            let image = match dir.file_name() {
                Some(name) if walked.len() > 1 => to.join(name),
                _ => to.clone(),
            };
            pairs.push((dir, image));
        }
        Ok(Self { to, pairs })
    }

    /// The path for a result that a command for `file` has written to `path`.
    pub fn target(&self, path: &Path, file: Option<&Path>) -> PathBuf {
        // If no pair contains the path, the directory of `file` is mapped to `to`.
        let fallback = file.and_then(Path::parent).map(|dir| (dir, self.to.as_path()));
        let pairs = self.pairs.iter().map(|(dir, image)| (dir.as_path(), image.as_path()));
        let deepest = pairs.filter(|(dir, _)| path.starts_with(dir)).max_by_key(|(dir, _)| dir.as_os_str().len());

        if let Some((dir, image)) = deepest.or(fallback)
            && let Ok(rest) = path.strip_prefix(dir)
        {
            return image.iter().chain(rest).collect();
        }
        path.to_owned()
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn a_result_keeps_its_path_from_the_walked_directory_or_else_from_here() {
        for (to, walked, path, expected) in [
            ("/o", &["m"][..], "/h/m/a/x", "/o/a/x"),
            ("/o", &["m"], "/h/log", "/o/log"),
            ("/o", &["m", "n/p"], "/h/n/p/x", "/o/p/x"),
            ("/o", &[], "/h/m/x", "/o/m/x"),
            ("/o", &[], "/far/x", "/o/x"),
            ("/o", &[], "/above", "/above"),
            ("o", &["."], "/h/o/x", "/h/o/x"),
            ("o", &["."], "/h/a/x", "/h/o/a/x"),
            (".", &["m"], "/h/m/a/x", "/h/a/x"),
        ] {
            let walked = Vec::from_iter(walked.iter().map(PathBuf::from));
            let mirror = ResultMirror::new("/h".as_ref(), to.as_ref(), &walked).unwrap();
            assert_eq!(mirror.target(path.as_ref(), Some("/far/file".as_ref())), Path::new(expected), "{to} {path}");
        }
    }
}
