//! Generates small trees and commands for them.

use proptest::prelude::*;
use proptest::sample::select;
use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

/// Each follows `n0`, `n1` or `n2` in the name of a file.
const NAMES: [&[u8]; 7] = [b"", b" two  words", b"it's \"q\"", b"$(x);&", b"*[a]{b,c}", "ü名".as_bytes(), b"\xe9"];
const STEPS: [&str; 24] = [
    "wc -c < {} >> all.txt",
    "cat {} >> {.}.log",
    "echo more >> {}",
    "tr a-z A-Z < {} > out/{/}",
    "sort {} &> out/{/}",
    "cat {} >> all.txt && sort -o all.txt all.txt",
    "cp {} out/{/}",
    "cp -n {} out/{/}",
    "cp -n {} out",
    "cp -p {} {}.bak",
    "cat {} | tee -a out/{/} > /dev/null",
    "mv {} out/",
    "mv {} {}.bak",
    "rm -f {.}.log",
    "gzip -n {}",
    "gzip -nk {}",
    "sed -i s/^/x/ {}",
    "sed -i 1ix all.txt",
    "chmod 600 {}",
    "chmod +x {}",
    "touch -d 2009-05-06 {}",
    "mkdir -p {.}.d/empty",
    "mkdir -m 700 out/{/.}.d",
    "exit 3",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    Plain,
    Symbolic,
    Hard,
}

/// The properties of a file in the tree.
#[derive(Clone, Copy, Debug)]
struct PlantedFile {
    mode: u32,
    link: Link,
}

/// A file to work on, and those of its possible results that exist already.
#[derive(Clone, Debug)]
struct Input {
    name: &'static [u8],
    file: PlantedFile,
    /// `out/NAME`, and beside the file `STEM.log`, `NAME.bak` and `NAME.gz`.
    results: [Option<PlantedFile>; 4],
}

/// A tree and a command.
#[derive(Clone, Debug)]
pub struct Case {
    inputs: Vec<Input>,
    all: Option<PlantedFile>,
    steps: Vec<(&'static str, &'static str)>,
    /// With `--delete`.
    pub deletes: bool,
    /// An interruption is `kill -9` and not Ctrl-C.
    pub kills: bool,
}

fn planted() -> impl Strategy<Value = PlantedFile> {
    let link = prop_oneof![8 => Just(Link::Plain), 1 => Just(Link::Symbolic), 1 => Just(Link::Hard)];
    (select(&[0o644, 0o600, 0o640, 0o755][..]), link).prop_map(|(mode, link)| PlantedFile { mode, link })
}

/// Cases with at most so many files. With `beside`, results may exist beside them.
pub fn cases(files: usize, beside: bool) -> impl Strategy<Value = Case> {
    let results = proptest::array::uniform4(proptest::option::weighted(0.3, planted()));
    let input = (select(&NAMES[..]), planted(), results).prop_map(move |(name, file, results)| Input {
        name,
        file,
        results: if beside { results } else { [results[0], None, None, None] },
    });
    let steps = proptest::collection::vec((select(&["&&", ";"][..]), select(&STEPS[..])), 1..=3);
    let (inputs, deletes) = (proptest::collection::vec(input, 1..=files), proptest::bool::weighted(0.7));
    (inputs, proptest::option::of(planted()), steps, deletes, any::<bool>())
        .prop_map(|(inputs, all, steps, deletes, kills)| Case { inputs, all, steps, deletes, kills })
}

fn joined(parts: &[&[u8]]) -> PathBuf {
    OsString::from_vec(parts.concat()).into()
}

impl Case {
    fn stem(&self, at: usize) -> Vec<u8> {
        [format!("n{at}").as_bytes(), self.inputs[at].name].concat()
    }

    pub fn files(&self) -> Vec<PathBuf> {
        (0..self.inputs.len()).map(|at| joined(&[b"in/", &self.stem(at), b".txt"])).collect()
    }

    pub fn has_link(&self) -> bool {
        self.inputs.iter().any(|input| input.file.link != Link::Plain)
    }

    /// Creates the tree. Each file has a line and a date of its own.
    pub fn plant(&self, root: &Path) {
        let mut all = vec![(PathBuf::from("all.txt"), self.all)];
        for ((at, input), file) in self.inputs.iter().enumerate().zip(self.files()) {
            let stem = self.stem(at);
            let beside = [".log", ".txt.bak", ".txt.gz"].map(|end| joined(&[b"in/", &stem, end.as_bytes()]));
            all.push((file, Some(input.file)));
            all.extend([joined(&[b"out/", &stem, b".txt"])].into_iter().chain(beside).zip(input.results));
        }
        ["in", "out", "store"].iter().for_each(|dir| fs::create_dir(root.join(dir)).expect("room"));
        for (number, (path, planted)) in (0..).zip(all) {
            let Some(PlantedFile { mode, link }) = planted else { continue };
            // The other name of a link has the tag of the file, if that has one.
            let tag = path.file_name().expect("a name").to_string_lossy()[..2].to_owned();
            let (other, path) = (format!("store/{tag}-{number}"), root.join(path));
            let real = if link == Link::Plain { path.clone() } else { root.join(&other) };
            fs::write(&real, format!("old line {number}.\n")).expect("room");
            fs::set_permissions(&real, fs::Permissions::from_mode(mode)).expect("it is ours");
            let date = SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000 + number, 500);
            File::open(&real).and_then(|file| file.set_modified(date)).expect("it is ours");
            let up = if path.parent() == Some(root) { "" } else { "../" };
            match link {
                Link::Plain => {}
                Link::Symbolic => symlink(format!("{up}{other}"), path).expect("room"),
                Link::Hard => fs::hard_link(real, path).expect("room"),
            }
        }
    }

    /// The command, with replacement strings.
    pub fn line(&self) -> String {
        self.steps.iter().fold("echo {/}".to_owned(), |line, (joint, step)| format!("{line} {joint} {step}"))
    }

    /// The command with these words in place of `{}`, `{.}`, `{/}` and `{/.}`.
    fn filled(&self, words: [String; 4]) -> String {
        let parts = ["{}", "{.}", "{/}", "{/.}"].into_iter().zip(words);
        parts.fold(self.line(), |line, (string, word)| line.replace(string, &word))
    }

    /// The command as a user would type it for one file.
    pub fn line_for(&self, file: &str) -> String {
        let stem = file.trim_end_matches(".txt");
        let words = [file, stem, &file["in/".len()..], &stem["in/".len()..]];
        self.filled(words.map(|word| format!("'{}'", word.replace('\'', "'\\''"))))
    }

    /// The command as a script whose argument is the file.
    pub fn script(&self) -> String {
        self.filled(["$1", "${1%.*}", "${1#*/}", "$(basename \"$1\" .txt)"].map(|word| format!("\"{word}\"")))
    }

    /// Runs the command for one file after the other, in the shell that most users type it in.
    pub fn run_here(&self, root: &Path) {
        let script = self.script();
        for file in self.files() {
            let mut shell = Command::new("bash");
            shell.args(["-c", &script, "bash"]).arg(file);
            shell.current_dir(root).stdin(Stdio::null()).output().expect("bash is installed");
        }
    }
}
