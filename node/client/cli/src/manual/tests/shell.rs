//! As much of the shell's language as the manual uses: enough to tell which words a program gets.

use std::iter::Peekable;
use std::str::Chars;

/// Programs that start the one after them.
const STARTERS: [&str; 4] = ["sudo", "nohup", "time", "xargs"];

/// The commands of a script, each as its words; those within `$(…)` come first.
pub(super) fn commands(script: &str) -> Vec<Vec<String>> {
    let mut chars = script.chars().peekable();
    let (mut all, mut words) = (Vec::new(), Vec::new());
    // After `<` or `>` a word names a file; after `<<` it ends a text that follows the line.
    let (mut names_file, mut ends_text, mut text_end) = (false, false, None);
    while let Some(c) = chars.peek().copied() {
        match c {
            '\n' | '|' | '&' | ';' | '(' | ')' => {
                chars.next();
                all.extend(Some(std::mem::take(&mut words)).filter(|words: &Vec<_>| !words.is_empty()));
                if let Some(end) = text_end.take_if(|_| c == '\n') {
                    while chars.peek().is_some() && line(&mut chars) != end {}
                }
            }
            '#' => while chars.next_if(|c| *c != '\n').is_some() {},
            '<' | '>' => {
                chars.next();
                ends_text = c == '<' && chars.next_if_eq(&'<').is_some();
                names_file = !ends_text;
            }
            c if c.is_whitespace() => _ = chars.next(),
            _ => match word(&mut chars, &mut all) {
                None => {}
                word if std::mem::take(&mut ends_text) => text_end = word,
                _ if std::mem::take(&mut names_file) => {}
                word => words.extend(word),
            },
        }
    }
    all.extend(Some(words).filter(|words| !words.is_empty()));
    all
}

fn line(chars: &mut Peekable<Chars<'_>>) -> String {
    chars.by_ref().take_while(|c| *c != '\n').collect()
}

/// The next word, without its quotes; `None` where a line only goes on.
fn word(chars: &mut Peekable<Chars<'_>>, commands: &mut Vec<Vec<String>>) -> Option<String> {
    let (mut word, mut quoted, mut any) = (String::new(), false, false);
    while let Some(c) = chars.next_if(|c| quoted || !(c.is_whitespace() || "|&;()<>".contains(*c))) {
        match c {
            '\\' if chars.next_if_eq(&'\n').is_some() => continue,
            '\\' => word.extend(chars.next()),
            '"' => quoted = !quoted,
            '\'' if !quoted => word.extend(chars.by_ref().take_while(|c| *c != '\'')),
            '$' if chars.next_if_eq(&'(').is_some() => {
                let inner: String = chars.by_ref().take_while(|c| *c != ')').collect();
                commands.extend(self::commands(&inner));
                word.push('x');
            }
            c => word.push(c),
        }
        any = true;
    }
    any.then_some(word)
}

/// The words that `rc-node` gets, if this command starts it: by its name, or from the sources.
pub(super) fn ours(words: &[String]) -> Option<Vec<String>> {
    let is_start = |word: &&String| {
        STARTERS.contains(&word.as_str()) || word.split_once('=').is_some_and(|(name, _)| is_name(name))
    };
    let (starters, words) = words.split_at(words.iter().take_while(is_start).count());
    let program = words.first()?;
    if program == "rc-node" || program.ends_with("/rc-node") {
        let added = starters.iter().any(|word| word == "xargs").then(|| "x".to_owned());
        return Some(words.iter().cloned().chain(added).collect());
    }
    let other = |word: &String| ["--example", "--bin", "-p"].contains(&word.as_str());
    let own = words.iter().position(|word| word == "--")?;
    let is_run = program == "cargo" && words[1] == "run" && !words[..own].iter().any(other);
    is_run.then(|| [&["rc-node".to_owned()][..], &words[own + 1..]].concat())
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_uppercase() || c == '_')
}

#[test]
fn words_are_those_that_a_shell_makes() {
    let script = "A=1 rc-node exec -- sh -c 'a | b' # no\nls *.mkv | rc-node x \\\n  - \"{} $(rc-node ps -o id)\" < in > out &\n\
                  tee f <<'END'\nrc-node no\nEND\ncargo run --release -- exec -- true\ncargo run --example x -- 9";
    let found: Vec<_> = commands(script).iter().filter_map(|words| ours(words)).map(|words| words.join("·")).collect();
    let expected = ["rc-node·exec·--·sh·-c·a | b", "rc-node·ps·-o·id", "rc-node·x·-·{} x", "rc-node·exec·--·true"];
    assert_eq!(found, expected);
}
