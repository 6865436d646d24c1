//! Recognises how a command uses a path. A line that creates or removes it was written for a sandbox in which nothing is
//! there, as up to 0.5.0. With a mount it would fail, or delete the user's files.

use std::path::Path;

/// Other spellings of the two directories.
const SPELLINGS: [(&str, &str); 6] = [
    ("${HOME}", "~"),
    ("$(HOME)", "~"),
    ("$HOME", "~"),
    ("${TMPDIR}", "/tmp"),
    ("$TMPDIR", "/tmp"),
    ("/var/tmp", "/tmp"),
];
const KEYWORDS: [&str; 4] = ["then", "else", "do", "{"];

/// The use of a path in a command's text. A later one outweighs an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PathUse {
    /// The text names at most paths below it. A program may still do anything with it.
    Unknown,
    /// A program gets the path itself, and may not follow a link there.
    Whole,
    /// The command creates or removes it.
    Claimed,
}

/// How a command with this text uses a path below `~` or `/tmp`.
pub(super) fn use_of(path: &Path, text: &str) -> PathUse {
    let text = plainly_spelled(path, text);
    let uses = text.split([';', '&', '|', '(', ')', '\n']).filter_map(|command| {
        let words = Vec::from_iter(command.split_whitespace().filter(|word| !KEYWORDS.contains(word)));
        let simple = match &words[..] {
            [shell, option, rest @ ..] if shell.ends_with("sh") && option.starts_with('-') => rest,
            all => all,
        };
        let (program, arguments) = simple.split_first()?;
        Some(use_by(path, program.trim_start_matches(['@', '-']), arguments))
    });
    uses.max().unwrap_or(PathUse::Unknown)
}

/// The text without quotes, and with the path in place of the variables that stand for it.
fn plainly_spelled(path: &Path, text: &str) -> String {
    let mut text = text.replace(['"', '\''], "");
    for (other, usual) in SPELLINGS {
        text = text.replace(other, usual);
    }

    let assignments = text.split([' ', '\t', '\n', ';']).filter_map(|word| word.split_once('='));
    let naming = assignments.filter(|(name, value)| !name.is_empty() && Path::new(value) == path);
    let names = Vec::from_iter(naming.map(|(name, _)| name.to_owned()));
    for name in names {
        for spelling in [format!("${{{name}}}"), format!("$({name})"), format!("${name}")] {
            text = text.replace(&spelling, &path.to_string_lossy());
        }
    }
    text
}

fn use_by(path: &Path, program: &str, arguments: &[&str]) -> PathUse {
    let operands = Vec::from_iter(arguments.iter().copied().filter(|word| !word.starts_with('-')));
    let is_path = |word: &str| Path::new(word) == path;
    let is_named = operands.iter().copied().any(is_path);

    let is_claimed = match (program, &operands[..]) {
        ("mkdir", _) => is_named,
        ("rm" | "rmdir", _) => operands.iter().any(|word| path.starts_with(word.trim_end_matches("/*"))),
        ("git", ["clone", .., target]) => is_path(target),
        ("cp" | "mv" | "ln" | "rsync", [source, target]) => is_path(target) && is_whole_folder(source, path),
        _ => false,
    };
    if is_claimed {
        PathUse::Claimed
    } else if is_named && program != "cd" {
        PathUse::Whole
    } else {
        PathUse::Unknown
    }
}

fn is_whole_folder(word: &str, path: &Path) -> bool {
    [".", "./", "$PWD"].contains(&word) || Path::new(word).file_name() == path.file_name()
}

#[test]
fn only_a_line_that_makes_or_removes_the_path_claims_it() {
    let claims = [
        "sh -c mkdir ~/src/app && cd ~/src/app",
        "bash -lc rm -rf ~/src/app",
        "mkdir -p ~/src/app && cp a ~/src/app/",
        "mkdir -p ~/src; ln -s \"$PWD\" \"$HOME/src/app\"",
        "if true; then cp -r . ${HOME}/src/app/; fi",
        "git clone --depth=1 a.bundle ~/src/app",
        "make\nclean:\n\t-rm -rf $(HOME)/*",
        "D=~/src/app; rm -rf $D",
        "rm -r ~/src",
        "rm -f ~/src/app/*",
    ];
    let wholes = ["cp a.txt ~/src/app", "echo $(find ~/src/app)", "D=$HOME/src/app\ndu \"${D}\""];
    let others = ["mkdir ~/src/app/out", "rm ~/src/app/*.o", "rm *", "echo rm ~", "cd ~/src/app", "cd && rm -r src"];

    for (texts, expected) in [(&claims[..], PathUse::Claimed), (&wholes, PathUse::Whole), (&others, PathUse::Unknown)] {
        for text in texts {
            assert_eq!(use_of("~/src/app".as_ref(), text), expected, "{text}");
        }
    }
    assert_eq!(use_of(&Path::new("/tmp").join("model"), "cp -r model /var/tmp/model"), PathUse::Claimed);
}
