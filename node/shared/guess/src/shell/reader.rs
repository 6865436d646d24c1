//! Splits a line for the shell into words, in one pass.

use super::{CommandLink, ShellLine, ShellPlaceholder, ShellQuoting, ShellWord, WordPiece, WordRole};
use std::collections::{BTreeMap, BTreeSet};

/// A longer operator stands before those that it begins with.
const OPERATORS: [&str; 20] = [
    "&>>", "<<<", "<<-", "&&", "&>", "||", "|&", ";;", "<<", "<&", "<>", ">>", ">&", ">|", "&", "|", ";", "<", ">",
    "\n",
];
const KEYWORDS: [&str; 10] = ["if", "then", "else", "elif", "do", "while", "until", "!", "{", "time"];
const BASH_OPERATORS: [&str; 4] = ["&>>", "<<<", "&>", "|&"];
const BASH_PROGRAMS: [&str; 12] =
    ["[[", "function", "source", "time", "pushd", "popd", "declare", "typeset", "let", "shopt", "mapfile", "readarray"];
const BASH_VARIABLES: [&str; 8] = ["RANDOM", "SECONDS", "PIPESTATUS", "BASHPID", "UID", "EUID", "HOSTNAME", "OSTYPE"];

/// The kind of a text that has commands of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShellNesting {
    Line,
    Parentheses,
    Backticks,
    /// Within `$((`; it has no commands.
    Arithmetic,
}

/// The operator whose word comes next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShellRedirection {
    File(WordRole),
    /// `>&` and `<&`.
    Descriptor,
    Document,
    /// `<<<`.
    Text,
}

/// The state within one level of nesting.
struct NestingFrame<T> {
    nesting: ShellNesting,
    quoting: ShellQuoting,
    pieces: Vec<WordPiece<T>>,
    is_pattern: bool,
    /// The word has `[` outside of quotes.
    has_bracket: bool,
    /// The word has `{` outside of quotes, and whether `,` or `..` has followed.
    brace: Option<bool>,
    redirection: Option<ShellRedirection>,
    /// The current command's program, once it is read; empty if it is not literal.
    program: Option<String>,
    command: usize,
}

impl<T> NestingFrame<T> {
    const fn new(nesting: ShellNesting, command: usize) -> Self {
        Self {
            nesting,
            quoting: ShellQuoting::Bare,
            pieces: Vec::new(),
            is_pattern: false,
            has_bracket: false,
            brace: None,
            redirection: None,
            program: None,
            command,
        }
    }

    fn push(&mut self, c: char) {
        match self.pieces.last_mut() {
            Some(WordPiece::Text(text)) => text.push(c),
            _ => self.pieces.push(WordPiece::Text(c.into())),
        }
    }
}

struct ShellParser<T> {
    line: ShellLine<T>,
    frame: NestingFrame<T>,
    outer: Vec<NestingFrame<T>>,
    /// The words that end the here-documents which begin on the next line.
    delimiters: Vec<String>,
}

/// The name of a variable that a text begins with.
fn name_at(text: &str) -> &str {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    &text[..end]
}

pub(super) fn read<T: Copy>(
    text: &str,
    mut find: impl FnMut(usize, ShellQuoting) -> Option<(T, usize)>,
) -> ShellLine<T> {
    let line = ShellLine {
        words: Vec::new(),
        placeholders: Vec::new(),
        variables: BTreeSet::new(),
        operators: BTreeSet::new(),
        needs_bash: false,
        links: vec![CommandLink { from: 0, operator: Some(";") }],
        first_reads: BTreeMap::new(),
    };
    let frame = NestingFrame::new(ShellNesting::Line, 0);
    let mut reader = ShellParser { line, frame, outer: Vec::new(), delimiters: Vec::new() };

    // The here-documents end at `documents_end`.
    let mut at = 0;
    let mut documents_end = 0;
    while let Some(c) = text[at..].chars().next() {
        let quoting = if at < documents_end { ShellQuoting::Document } else { reader.frame.quoting };
        if let Some((value, length)) = find(at, quoting) {
            let begins_word = reader.frame.pieces.is_empty();
            reader.line.placeholders.push(ShellPlaceholder { value, range: at..at + length, quoting, begins_word });
            if quoting != ShellQuoting::Document {
                reader.frame.pieces.push(WordPiece::Placeholder(value));
            }
            at += length;
        } else if quoting == ShellQuoting::Document {
            at += c.len_utf8();
        } else {
            at += reader.step(c, &text[at..]);
            if c == '\n' && quoting == ShellQuoting::Bare {
                documents_end = at + documents_length(&text[at..], std::mem::take(&mut reader.delimiters));
            }
        }
    }

    reader.end_word();
    while !reader.outer.is_empty() {
        reader.leave();
        reader.end_word();
    }
    reader.line
}

