use super::*;
use std::process::Command;

/// The words of a line, each behind a mark for its role.
fn words(line: &str) -> String {
    let word = |word: &ShellWord<()>| {
        let mark = match word.role {
            WordRole::Program => "!",
            WordRole::Keyword => "^",
            WordRole::Assignment => "=",
            WordRole::Argument => "",
            WordRole::Truncated => ">",
            WordRole::Appended => ">>",
            WordRole::Input => "<",
        };
        let piece = |piece: &WordPiece<()>| match piece {
            WordPiece::Text(text) => text.clone(),
            _ => "…".to_owned(),
        };
        format!("{mark}{}", word.pieces.iter().map(piece).collect::<String>())
    };
    ShellLine::plain(line).words.iter().map(word).collect::<Vec<_>>().join("|")
}

#[test]
fn words_have_roles() {
    for (line, expected) in [
        ("A=1 wc -l 'a b'\\ c <in >>log 2>&1 # no", "=A=1|!wc|-l|a b c|<in|>>log"),
        ("a 2>err|b&&c>\"o u\"t;if d;then e;fi", "!a|>err|!b|!c|>o ut|^if|!d|^then|!e|!fi"),
        ("cp x out/$(basename \"$f\").txt ~/y", "!cp|x|!basename|…|out/….txt|…/y"),
        ("ls $PWD/a \"${PWD}\"/b", "!ls|./a|./b"),
        ("echo $((1 << 2 > 3)) `date` z", "!echo|…|!date|…|z"),
        ("cat <<'END' >o\nit's > no\nEND\nls", "!cat|>o|!ls"),
        ("(cd d; x) &>all; y >&both", "!cd|d|!x|>all|!y|>both"),
    ] {
        assert_eq!(words(line), expected, "{line}");
    }
}

/// The oracle: a line needs bash exactly if dash does something else with it.
#[test]
#[ignore = "needs dash and bash"]
fn a_line_needs_bash_if_dash_reads_it_in_another_way() {
    rc_rig::needs!(Program("dash"), Program("bash"));
    let run = |shell: &str, line: &str| {
        let dir = tempfile::tempdir().unwrap();
        let said = Command::new(shell).args(["-c", line]).current_dir(dir.path()).output().ok()?;
        Some((said.status.success(), said.stdout))
    };
    for line in [
        "echo a &> log; wait; echo; cat log",
        "echo a &>> log; wait; echo; cat log",
        "echo a >& log; cat log",
        "echo a |& cat",
        "cat <<< a",
        "cat <(echo a)",
        "echo {a,b}.txt",
        "echo x{1..3}",
        "echo -e a",
        "echo $'a'",
        "if [[ a ]]; then echo yes; fi",
        "[ a == a ] && echo yes",
        "x=abc; echo ${x/a/b}",
        "x=abc; echo ${x:1}",
        "x=abc; echo ${x^^}",
        "x=a; x+=b; echo $x",
        "x=(a b); echo $x",
        "((1 > 0)) && echo yes",
        "echo ${RANDOM:+set}",
        "source /dev/null",
        "echo a & wait",
        "echo a 2>&1 >&2 '&>' \"{a,b}\" \\{a,b} {a} {} a,b ..",
        "x=a.b; echo ${x%.*} ${x##*/} ${y:-a,b} ${#x} \"$'\" $(((1 + 2) * 3))",
        "cat <<END\n[[ {a,b} &> x\nEND",
        "case a in a) echo one;; *) echo two;; esac # &>",
        "{ echo a,b; }; [ a = a ]",
    ] {
        let [dash, bash] = ["dash", "bash"].map(|shell| run(shell, line).expect("it starts"));
        assert_eq!(ShellLine::plain(line).needs_bash, dash != bash, "{line}");
    }
}
