//! Searches the sections of the manual, and ranks them with BM25. The manual is small, so there is no index.

use crate::{ManualPage, ManualText, PAGES, anchor};

const HITS_MAX: usize = 10;
/// Further words of a query are ignored.
const WORDS_MAX: usize = 16;
const EXCERPT_CHARS_MAX: usize = 200;
/// A word in a heading counts as this many in the text.
const HEADING_WEIGHT: f64 = 3.0;
/// The usual `k1` and `b` of BM25.
const SATURATION: f64 = 1.2;
const LENGTH_WEIGHT: f64 = 0.75;
/// Words of a question that say nothing about its subject.
const STOP_WORDS: &str = "a an and are can do does how i in is it my of on the to what when which why";

/// A section that matches a query.
#[non_exhaustive]
pub struct ManualHit {
    /// The page of the section.
    pub page: &'static ManualPage,
    /// The title of the page, followed by the heading of the section.
    pub title: String,
    /// The anchor of that heading.
    pub anchor: String,
    /// The sentence or the row that has the most words of the query.
    pub excerpt: String,
}

struct PageSection {
    page: &'static ManualPage,
    heading: &'static str,
    lines: Vec<&'static str>,
}

fn sections_of(page: &'static ManualPage, markdown: &'static str) -> Vec<PageSection> {
    let mut sections = Vec::<PageSection>::new();
    let mut is_code = false;
    for line in markdown.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code && line.starts_with('#') {
            sections.push(PageSection { page, heading: line.trim_start_matches(['#', ' ']), lines: Vec::new() });
        } else if let Some(section) = sections.last_mut() {
            section.lines.push(line);
        }
    }
    sections
}

/// The Markdown of the section with this anchor, up to the next heading that is not below it.
pub fn section_text<'a>(markdown: &'a str, wanted: &str) -> Option<&'a str> {
    let mut is_code = false;
    let mut at = 0;
    let mut found = None;
    for line in markdown.split_inclusive('\n') {
        is_code ^= line.trim_start().starts_with("```");
        let level = if is_code { 0 } else { line.len() - line.trim_start_matches('#').len() };
        match found {
            Some((start, own)) if (1..=own).contains(&level) => return Some(&markdown[start..at]),
            None if level > 0 && anchor(line[level..].trim()) == wanted => found = Some((at, level)),
            _ => {}
        }
        at += line.len();
    }
    Some(&markdown[found?.0..])
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// A word without its English ending, so that "removing" finds "remove" and "removed".
fn stem(word: &str) -> &str {
    let mut stems =
        ["ing", "ies", "ied", "ed", "es", "s", "e", "y"].into_iter().filter_map(|end| word.strip_suffix(end));
    stems.find(|stem| stem.len() > 2 && !word.ends_with("ss")).unwrap_or(word)
}

/// How often a text has each of these stems.
fn counts(text: &str, stems: &[&str]) -> Vec<f64> {
    let mut counts = vec![0.0; stems.len()];
    for word in words(&text.to_lowercase()) {
        if let Some(at) = stems.iter().position(|wanted| word.starts_with(wanted) && stem(word) == *wanted) {
            counts[at] += 1.0;
        }
    }
    counts
}

impl PageSection {
    /// The text without the addresses of its links.
    fn text(&self) -> String {
        let markdown = self.lines.join("\n").replace("**", "");
        let mut text = String::new();
        let mut rest = markdown.as_str();
        while let Some((before, after)) = rest.split_once("](") {
            let (plain, label) = before.rsplit_once('[').unwrap_or((before, ""));
            text.extend([plain, label]);
            rest = after.split_once(')').map_or(after, |(_, rest)| rest);
        }
        text + rest
    }

    fn hit(&self, page_title: &str, stems: &[&str]) -> ManualHit {
        let text = self.text().replace(". ", ".\n").replace(".\n", ".\n\n").replace("|\n", "|\n\n");
        let lacking = |sentence: &&str| counts(sentence, stems).iter().filter(|count| **count == 0.0).count();
        let best = text.split("\n\n").filter(|sentence| !sentence.trim().is_empty()).min_by_key(lacking);
        let mut excerpt =
            best.unwrap_or_default().trim_matches(['|', ' ', '\n']).split_whitespace().collect::<Vec<_>>().join(" ");
        if let Some((end, _)) = excerpt.char_indices().nth(EXCERPT_CHARS_MAX) {
            excerpt.replace_range(end.., "…");
        }

        let title =
            if page_title == self.heading { page_title.to_owned() } else { format!("{page_title}: {}", self.heading) };
        ManualHit { page: self.page, title, anchor: anchor(self.heading), excerpt }
    }
}

