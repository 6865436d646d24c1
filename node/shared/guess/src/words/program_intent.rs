//! Says which paths a program is about to create or remove, from the arguments with which it really starts. These programs
//! look at a path first, so their system calls do not show what they wanted. Knows nothing of files.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The programs whose arguments are read.
pub const PROGRAMS: [&str; 8] = ["cp", "git", "install", "ln", "mkdir", "mv", "rm", "rsync"];

/// The paths are as the program has got them.
#[derive(Debug, PartialEq, Eq)]
pub enum ProgramIntent {
    /// It fails, or deletes files, if one of these exists.
    Create(Vec<PathBuf>),
    /// It makes the directories that are missing.
    Provide(Vec<PathBuf>),
    /// It removes the paths that exist, and does not mind the others.
    Remove(Vec<PathBuf>),
    /// It creates the target, or puts the sources into it if that is a directory.
    #[expect(missing_docs, reason = "the names explain themselves")]
    Copy { sources: Vec<PathBuf>, target: PathBuf },
}

impl ProgramIntent {
    /// `argv` begins with the program's file name.
    pub fn of(argv: &[OsString]) -> Option<Self> {
        let (program, arguments) = argv.split_first()?;
        let (options, operands): (Vec<_>, Vec<_>) =
            arguments.iter().partition(|word| word.as_bytes().starts_with(b"-"));
        let mut paths = Vec::from_iter(operands.into_iter().map(PathBuf::from));
        let has_option = |short: u8, long: &str| {
            options
                .iter()
                .any(|word| *word == long || !word.as_bytes().starts_with(b"--") && word.as_bytes().contains(&short))
        };

        Some(match program.to_str()? {
            "mkdir" if has_option(b'p', "--parents") => Self::Provide(paths),
            "install" if has_option(b'd', "--directory") => Self::Provide(paths),
            "mkdir" => Self::Create(paths),
            "rm" if has_option(b'f', "--force") => Self::Remove(paths),
            "git" if paths.first()? == Path::new("clone") => {
                // The last operand is the new directory, or the repository that gives it its name.
                let last = paths.pop()?;
                let named = last.file_stem().map(PathBuf::from).filter(|_| paths.len() == 1 || is_address(&last));
                Self::Create(vec![named.unwrap_or(last)])
            }
            "rsync"
                if options.iter().any(|word| word.as_bytes().starts_with(b"--del"))
                    && paths.last()? != Path::new(".") =>
            {
                Self::Create(vec![paths.pop()?])
            }
            "rsync" => {
                let target = paths.pop()?;
                // `DIR/` means the content of the directory.
                let content = |path: PathBuf| if last_name(&path).is_empty() { path.join(".") } else { path };
                Self::Copy { sources: paths.into_iter().map(content).collect(), target }
            }
            "cp" | "install" | "ln" | "mv" => {
                let named = arguments.windows(2).find(|pair| pair[0] == "-t").map(|pair| PathBuf::from(&pair[1]));
                let target = named.or_else(|| paths.pop())?;
                paths.retain(|path| *path != target);
                Self::Copy { sources: paths, target }
            }
            _ => return None,
        })
    }
}

fn is_address(path: &Path) -> bool {
    path.as_os_str().as_bytes().contains(&b':')
}

fn last_name(path: &Path) -> &[u8] {
    path.as_os_str().as_bytes().rsplit(|byte| *byte == b'/').next().unwrap_or_default()
}

/// The name that a source gets in a target directory. The content of `DIR/.` goes into the target itself.
pub fn name_of_copy(source: &Path) -> Option<&OsStr> {
    source.file_name().filter(|_| last_name(source) != b".")
}

#[test]
fn arguments_tell_what_a_program_creates_or_removes() {
    use ProgramIntent::{Copy, Create, Provide, Remove};
    let paths = |text: &str| Vec::from_iter(text.split(' ').map(PathBuf::from));

    for (line, expected) in [
        ("mkdir a b", Some(Create(paths("a b")))),
        ("mkdir -vp a", Some(Provide(paths("a")))),
        ("mkdir --verbose a", Some(Create(paths("a")))),
        ("rm -rf a", Some(Remove(paths("a")))),
        ("rm -r a", None),
        ("git clone --depth 1 a.bundle app", Some(Create(paths("app")))),
        ("git clone ../app.git", Some(Create(paths("app")))),
        ("git clone -b main https://example.org/app.git", Some(Create(paths("app")))),
        ("git status", None),
        ("rsync -a --delete dist/ app", Some(Create(paths("app")))),
        ("rsync --delete a ./", Some(Copy { sources: paths("a"), target: ".".into() })),
        ("cp -r a b c", Some(Copy { sources: paths("a b"), target: "c".into() })),
        ("mv -t c a b", Some(Copy { sources: paths("a b"), target: "c".into() })),
    ] {
        assert_eq!(ProgramIntent::of(&Vec::from_iter(line.split(' ').map(OsString::from))), expected, "{line}");
    }

    let names = ["d/a", "d/a/", "d/a/.", "."].map(|source| name_of_copy(source.as_ref()).and_then(OsStr::to_str));
    assert_eq!(names, [Some("a"), Some("a"), None, None]);
}
