//! The variables of a command. The oracle for `--env-file` is the shell, for the lines that it can read.

use crate::map::shell;
use crate::trio::device;
use rc_rig::device::finish;

#[test]
fn files_are_read_as_people_save_them() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let run = |content: &[u8], line: &str| {
        std::fs::write(dir.path().join(".env"), content).expect("room");
        finish(shell(&node, dir.path(), line), b"")
    };

    let values = ["", "ü=1", "a#b", "${B}/x", "${NONE:-d}", r"'\n ${B} #'", "\"two\n\\\"${B}\\\" \\${B} \\\\\""];
    let forms = ["N=@", "  export N=@", "N=@ # it's", "\n# N=1\nN=0\nN=@\t"];
    let lines = values.iter().flat_map(|value| forms.map(|form| (form, value))).enumerate();
    let lines = lines.map(|(at, (form, value))| form.replace('N', &format!("V{at}")).replace('@', value));
    let text = format!("B=b\n{}", Vec::from_iter(lines).join("\n"));
    let print = format!("printenv $(seq -f V%g 0 {})", values.len() * forms.len() - 1);
    let expected = run(text.as_bytes(), &format!("set -a; . ./.env; {print}"));

    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    for content in [text.as_bytes(), windows.as_bytes(), &utf16] {
        let said = run(content, &format!("rc-node exec --env-file .env -- {print}"));
        assert_eq!((said.code, &said.out), (0, &expected.out), "{}", said.err);
    }

    let line = "C=shell rc-node exec --env B=flag --env-file .env -- printenv A B C";
    assert_eq!(run(b"A = pa$s word \nB=file\nC", line).out, "pa$s word\nflag\nshell\n");
    for mistake in ["A: hush", "A=\"hush", "A='hush'x", "A=“hush”", "A=${hush}", "hush"] {
        let said = run(format!("B='\n'\n{mistake}").as_bytes(), line);
        assert!(said.code == 2 && said.err.contains(".env: line 3: ") && !said.err.contains("hush"), "{said:?}");
    }
}

#[test]
fn an_exported_variable_that_does_not_travel_is_named() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let run = |line: &str| finish(shell(&node, dir.path(), &format!("export QUALITY=80; {line}")), b"");
    let notice = "$QUALITY does not go along; to send it, add --env QUALITY";

    for line in [
        "rc-node exec -- sh -c 'echo $QUALITY'",
        "rc-node exec --detach -- bash -ec 'echo \"${QUALITY}\"'",
        "rc-node exec --dry-run -- sh -c 'echo $QUALITY'",
        "rc-node exec -- bash -e -o pipefail -c 'echo $QUALITY'",
        "rc-node exec -- timeout 9 bash --norc -eo pipefail -c 'echo $QUALITY'",
        "rc-node exec -- sh -c 'QUALITY=${QUALITY:-50}; echo $QUALITY'",
        "rc-node map 'QUALITY=${QUALITY:-50}; echo $QUALITY {}' ::: 1",
        "rc-node map 'echo $QUALITY {}' ::: 1",
    ] {
        let said = run(line);
        assert_eq!((said.code, said.err.matches(notice).count()), (0, 1), "{line}: {said:?}");
    }

    for (line, printed) in [
        ("rc-node exec --env QUALITY -- sh -c 'echo $QUALITY'", "80\n"),
        ("rc-node exec -- sh -c 'QUALITY=9; echo $QUALITY'", "9\n"),
        ("rc-node exec -- env QUALITY=9 sh -c 'echo $QUALITY'", "9\n"),
        ("rc-node exec -- sh -c 'for QUALITY in 9; do echo $QUALITY; done'", "9\n"),
        ("rc-node exec -- sh -c 'f() { echo $QUALITY; }; QUALITY=9; f'", "9\n"),
        ("rc-node exec -- env -u QUALITY sh -c 'echo $QUALITY'", "\n"),
        ("rc-node exec -- sh -c 'test -d $HOME && echo $NOT_EXPORTED'", "\n"),
        ("rc-node exec -- echo '$QUALITY'", "$QUALITY\n"),
    ] {
        let said = run(line);
        assert_eq!((said.out.as_str(), said.err.as_str()), (printed, ""), "{line}");
    }
}