/// The length of the here-documents that a text begins with.
fn documents_length(text: &str, delimiters: Vec<String>) -> usize {
    let mut lines = text.split_inclusive('\n');
    let mut length = 0;
    for delimiter in delimiters {
        for line in lines.by_ref() {
            length += line.len();
            if line.trim_matches(['\t', '\n']) == delimiter {
                break;
            }
        }
    }
    length
}

impl<T: Copy> ShellParser<T> {
    /// Reads what begins with `c`, the first character of `rest`. Returns its length.
    fn step(&mut self, c: char, rest: &str) -> usize {
        let after = &rest[c.len_utf8()..];
        match (self.frame.quoting, c) {
            (ShellQuoting::Single, '\'') | (ShellQuoting::Double, '"') => self.frame.quoting = ShellQuoting::Bare,
            (ShellQuoting::Single, _) => self.frame.push(c),
            (quoting, '\\') => {
                let Some(next) = after.chars().next() else { return 1 };
                if quoting == ShellQuoting::Double && !"$`\"\\\n".contains(next) {
                    self.frame.push(c);
                }
                if next != '\n' {
                    self.frame.push(next);
                }
                return 1 + next.len_utf8();
            }
            (_, '`') if self.frame.nesting == ShellNesting::Backticks => self.leave(),
            (_, '`') => self.substitute(ShellNesting::Backticks),
            (_, '$') => return 1 + self.dollar(after),
            (ShellQuoting::Double, _) => self.frame.push(c),
            (_, '"') => self.frame.quoting = ShellQuoting::Double,
            (_, '\'') => self.frame.quoting = ShellQuoting::Single,
            (_, '(') if self.frame.nesting == ShellNesting::Arithmetic => self.enter(ShellNesting::Arithmetic),
            (_, ')') if matches!(self.frame.nesting, ShellNesting::Parentheses | ShellNesting::Arithmetic) => {
                self.leave()
            }
            _ if self.frame.nesting == ShellNesting::Arithmetic => {}
            _ => return self.bare(c, rest),
        }
        c.len_utf8()
    }

    /// Reads a character outside of quotes.
    fn bare(&mut self, c: char, rest: &str) -> usize {
        if rest.starts_with("<(") || rest.starts_with(">(") {
            self.line.needs_bash = true;
            self.substitute(ShellNesting::Parentheses);
            return 2;
        }
        if let Some(operator) = OPERATORS.into_iter().find(|operator| rest.starts_with(operator)) {
            self.operator(operator);
            return operator.len();
        }

        let frame = &mut self.frame;
        match c {
            ' ' | '\t' => self.end_word(),
            '#' if frame.pieces.is_empty() => return rest.find('\n').unwrap_or(rest.len()),
            '~' if frame.pieces.is_empty() => self.variable("HOME"),
            '(' => {
                // An array, or arithmetic as a command.
                let is_array = matches!(frame.pieces.last(), Some(WordPiece::Text(text)) if text.ends_with('='));
                self.line.needs_bash |= is_array || rest.starts_with("((");
                self.end_command("(");
                self.enter(ShellNesting::Parentheses);
            }
            // It ends a pattern of `case`.
            ')' => self.end_command(")"),
            _ => {
                frame.is_pattern |= matches!(c, '*' | '?') || (c == ']' && frame.has_bracket);
                frame.has_bracket |= c == '[';
                match c {
                    '{' => frame.brace = frame.brace.or(Some(false)),
                    ',' | '.' if c == ',' || rest.starts_with("..") => frame.brace = frame.brace.map(|_| true),
                    '}' => self.line.needs_bash |= frame.brace.take() == Some(true),
                    _ => {}
                }
                frame.push(c);
            }
        }
        c.len_utf8()
    }

    /// Reads what follows a `$`. Returns its length.
    fn dollar(&mut self, rest: &str) -> usize {
        if rest.starts_with('(') {
            self.substitute(if rest.starts_with("((") { ShellNesting::Arithmetic } else { ShellNesting::Parentheses });
            return 1;
        }

        if let Some(inner) = rest.strip_prefix('{').filter(|inner| !inner.starts_with(['}', '.', '/'])) {
            let name = name_at(inner);
            let form = &inner[name.len()..];
            let is_substring = form.strip_prefix(':').is_some_and(|form| !form.starts_with(['-', '=', '?', '+']));
            self.line.needs_bash |= is_substring || form.starts_with(['/', '^', ',', '[', '!']);
            self.variable(name);
            return 1 + name.len() + usize::from(form.starts_with('}'));
        }

        match name_at(rest) {
            "" if rest.starts_with(['@', '*', '#', '?', '$', '!', '-']) => {
                self.variable("");
                1
            }
            "" => {
                self.line.needs_bash |= self.frame.quoting == ShellQuoting::Bare && rest.starts_with('\'');
                self.frame.push('$');
                0
            }
            name => {
                self.variable(name);
                name.len()
            }
        }
    }

