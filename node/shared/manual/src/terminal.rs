//! Renders a page of the manual as text for a terminal. Reads only the HTML that `rc-node-pages` writes.

use super::layout::{KEPT_SPACE, table, wrap};
use anstyle::{AnsiColor, Style};
use std::mem::take;
use textwrap::core::display_width;

const BOLD: Style = Style::new().bold();
const CODE: Style = AnsiColor::Cyan.on_default();
/// Widest piece of code in a sentence that is never broken; wider ones would not fit on a phone.
const WHOLE_CODE_COLUMNS_MAX: usize = 32;

/// A page's HTML as lines of at most `columns` columns. Code blocks and words may be wider, so that they can be copied.
pub fn to_terminal(html: &str, columns: usize, has_colour: bool) -> String {
    let mut page = TerminalPage { columns, has_colour, ..TerminalPage::default() };
    // Text has no `<` or `>`, so each piece is a tag and the text after it.
    for (tag, text) in html.split('<').filter_map(|piece| piece.split_once('>')) {
        let (name, attributes) = tag.split_once(' ').unwrap_or((tag, ""));
        match name.strip_prefix('/') {
            Some(name) => page.end(name),
            // The first attribute of a link is its address, and that of a list its first number.
            None => page.start(name, &unescape(attributes.split('"').nth(1).unwrap_or_default())),
        }

        let text = unescape(text);
        match name {
            "code" if page.is_in_code_block => page.text = text,
            "code" => page.push_code(&text),
            _ => page.push(&text.replace('\n', " "), page.style()),
        }
    }

    page.done.trim_end().replace(KEPT_SPACE, " ") + "\n"
}

fn unescape(html: &str) -> String {
    html.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&#x27;", "'").replace("&amp;", "&")
}

/// A page while it is rendered.
#[derive(Default)]
struct TerminalPage {
    columns: usize,
    has_colour: bool,
    /// The finished lines.
    done: String,
    /// The text of the open block or cell, not yet wrapped.
    text: String,
    /// The styles of the open elements, innermost last.
    styles: Vec<Style>,
    /// The next number of each open list; `None` for bullets.
    lists: Vec<Option<u64>>,
    /// The width of the marker of each open list item.
    indents: Vec<usize>,
    /// The marker of a list item, until its first line is written.
    marker: String,
    /// The address of the open link.
    link: String,
    /// The rows of the open table, with the headings first.
    rows: Vec<Vec<String>>,
    is_in_code_block: bool,
}

impl TerminalPage {
    fn start(&mut self, tag: &str, attribute: &str) {
        match tag {
            "h1" | "h2" | "h3" | "h4" | "strong" | "th" => self.styles.push(BOLD),
            "em" => self.styles.push(self.style().italic()),
            "a" => attribute.clone_into(&mut self.link),
            "br" | "table" => self.write_text(),
            "pre" => {
                self.write_text();
                self.is_in_code_block = true;
            }
            "ul" | "ol" => {
                self.write_text();
                self.lists.push((tag == "ol").then(|| attribute.parse().unwrap_or(1)));
            }
            "li" => {
                self.marker = match self.lists.last_mut() {
                    Some(Some(number)) => format!("{}. ", std::mem::replace(number, *number + 1)),
                    _ => "- ".to_owned(),
                };
                self.indents.push(self.marker.len());
            }
            "tr" => self.rows.push(Vec::new()),
            _ => {}
        }
    }

    fn end(&mut self, tag: &str) {
        match tag {
            "strong" | "em" => _ = self.styles.pop(),
            "a" => self.push_link_target(),
            "h1" => self.write_heading("="),
            "h2" => self.write_heading("-"),
            "h3" | "h4" => self.write_heading("."),
            "p" => {
                self.write_text();
                self.end_block();
            }
            "pre" => {
                let indent = self.indent() + "    ";
                self.done += &textwrap::indent(&take(&mut self.text), &indent);
                self.is_in_code_block = false;
                self.end_block();
            }
            "li" => {
                self.write_text();
                self.indents.pop();
            }
            "ul" | "ol" => {
                self.lists.pop();
                if self.lists.is_empty() {
                    self.end_block();
                }
            }
            "th" | "td" => {
                self.styles.clear();
                let cell = self.take_text();
                if let Some(row) = self.rows.last_mut() {
                    row.push(cell);
                }
            }
            "table" => {
                let indent = self.indent();
                let lines = table(&take(&mut self.rows), self.columns.saturating_sub(indent.len()));
                self.done += &textwrap::indent(&lines, &indent);
                self.end_block();
            }
            _ => {}
        }
    }

    fn style(&self) -> Style {
        self.styles.last().copied().unwrap_or_default()
    }

    fn indent(&self) -> String {
        " ".repeat(self.indents.iter().sum())
    }

    /// Styles each word by itself, so that no style reaches over the end of a line into the next column.
    fn push(&mut self, text: &str, style: Style) {
        let style = if self.has_colour { style } else { Style::new() };
        let paint = |word: &str| if word.is_empty() { String::new() } else { format!("{style}{word}{style:#}") };
        self.text += &text.split(' ').map(paint).collect::<Vec<_>>().join(" ");
    }

    fn push_code(&mut self, code: &str) {
        let mut code = if self.has_colour { code.to_owned() } else { format!("`{code}`") };
        if display_width(&code) <= WHOLE_CODE_COLUMNS_MAX {
            code = code.replace(' ', KEPT_SPACE);
        }
        self.push(&code, CODE);
    }

    /// Says after a link's text how to get there.
    fn push_link_target(&mut self) {
        let link = take(&mut self.link);
        if let Some(page) = link.strip_prefix("/docs?page=") {
            self.text.push_str(" (");
            self.push_code(&format!("rc-node help {}", page.split('#').next().unwrap_or(page)));
            self.text.push(')');
        } else if !link.starts_with('#') {
            self.text += &format!(" ({link})");
        }
    }

    /// The open text, without the spaces that stood between tags.
    fn take_text(&mut self) -> String {
        take(&mut self.text).trim_matches(' ').to_owned()
    }

    fn write_heading(&mut self, rule: &str) {
        let width = display_width(self.text.trim()).min(self.columns);
        self.styles.pop();
        self.write_text();
        self.done += &(rule.repeat(width) + "\n");
        self.end_block();
    }

    /// Wraps the open text and adds it to the finished lines.
    fn write_text(&mut self) {
        let text = self.take_text();
        if text.is_empty() {
            return;
        }
        let indent = self.indent();
        let first = format!("{:>1$}", take(&mut self.marker), indent.len());
        self.done += &wrap(&text, self.columns, &first, &indent);
    }

    /// Leaves one empty line.
    fn end_block(&mut self) {
        if !self.done.ends_with("\n\n") {
            self.done.push('\n');
        }
    }
}
