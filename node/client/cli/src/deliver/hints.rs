//! Hints for a command that failed because it does not run where it was typed: no shell, and none of the user's files.

use crate::args::ExecArgs;
use rc_node_guess::words::typed::{is_users_path, is_whole_line, runs_git};
use rc_scheduler::shell_word;
use std::path::{Component, Path};

/// As in a shell: the program was not found.
pub(crate) const NOT_FOUND: u8 = 127;

/// Suggests a shell for a command that was typed as one word, which no program is called.
pub(crate) fn shell(argv: &[String], code: Option<u8>) -> Option<String> {
    let [whole] = argv else { return None };
    let is_line = is_whole_line(whole) && code.is_none_or(|code| code == NOT_FOUND);
    let line = shell_word(whole);
    is_line.then(|| format!("rc-node: no program has this name; for a shell command: -- sh -c {line}"))
}

/// Suggests sending the repository with a checkout, for a command that runs git.
pub(crate) fn repository(args: &ExecArgs) -> Option<String> {
    let sent = || args.files.ins.iter().map(|given| plain(Path::new(given)));
    let repository = sent().map(|dir| dir.join(".git")).find(|git| git.is_dir() && sent().all(|path| path != git))?;
    (runs_git(&args.argv) && !args.files.here)
        .then(|| format!("rc-node: if git misses its repository, add --here or --in {}", repository.display()))
}

fn plain(path: &Path) -> &Path {
    path.strip_prefix(".").unwrap_or(path)
}

/// Suggests `--in` for a file that the command names and that only this device has.
pub(crate) fn missing_file(args: &ExecArgs, code: Option<u8>, is_known: impl Fn(&Path) -> bool) -> Option<String> {
    if args.files.cwd.is_some() {
        return None;
    }

    let is_in_environment = |word: &String| {
        let top = Path::new(word).parent().filter(|dir| dir.ends_with("bin")).and_then(Path::parent);
        top.is_some_and(|top| ["pyvenv.cfg", "conda-meta"].iter().any(|mark| top.join(mark).exists()))
    };
    if args.argv.first().is_some_and(is_in_environment) {
        return Some(format!("rc-node: {}", args.files.given().environment_advice()));
    }

    let name = |text: &str| text.rsplit(['/', ':']).next().unwrap_or_default().to_owned();
    let is_missing = |(place, word): &(usize, &String)| {
        // Every device has its own /bin and /etc, so only paths of users say much, unless nothing was found there.
        let is_argument = *place > 0 && is_users_path(word) && code != Some(0);
        let elsewhere = Path::new(word).is_relative() || is_argument || (*place == 0 && code == Some(NOT_FOUND));
        elsewhere && word.contains(['.', '/']) && Path::new(word).is_file() && !is_known(word.as_ref())
    };

    let (_, word) = args.argv.iter().enumerate().find(is_missing)?;
    let path = word.strip_prefix("./").unwrap_or(word);
    let is_below = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    let flag = match is_below || path.starts_with("../") {
        true => format!("add --in {}", shell_word(path)),
        false => format!("add --in {} and write {}", shell_word(path), shell_word(&format!("./{}", name(path)))),
    };
    let offer = if is_below && !args.files.here { ", which --here fills with this directory" } else { "" };
    Some(format!("rc-node: the command runs in a directory of its own{offer}; to copy {word} into it, {flag}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::CommandFlags;

    #[test]
    fn a_file_of_this_device_is_named_with_the_flag_that_copies_it() {
        let dir = tempfile::tempdir().unwrap();
        let script = dir.path().join("s.sh");
        std::fs::write(&script, "").unwrap();
        let script = script.to_str().unwrap();
        let hint = |argv: &[&str], ins: &[&str], code| {
            let files =
                CommandFlags { ins: ins.iter().map(|file| (*file).into()).collect(), ..CommandFlags::default() };
            let argv = argv.iter().map(|word| (*word).to_owned()).collect();
            let args = ExecArgs { files, argv, ..ExecArgs::default() };
            missing_file(&args, code, |path| ins.iter().any(|file| plain(path) == Path::new(file)))
        };
        let said = hint(&[script], &[], Some(NOT_FOUND)).unwrap();
        assert!(said.ends_with(&format!("add --in {script} and write ./s.sh")), "{said}");
        assert_eq!(hint(&[script], &[], Some(1)), None, "the device has such a program");
        assert_eq!(hint(&[script], &[script], Some(NOT_FOUND)), None);
        // Tests run in the package's directory.
        let said = hint(&["sh", "./Cargo.toml"], &[], Some(2)).unwrap();
        assert!(said.ends_with("to copy ./Cargo.toml into it, add --in Cargo.toml"), "{said}");
        let said = hint(&["src/lib.rs"], &[], Some(NOT_FOUND)).unwrap();
        assert!(said.ends_with("add --in src/lib.rs"), "{said}");
        assert_eq!(hint(&["sh", "./Cargo.toml"], &["Cargo.toml"], Some(2)), None);
        assert_eq!(hint(&["make", "test"], &[], Some(2)), None);
    }

    #[test]
    fn a_line_for_a_shell_is_recognised() {
        let argv = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        assert!(shell(&argv(&["echo 'a' | wc"]), Some(NOT_FOUND)).unwrap().ends_with(r"sh -c 'echo '\''a'\'' | wc'"));
        assert_eq!(shell(&argv(&["echo", "a b"]), Some(NOT_FOUND)), None);
        assert_eq!(shell(&argv(&["my program"]), Some(1)), None);
    }
}
