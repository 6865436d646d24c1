//! Reads the files, commands and output that a page of the manual shows.

use super::repository;
use rc_rig::manual;
use regex::Regex;

/// Output that differs between runs: ids, dates, durations, sizes, rates, and the devices that ran or stored a task.
const VARYING: &str = concat!(
    r"\b[0-7]([0-9a-hjkmnp-tv-z]{25}|[0-9a-hjkmnp-tv-z]{15})\b|",
    r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d(:\d\d)?|\b(barn|cellar)\b|stored( \w+)? on .*|",
    r"( ?\b\d[\d.]* ?(ms|s|min|m|h|[kKMG]?i?B|/s|/min)\b)+",
);

/// A line after `$ ` in a `console` block, and the lines below it.
pub struct PageStep {
    pub command: String,
    output: String,
}

/// The contents of a page that a reader would type or save.
pub struct PageSession {
    /// The blocks that follow a line with "as `NAME`:" at its end.
    pub files: Vec<(String, String)>,
    pub steps: Vec<PageStep>,
}

impl PageSession {
    pub fn read(page: &str) -> Self {
        Self::parse(&manual::read(repository(), page))
    }

    pub fn parse(text: &str) -> Self {
        let (mut files, mut steps) = (Vec::new(), Vec::<PageStep>::new());
        for pair in text.split("```").collect::<Vec<_>>().as_chunks::<2>().0 {
            let (language, block) = pair[1].split_once('\n').expect("a block");
            if let Some((_, name)) = pair[0].trim_end().strip_suffix("`:").and_then(|line| line.rsplit_once("as `")) {
                files.push((name.to_owned(), block.to_owned()));
            }
            for line in block.lines().filter(|_| language == "console") {
                match (line.strip_prefix("$ "), steps.last_mut()) {
                    (Some(command), _) => steps.push(PageStep { command: command.to_owned(), output: String::new() }),
                    (None, Some(step)) if step.command.ends_with('\\') => step.command.extend(["\n", line]),
                    (None, Some(step)) => step.output.extend([line, "\n"]),
                    (None, None) => panic!("output without a command: {line}"),
                }
            }
        }
        Self { files, steps }
    }
}

impl PageStep {
    /// Writes this output into the page.
    pub fn record(&self, page: &str, output: &str) {
        let output: String = output.lines().flat_map(|line| [line.trim_end(), "\n"]).collect();
        let [old, new] = [&self.output, &output].map(|output| format!("$ {}\n{output}", self.command));
        let text = manual::read(repository(), page).replacen(&old, &new, 1);
        std::fs::write(&manual::pages(repository())[page], text).expect(page);
    }

    /// The first line on the page that this output lacks. The page may leave out lines, and write `…` for any text.
    pub fn line_missing_in(&self, output: &str) -> Option<&str> {
        let varying = Regex::new(&format!(r"{VARYING}|\battic\b")).expect("valid");
        let normalise = |line: &str| varying.replace_all(line, " * ").split_whitespace().collect::<String>();
        self.output.lines().find(|shown| {
            let pattern = regex::escape(&normalise(shown)).replace('…', ".*");
            let pattern = Regex::new(&format!("^{pattern}$")).expect("escaped");
            !output.lines().any(|line| pattern.is_match(&normalise(line)))
        })
    }

    /// Whether the page shows this output.
    pub fn matches(&self, output: &str, varies: Option<&str>) -> bool {
        let varying = Regex::new(&varies.into_iter().chain([VARYING]).collect::<Vec<_>>().join("|")).expect("valid");
        // Whether and when `map` notices the killed device depends on the time of its next look at the peers.
        let outage = Regex::new(r"(?s)rc-node: (barn|cellar) does not answer\. If.*?stay *\n").expect("valid");
        let output = outage.replace(output, "");
        // The kill is the test's doing. A page that speaks of it has to show this line as it is.
        let lost =
            Regex::new(r"rc-node: repeated \w+ attempts? on (barn|cellar): lost with its device *\n").expect("valid");
        let output = if lost.is_match(&self.output) { output.clone() } else { lost.replace(&output, "") };
        // `show` has an estimate only if the records of the job's tasks are within reach.
        let gain = r"took .*; about .* on this device alone *\n";
        // A worker may or may not end a command before it is killed, or before the other one has done all.
        let idle = r"(rc-node: )?(barn|cellar) could not help: .*\n(  .*\n)*";
        let racy = Regex::new(&format!("{gain}|{idle}")).expect("valid");
        let (page, output) = (racy.replace_all(&self.output, ""), racy.replace_all(&output, ""));
        let normalise = |line: &str| varying.replace_all(line, " * ").split_whitespace().collect::<Vec<_>>().join(" ");
        page.lines().map(normalise).eq(output.lines().map(normalise))
    }
}

#[test]
fn only_varying_output_may_differ_from_the_page() {
    let step = PageStep { command: String::new(), output: "12 files done in 1m 3s on barn\n".to_owned() };
    assert!(step.matches("12 files  done in 9.5 s on cellar\n", None));
    let gain = "\ntook 9 s; about 2m 5s on this device alone";
    assert!(step.matches(&format!("12 files done in 9 s on barn{gain}\n"), None));
    let without = |device| format!("rc-node: {device} could not help: not online\n{}", step.output);
    assert!(step.matches(&without("cellar"), None) && !step.matches(&without("attic"), None));
    for other in
        ["", "11 files done in 3s on barn", "12 files done in 3s on attic", "12 files done in 3s on barn\n1 failed"]
    {
        assert!(!step.matches(other, None), "{other}");
    }
}

#[test]
fn an_excerpt_shows_only_lines_of_the_output() {
    let step = PageStep { command: String::new(), output: "3 files done in 2 s …\nran on barn\n".to_owned() };
    assert_eq!(step.line_missing_in("a notice\n3 files done in 9 s (1/s)\nran on attic\n"), None);
    assert_eq!(step.line_missing_in("2 files done in 2 s\nran on barn\n"), Some("3 files done in 2 s …"));
}
