//! Renders a page of the manual as HTML. Part of the build script and of the tests, not of the program.

use pulldown_cmark::{Alignment, Event, Options, Parser, Tag, TagEnd};

/// A page as a fragment of HTML. Headings have the anchors that they have on GitHub, and links between pages lead to
/// `/docs`. Markup in the source stays text. The page lies `depth` folders below `docs`.
pub(super) fn render(markdown: &str, depth: usize) -> String {
    let events: Vec<_> = events(markdown).collect();
    let mut is_link_kept = false;
    let rewritten = events.iter().enumerate().filter_map(|(at, event)| {
        let mut event = event.clone();
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => *id = Some(anchor(&events[at..]).into()),
            // An alignment would become a `style` attribute, which the page's security policy forbids.
            Event::Start(Tag::Table(alignments)) => alignments.fill(Alignment::None),
            Event::Start(Tag::Link { dest_url, .. }) => {
                let address = address(dest_url, depth);
                is_link_kept = address.is_some();
                *dest_url = address?.into();
            }
            Event::End(TagEnd::Link) if !is_link_kept => return None,
            _ => {}
        }
        Some(event)
    });

    let mut html = String::new();
    pulldown_cmark::html::push_html(&mut html, rewritten);
    html
}

/// The events of a page. HTML in the source is text, so that `<name>` needs no escape, and an image is its description.
fn events(markdown: &str) -> impl Iterator<Item = Event<'_>> {
    Parser::new_ext(markdown, Options::ENABLE_TABLES).filter_map(|event| match event {
        Event::Html(text) | Event::InlineHtml(text) => Some(Event::Text(text)),
        Event::Start(Tag::HtmlBlock) => Some(Event::Start(Tag::Paragraph)),
        Event::End(TagEnd::HtmlBlock) => Some(Event::End(TagEnd::Paragraph)),
        Event::Start(Tag::Image { .. }) | Event::End(TagEnd::Image) => None,
        event => Some(event),
    })
}

/// The anchor of the heading with which these events begin.
fn anchor(events: &[Event<'_>]) -> String {
    let heading = events.iter().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
    let texts = heading.filter_map(|event| match event {
        Event::Text(text) | Event::Code(text) => Some(text.to_lowercase()),
        _ => None,
    });
    texts.collect::<String>().replace(|c: char| !c.is_alphanumeric() && !" _-".contains(c), "").replace(' ', "-")
}

/// The address of a link in the browser; `None` for the repository's other files, which the node does not have.
fn address(link: &str, depth: usize) -> Option<String> {
    if link.starts_with('#') || link.starts_with("https://") {
        return Some(link.to_owned());
    }
    let (file, fragment) = link.split_at(link.find('#').unwrap_or(link.len()));
    let topic = file.rsplit('/').next()?.strip_suffix(".md")?;
    (file.matches("../").count() <= depth).then(|| format!("/docs?page={topic}{fragment}"))
}
