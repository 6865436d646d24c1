//! Recognises a line that needs no shell, because it only starts one program with fixed arguments.

/// Keywords and built-in commands of dash, bash, mksh and BusyBox. A program of such a name, if any, may act otherwise.
const SHELL_WORDS: &str = ". : alias bg bind break builtin caller case cd chdir command compgen complete compopt continue \
    coproc declare dirs disown do done echo elif else enable esac eval exec exit export false fc fg fi for function \
    getopts hash help history if in jobs kill let local logout mapfile popd print printf pushd pwd read readarray readonly \
    return select set shift shopt source suspend test then time times trap true type typeset ulimit umask unalias unset \
    until wait whence while";

/// Whether a program can be started without a shell. A path cannot, because it may lead to a script without `#!`. A
/// device passes such a script to the shell only if it has found the name on its `PATH`.
pub fn is_plain_program(name: &str) -> bool {
    !name.contains(['/', '=']) && SHELL_WORDS.split(' ').all(|word| word != name)
}

/// Whether a shell would only split the line into words and remove their quotes, and expand nothing.
pub fn is_literal(text: &str) -> bool {
    let mut quote = None;
    for c in text.chars() {
        match (c, quote) {
            ('\'' | '"', None) => quote = Some(c),
            (c, Some(open)) if c == open => quote = None,
            ('$' | '`' | '\\', Some('"')) => return false,
            (c, None) if !c.is_ascii_alphanumeric() && !" _-+.,/:=@%".contains(c) => return false,
            _ => {}
        }
    }

    // An empty word has no pieces, and would get lost.
    quote.is_none() && !text.contains("''") && !text.contains("\"\"")
}
