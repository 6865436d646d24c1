//! The manual, for devices without Internet. `rc-node help` prints its pages, and the node serves them to browsers. Does
//! not know what they say.

#![forbid(unsafe_code)]

#[cfg(test)]
mod html;
mod layout;
mod terminal;
#[cfg(test)]
mod tests;

pub use terminal::to_terminal;

/// A page of the manual.
pub struct ManualPage {
    /// The name of its file, without the ending.
    pub topic: &'static str,
    /// Its source.
    pub markdown: &'static str,
    /// The output of `build.rs`.
    deflated_html: &'static [u8],
}

impl ManualPage {
    /// The page with this topic.
    pub fn find(topic: &str) -> Option<&'static Self> {
        PAGES.iter().find(|page| page.topic == topic)
    }

    /// Its first heading.
    pub fn title(&self) -> &'static str {
        self.markdown.lines().next().unwrap_or_default().trim_start_matches(['#', ' '])
    }

    /// The page as a fragment of HTML, with anchors, and with links to `/docs`.
    pub fn html(&self) -> String {
        let bytes = miniz_oxide::inflate::decompress_to_vec(self.deflated_html).expect("the build script deflated it");
        String::from_utf8(bytes).expect("the build script deflated a string")
    }
}

macro_rules! pages {
    ($($topic:literal)+) => {
        &[$(ManualPage {
            topic: $topic,
            markdown: include_str!(concat!("../../docs/", $topic, ".md")),
            deflated_html: include_bytes!(concat!(env!("OUT_DIR"), "/", $topic, ".html.deflate")),
        },)+]
    };
}

/// All pages of `node/docs`, in the order in which they are listed.
pub static PAGES: &[ManualPage] = pages! {
    "getting-started"
    "configuration"
    "phone"
    "away-from-home"
    "laptop"
    "tasks"
    "running-commands"
    "retries"
    "requirements"
    "task-json"
    "conventions"
    "built-in-types"
    "task-types"
    "files"
    "software"
    "checkpoints"
    "secrets"
    "storage"
    "batches-and-flows"
    "sweeps"
    "schedules"
    "services"
    "placement"
    "owner-policy"
    "sandbox"
    "web-page"
    "watching"
    "notifications"
    "http-api"
    "python"
    "celery"
    "temporal"
    "assistants"
    "security"
    "troubleshooting"
    "upgrading"
    "glossary"
    "architecture"
    "figures"
    "retire-cluster"
};
