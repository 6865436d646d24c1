//! Suggests the `--with` for a program or a Python module that a command did not find. Asks no source of packages.

use super::{SoftwareRequest, split_name};

/// Packages with the programs that are not called like them.
const PROGRAMS: [(&str, &[&str]); 13] = [
    ("ffmpeg", &["ffprobe"]),
    ("imagemagick", &["composite", "convert", "identify", "magick", "mogrify", "montage"]),
    ("nodejs", &["node", "npm", "npx"]),
    ("openjdk", &["jar", "java", "javac"]),
    ("poppler", &["pdfimages", "pdfinfo", "pdftoppm", "pdftotext", "pdfunite"]),
    ("python", &["python3"]),
    ("r-base", &["R", "Rscript"]),
    ("ghostscript", &["gs", "ps2pdf"]),
    ("graphviz", &["dot", "neato"]),
    ("ripgrep", &["rg"]),
    ("sqlite", &["sqlite3"]),
    ("pip:pytest", &["pytest"]),
    ("pip:yt-dlp", &["yt-dlp"]),
];

/// Modules with the packages that are not called like them.
const MODULES: [(&str, &str); 28] = [
    ("Bio", "pip:biopython"),
    ("Crypto", "pip:pycryptodome"),
    ("OpenSSL", "pip:pyopenssl"),
    ("PIL", "pip:pillow"),
    ("attr", "pip:attrs"),
    ("bs4", "pip:beautifulsoup4"),
    // A command has no display, and `opencv-python` needs the libraries of one.
    ("cv2", "pip:opencv-python-headless"),
    ("dateutil", "pip:python-dateutil"),
    ("distutils", "pip:setuptools"),
    ("dns", "pip:dnspython"),
    ("docx", "pip:python-docx"),
    ("dotenv", "pip:python-dotenv"),
    ("faiss", "pip:faiss-cpu"),
    ("fitz", "pip:pymupdf"),
    ("git", "pip:gitpython"),
    ("google", "pip:protobuf"),
    ("google.protobuf", "pip:protobuf"),
    ("grpc", "pip:grpcio"),
    ("jwt", "pip:pyjwt"),
    ("paho", "pip:paho-mqtt"),
    ("pptx", "pip:python-pptx"),
    ("psycopg2", "pip:psycopg2-binary"),
    ("serial", "pip:pyserial"),
    ("skimage", "pip:scikit-image"),
    ("sklearn", "pip:scikit-learn"),
    ("tkinter", "python"),
    ("yaml", "pip:pyyaml"),
    ("zmq", "pip:pyzmq"),
];

/// Longest name of a module or a program that gets advice, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The advice for a program of a virtual environment.
pub const VIRTUAL_ENVIRONMENT_ADVICE: &str = "a virtual environment works only where it was made; list its packages with \
    `pip freeze > requirements.txt`, add --with @requirements.txt, and call its programs by name";

impl SoftwareRequest {
    /// Whether an entry names the package of this one, in any version.
    fn names(&self, entry: &str) -> bool {
        let (list, entry) = entry.strip_prefix(super::PIP).map_or((&self.conda, entry), |name| (&self.pip, name));
        list.iter().any(|own| split_name(own).0 == split_name(entry).0)
    }

    /// The entry that would probably add a program, which is called by its name.
    pub fn entry_for_program(&self, program: &str) -> Option<String> {
        let known = PROGRAMS.iter().find(|(_, programs)| programs.contains(&program));
        let entry = match (known, program.strip_prefix("python3.")) {
            (Some((package, _)), _) => (*package).to_owned(),
            (None, Some(minor)) if minor.parse::<u8>().is_ok() => format!("python=3.{minor}"),
            // A name with an ending is that of the user's own script.
            _ if program.contains('.') || !split_name(program).1.is_empty() => return None,
            _ => super::conda::normalised(program).ok()?,
        };
        (program.len() <= NAME_BYTES_MAX && !self.names(&entry)).then_some(entry)
    }
}

/// A Python module that a command did not find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissingModule<'a>(&'a str);

impl<'a> MissingModule<'a> {
    /// The module that a line of Python's or pytest's output reports.
    pub fn reported(line: &'a str) -> Option<Self> {
        let (before, name) = line.trim_end().split_once(": No module named ")?;
        let reporter = before.rsplit([' ', '/', '(']).next()?;
        let name = name.trim_end_matches(')').trim_matches('\'');
        let is_python = ["ModuleNotFoundError", "ImportError"].contains(&reporter) || reporter.starts_with("python");
        let is_name = (1..=NAME_BYTES_MAX).contains(&name.len()) && split_name(name).1.is_empty();
        (is_python && is_name).then_some(Self(name))
    }

    /// The module with this name.
    pub const fn new(name: &'a str) -> Self {
        Self(name)
    }

    /// Its name, with those of the packages above it.
    pub const fn name(self) -> &'a str {
        self.0
    }

    /// The entry that would probably add it.
    pub fn entry(self) -> Option<String> {
        match MODULES.iter().find(|(module, _)| *module == self.0) {
            Some((_, entry)) => Some((*entry).to_owned()),
            // Python has found the package above it, so that is installed.
            None if self.0.contains('.') => None,
            None => Some([super::PIP, &super::pip::normalised(self.0).ok()?].concat()),
        }
    }

    /// Says that it is missing, with this advice.
    pub fn message_with(self, advice: &str) -> String {
        format!("Python cannot find the module `{}` ({advice})", self.0)
    }

    /// The error of a command with this software. A device cannot know whether the module is the user's own.
    pub fn message(self, software: &SoftwareRequest) -> String {
        self.message_with(&match self.entry().filter(|entry| !software.names(entry)) {
            Some(entry) => format!("if it is your own, send it with --in; if not, try --with {entry}"),
            None => "if it is your own, send it with --in; if not, name its package with --with pip:NAME".to_owned(),
        })
    }
}