/// The sections that match a query best, the best first.
pub fn search(manual: &dyn ManualText, query: &str) -> Vec<ManualHit> {
    let query = query.to_lowercase();
    let is_telling = |word: &&str| !STOP_WORDS.split(' ').any(|stop| stop == *word);
    let stems: Vec<_> = words(&query).filter(is_telling).map(stem).take(WORDS_MAX).collect();

    let sections: Vec<_> = PAGES[1..]
        .iter()
        .filter(|page| page.folder != "contributing")
        .flat_map(|page| sections_of(page, manual.markdown(page)))
        .collect();
    let texts: Vec<_> = sections.iter().map(PageSection::text).collect();
    let total = sections.len() as f64;
    let mean_length = texts.iter().map(String::len).sum::<usize>() as f64 / total;

    let frequencies_of = |(section, text): (&PageSection, &String)| -> Vec<f64> {
        let length = 1.0 - LENGTH_WEIGHT + LENGTH_WEIGHT * text.len() as f64 / mean_length;
        let pairs = counts(text, &stems).into_iter().zip(counts(section.heading, &stems));
        pairs.map(|(in_text, in_heading)| in_text / length + HEADING_WEIGHT * in_heading).collect()
    };
    let frequencies: Vec<_> = sections.iter().zip(&texts).map(frequencies_of).collect();

    let mut scored: Vec<_> = sections.iter().map(|section| (0.0, section)).collect();
    for at in 0..stems.len() {
        let having = frequencies.iter().filter(|of_section| of_section[at] > 0.0).count() as f64;
        let rarity = ((total + 1.0) / (having + 0.5)).ln();
        for ((score, _), of_section) in scored.iter_mut().zip(&frequencies) {
            *score += rarity * of_section[at] / (of_section[at] + SATURATION);
        }
    }

    scored.retain(|(score, _)| *score > 0.0);
    scored.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    scored.iter().take(HITS_MAX).map(|(_, section)| section.hit(manual.title(section.page), &stems)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckoutManual;

    #[test]
    fn a_hit_names_a_section_for_users() {
        for hit in ["simulator seeds", "upgrade a device"].iter().flat_map(|query| search(&CheckoutManual, query)) {
            assert!(hit.page.folder != "contributing", "{}", hit.title);
            assert!(section_text(CheckoutManual.markdown(hit.page), &hit.anchor).is_some());
        }
        assert_eq!(
            section_text("# A\n## B c\n```\n# d\n```\n### e\n## F\n", "b-c"),
            Some("## B c\n```\n# d\n```\n### e\n")
        );
    }

    #[test]
    fn a_question_leads_to_its_page() {
        for (question, topic) in [
            ("How do I uninstall it?", "install"),
            ("reporting BUGS", "getting-help"),
            ("stolen device", "security"),
            ("starvation", "placement"),
            ("aging", "placement"),
            ("autoscaling", "services"),
            ("gossipsub", "architecture"),
            ("ProcessPoolExecutor", "executor"),
        ] {
            let first: Vec<_> = search(&CheckoutManual, question).iter().take(3).map(|hit| hit.page.topic).collect();
            assert!(first.contains(&topic), "{question}: {first:?}");
        }
        for nothing in ["", "how do I", "xyzzy", "İ ß 雪崩 ](", &"xq ".repeat(10_000)] {
            assert!(search(&CheckoutManual, nothing).is_empty(), "{nothing}");
        }
    }

    #[test]
    fn a_hit_shows_its_best_sentence_without_markup() {
        let page =
            "# Files\n```sh\n# no heading\n```\n## Your `data`\nA file is sent. A [removed](a.md)\nfile is **kept**.\n";
        let hit = sections_of(&PAGES[1], page)[1].hit("Files", &["removing", "files"].map(stem));
        assert_eq!(
            [hit.title, hit.anchor, hit.excerpt],
            ["Files: Your `data`", "your-data", "A removed file is kept."]
        );
    }
}
