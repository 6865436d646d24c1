use super::*;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

/// Names that mean something to a shell, to `printf`, or to programs.
const NAMES: [&[u8]; 9] = [
    b"plain.txt",
    b"with  two spaces.txt",
    b"it's \"quoted\".txt",
    b"$(touch harm) `touch harm` $HOME ; touch harm.txt",
    b"two\nlines.txt\n",
    b"-rf.txt",
    b"* ? [a] {b} ~ # % \\n.txt",
    b"caf\xe9 % \\101 'x'.txt",
    b"\xff\n",
];

/// The output of a real shell for a command and a file's name.
fn printed(command: &str, name: &[u8]) -> Vec<u8> {
    let template = CommandTemplate::read(command, 1).unwrap_or_else(|error| panic!("{command}: {error:?}"));
    let dir = tempfile::tempdir().unwrap();
    let said = Command::new("sh")
        .args(["-c", &template.script(&[name.to_vec()], 7)])
        .current_dir(dir.path())
        .output()
        .unwrap();
    assert!(said.status.success() && said.stderr.is_empty(), "{command} {name:?}: {said:?}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "{command} ran a part of {name:?}");
    said.stdout
}

#[test]
fn names_reach_the_command_as_they_are_whatever_the_quotes() {
    for name in NAMES {
        let first = if name.starts_with(b"-") { [b"./", name].concat() } else { name.to_vec() };
        for command in
            ["printf '%s|' {}", "printf '%s|' \"{}\"", "printf '%s|' '{}'", "printf '%s|'", "printf %s\\| {} # {}"]
        {
            assert_eq!(printed(command, name), [&first[..], b"|"].concat(), "{command}");
        }
        for command in
            ["printf '%s|' a-{}", "printf '%s|' 'a-{}'", "printf '%s|' \"a-{}\"", "x=\"a-{}\"; printf '%s|' \"$x\""]
        {
            assert_eq!(printed(command, name), [b"a-", name, b"|"].concat(), "{command}");
        }
        // The shell removes newlines at the end of what a program prints.
        let end = name.iter().rposition(|byte| *byte != b'\n').map_or(0, |last| last + 1);
        for command in [
            "printf '%s|' \"$(printf %s a-{})\"",
            "printf '%s|' \"`printf %s a-{}`\"",
            "(printf '%s|' \"$(printf %s 'a-{}')\")",
        ] {
            assert_eq!(printed(command, name), [b"a-", &name[..end], b"|"].concat(), "{command}");
        }
        assert_eq!(printed("printf '%s|' {#} \"$(({#} + 1))\"", name), b"7|8|");
    }
    let dir = OsStr::from_bytes(b"-d/a.b");
    assert_eq!(printed("printf '%s|' {//} {/.} x{//}", dir.as_bytes()), b"./-d|a|x-d|");
}

#[test]
fn a_command_without_a_shell_gets_the_words_that_the_shell_would_pass() {
    let pieces = ["{}", "a", " ", "'", "\"", "'$a (b)\\'", "\"~ #*;'\n\"", "\"$a\"", "\"-{/}\""];
    let mut compared = 0;
    for number in 0..pieces.len().pow(3) {
        let words = [1, pieces.len(), pieces.len().pow(2)].map(|step| pieces[number / step % pieces.len()]).concat();
        let (command, name) = (format!("env printf '%s|' {words} {{}}"), NAMES[number % 7]);
        let argv = CommandTemplate::read(&command, 1).ok().and_then(|template| template.argv(&[name.to_vec()], 7));
        if let Some(argv) = argv {
            let direct: String = argv[3..].iter().flat_map(|word| [word, "|"]).collect();
            assert_eq!(direct.as_bytes(), printed(&command, name), "{command}");
            compared += 1;
        }
    }
    assert!(compared > 100, "{compared}");
}

#[test]
fn a_command_that_would_run_a_name_is_refused() {
    for command in ["sh -c 'wc -l {}'", "ls; /bin/bash -ec \"wc {/}\"", "cat <<END\n{}\nEND", "", "  "] {
        assert!(CommandTemplate::read(command, 1).is_err(), "{command}");
    }
    for command in ["sh -c 'wc -l \"$1\"' sh {}", "cat <<< {}", "sh -c 'exit {#}'", "cat <<END >{/}\nx\nEND"] {
        assert!(CommandTemplate::read(command, 1).is_ok(), "{command}");
    }
}

#[test]
fn a_string_of_gnu_parallel_is_filled_in_refused_or_named() {
    assert_eq!(printed("printf '%s|' {1} \"{1}\" {1.} '{1/}' {-1/.}", b"d/a.b"), b"d/a.b|d/a.b|d/a|a.b|a|");
    for command in ["echo {%}", "echo '{%}'", "cp {} {2}", "echo {= s/a/b/ =}", "echo {..}", "echo {%.gz}"] {
        assert!(CommandTemplate::read(command, 1).unwrap_err().to_string().contains("GNU parallel"), "{command}");
    }
    let differences = |command: &str| {
        let template = CommandTemplate::read(command, 1).unwrap();
        [template.differences(&["CARGO"]), template.doubts()].concat().join("\n")
    };
    for (command, told) in [
        ("grep -E 'a{2}' {}", "{2} stays as it is"),
        ("cp {} ~/", "do not come back"),
        ("echo $CARGO_MANIFEST_DIR {}", "--env CARGO_MANIFEST_DIR"),
        ("echo $PARALLEL_SEQ {}", "only by GNU parallel"),
        ("cat {} *.h", "patterns"),
        ("echo 'a\\tb' {}", "printf"),
        ("f={}; [ -e \"${f%.*}.jpg\" ] || rm $f", "whose name it computes"),
        ("a {} & b", "add `wait`"),
    ] {
        assert!(differences(command).contains(told), "{command}: {}", differences(command));
    }
    for command in ["grep -E '[0-9]{4}' {} &", "f={}; echo ${f##*/} $CARGO '*' $PWD", "a {} & b & wait"] {
        assert_eq!(differences(command), "", "{command}");
    }
}

#[test]
fn words_that_may_be_paths_are_found() {
    let paths = |command: &str| {
        let shown = |mention: PathMention| {
            let mark = match mention.access {
                FileAccess::Any if mention.may_list => "?",
                FileAccess::Any => "",
                FileAccess::Truncates => ">",
                FileAccess::Appends => ">>",
            };
            format!("{mark}{}", String::from_utf8(mention.path).unwrap())
        };
        CommandTemplate::read(command, 1)
            .unwrap()
            .mentions(&[b"in/a b.jpg".to_vec()], 1)
            .into_iter()
            .map(shown)
            .collect::<Vec<_>>()
    };
    assert_eq!(paths("cp {} 'my out/'{/}"), ["?in/a b.jpg", "my out/a b.jpg"]);
    assert_eq!(paths("./x<{}>out/{/.}.txt 2>>log"), ["./x", "in/a b.jpg", ">out/a b.txt", ">>log"]);
    assert_eq!(paths("x --to=\"out/{//}\""), ["out/in", "?--to=out/in"]);
    assert_eq!(paths("(cd d\\ e; x o/$(ls f/{#}).y)"), ["d e", "?f/1", "o/"]);
    assert_eq!(paths("set -C; x >{.}"), ["?-C", "in/a b"]);
}