    fn variable(&mut self, name: &str) {
        if name == "PWD" && self.frame.pieces.is_empty() {
            return self.frame.push('.');
        }
        self.frame.pieces.push(WordPiece::Computed);
        self.line.needs_bash |= BASH_VARIABLES.contains(&name) || name.starts_with("BASH_");
        if !name.is_empty() && self.line.variables.insert(name.to_owned()) {
            self.line.first_reads.insert(name.to_owned(), self.line.words.len());
        }
    }

    fn operator(&mut self, operator: &'static str) {
        self.line.operators.insert(operator);
        self.line.needs_bash |= BASH_OPERATORS.contains(&operator);
        let redirection = match operator {
            ">" | ">|" | "&>" => ShellRedirection::File(WordRole::Truncated),
            ">>" | "&>>" => ShellRedirection::File(WordRole::Appended),
            "<" | "<>" => ShellRedirection::File(WordRole::Input),
            ">&" | "<&" => ShellRedirection::Descriptor,
            "<<" | "<<-" => ShellRedirection::Document,
            "<<<" => ShellRedirection::Text,
            _ => return self.end_command(operator),
        };

        // The 2 of `2>` is no word.
        let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        if !operator.starts_with('&') && matches!(&self.frame.pieces[..], [WordPiece::Text(text)] if is_number(text)) {
            self.frame.pieces.clear();
        }

        self.end_word();
        self.frame.redirection = Some(redirection);
    }

    /// Begins a nested text whose output is part of the current word.
    fn substitute(&mut self, nesting: ShellNesting) {
        self.frame.pieces.push(WordPiece::Computed);
        self.enter(nesting);
    }

    /// Returns the number of a new command that follows the current one.
    fn add_command(&mut self, operator: Option<&'static str>) -> usize {
        self.line.links.push(CommandLink { from: self.frame.command, operator });
        self.line.links.len() - 1
    }

    fn enter(&mut self, nesting: ShellNesting) {
        let command = self.add_command(None);
        self.outer.push(std::mem::replace(&mut self.frame, NestingFrame::new(nesting, command)));
    }

    fn leave(&mut self) {
        self.end_word();
        if let Some(outer) = self.outer.pop() {
            self.frame = outer;
        }
    }

    fn end_command(&mut self, operator: &'static str) {
        self.end_word();
        let command = self.add_command(Some(operator));
        self.frame = NestingFrame::new(self.frame.nesting, command);
    }

    fn end_word(&mut self) {
        let frame = &mut self.frame;
        let pieces = std::mem::take(&mut frame.pieces);
        let is_pattern = std::mem::take(&mut frame.is_pattern);
        frame.has_bracket = false;
        frame.brace = None;
        if pieces.is_empty() || frame.nesting == ShellNesting::Arithmetic {
            return;
        }
        let word = ShellWord { pieces, role: WordRole::Argument, command: frame.command, is_pattern };
        if let Some(role) = self.role_of(&word) {
            self.line.words.push(ShellWord { role, ..word });
        }
    }

    /// The role of the word that has just ended; `None` if it names neither a program nor a file.
    fn role_of(&mut self, word: &ShellWord<T>) -> Option<WordRole> {
        let text = word.text().unwrap_or_default();
        match self.frame.redirection.take() {
            Some(ShellRedirection::File(role)) => return Some(role),
            Some(ShellRedirection::Descriptor) => {
                // In bash, `>& FILE` is `&> FILE`.
                let is_number = text.parse::<u32>().is_ok() || text == "-" || word.pieces[0].is_computed();
                self.line.needs_bash |= !is_number;
                return (!is_number).then_some(WordRole::Truncated);
            }
            Some(ShellRedirection::Document) => {
                self.delimiters.push(text.to_owned());
                return None;
            }
            Some(ShellRedirection::Text) => return None,
            None => {}
        }

        if let Some(program) = &self.frame.program {
            self.line.needs_bash |= match program.as_str() {
                "echo" => ["-e", "-E", "-ne", "-en"].contains(&text),
                "[" | "test" => text == "==",
                "set" => text == "pipefail",
                _ => false,
            };
            return Some(WordRole::Argument);
        }

        if let WordPiece::Text(first) = &word.pieces[0]
            && let name @ 1.. = name_at(first).len()
            && (first[name..].starts_with('=') || first[name..].starts_with("+="))
        {
            self.line.needs_bash |= first[name..].starts_with('+');
            return Some(WordRole::Assignment);
        }

        self.line.needs_bash |= BASH_PROGRAMS.contains(&text);
        if KEYWORDS.contains(&text) {
            return Some(WordRole::Keyword);
        }

        self.frame.program = Some(text.to_owned());
        Some(WordRole::Program)
    }
}

impl<T> WordPiece<T> {
    const fn is_computed(&self) -> bool {
        matches!(self, Self::Computed)
    }
}
