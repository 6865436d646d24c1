//! Reads back from the file of a unit how it starts the node.

use super::unit::UnitLaunch;

impl UnitLaunch {
    /// The program, arguments and user in the file of any service manager, as far as `install` has written them.
    pub fn read(text: &str) -> Self {
        let line = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
        let (command, user): (Vec<_>, _) = if let Some(command) = line("ExecStart=") {
            let plain = |(at, word): (usize, String)| if at == 0 { word } else { word.replace("$$", "$") };
            let command = split(&command.replace("%%", "%"));
            (command.into_iter().enumerate().map(plain).collect(), line("User=").map(str::to_owned))
        } else if let Some(command) = super::task_scheduler::command_in(text) {
            (command, None)
        } else if let Some(command) = line("until ") {
            (split(command.strip_suffix("; do").unwrap_or(command)), None)
        } else if let Some(program) = line("command=") {
            let twice = |value| split(&split(value).concat());
            let command = [twice(program), twice(line("command_args=").unwrap_or_default())].concat();
            (command, line("command_user=").map(|user| split(user).concat()))
        } else {
            let string = |line: &str| {
                let text = line.trim().strip_prefix("<string>")?.strip_suffix("</string>")?;
                Some(text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
            };
            let after = |mark: &'static str| text.lines().skip_while(move |line| line.trim() != mark).skip(1);
            (after("<array>").map_while(string).collect(), after("<key>UserName</key>").next().and_then(string))
        };

        let mut command = command.into_iter();
        Self { program: command.next().unwrap_or_default(), args: command.collect(), user, ..Self::default() }
    }

    /// The value of an option such as `--config`.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.args.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }
}

/// The words of a line with the quotes that the shell and systemd share.
fn split(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match (c, quote) {
            (' ', None) => words.extend(word.take()),
            ('\'' | '"', None) => (word, quote) = (Some(word.unwrap_or_default()), Some(c)),
            (c, Some(open)) if c == open => quote = None,
            ('\\', None | Some('"')) => word.get_or_insert_default().extend(chars.next()),
            (c, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}
