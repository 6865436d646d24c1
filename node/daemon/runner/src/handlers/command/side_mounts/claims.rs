//! Recognises a command that creates or removes a path by itself. Such a line was written for a sandbox in which nothing
//! is there, as up to 0.5.0. With a mount it would fail, or delete the user's files.

use std::path::Path;

/// Other spellings of the two directories.
const SPELLINGS: [(&str, &str); 5] =
    [("${HOME}", "~"), ("$HOME", "~"), ("${TMPDIR}", "/tmp"), ("$TMPDIR", "/tmp"), ("/var/tmp", "/tmp")];
const KEYWORDS: [&str; 4] = ["then", "else", "do", "{"];

/// Whether a command with this text claims a path below `~` or `/tmp`.
pub(super) fn is_claimed(path: &Path, text: &str) -> bool {
    let text = SPELLINGS.iter().fold(text.replace(['"', '\''], ""), |text, (other, usual)| text.replace(other, usual));
    text.split([';', '&', '|', '(', ')', '\n']).any(|command| {
        let words = Vec::from_iter(command.split_whitespace().filter(|word| !KEYWORDS.contains(word)));
        // The program may follow `sh -c`.
        let start = if words.get(1) == Some(&"-c") { 2 } else { 0 };
        words[start..].split_first().is_some_and(|(program, arguments)| claims(path, program, arguments))
    })
}

fn claims(path: &Path, program: &str, arguments: &[&str]) -> bool {
    let (options, operands): (Vec<&str>, Vec<&str>) = arguments.iter().partition(|word| word.starts_with('-'));
    let is_path = |word: &str| Path::new(word) == path;
    let is_whole = |word: &str| [".", "./", "$PWD"].contains(&word) || Path::new(word).file_name() == path.file_name();

    match (program, &operands[..]) {
        ("mkdir", _) => operands.iter().copied().any(is_path) && !options.iter().any(|option| option.contains('p')),
        ("rm" | "rmdir", _) => operands.iter().any(|word| path.starts_with(word.trim_end_matches("/*"))),
        ("git", ["clone", .., target]) => is_path(target),
        ("cp" | "mv" | "ln" | "rsync", [source, target]) => is_whole(source) && is_path(target),
        _ => false,
    }
}

#[test]
fn only_a_line_that_makes_or_removes_the_path_claims_it() {
    let is_claim = |text| is_claimed("~/src/app".as_ref(), text);
    for text in [
        "sh -c mkdir ~/src/app && cd ~/src/app",
        "mkdir -p ~/src; ln -s \"$PWD\" \"$HOME/src/app\"",
        "if true; then cp -r . ${HOME}/src/app/; fi",
        "git clone --depth=1 a.bundle ~/src/app",
        "make\nrm -rf ~/*",
        "rm -r ~/src",
        "rm -f ~/src/app/*",
    ] {
        assert!(is_claim(text), "{text}");
    }
    for text in
        ["mkdir -p ~/src/app", "mkdir ~/src/app/out", "cp a.txt ~/src/app", "rm ~/src/app/*.o", "rm *", "echo rm ~"]
    {
        assert!(!is_claim(text), "{text}");
    }
    assert!(is_claimed(&Path::new("/tmp").join("model"), "cp -r model /var/tmp/model"));
}
