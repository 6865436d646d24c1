//! The manual, for devices without Internet. `rc-node help` prints its pages, and the node serves them to browsers. Does
//! not know what they say.

/// A page: its topic, and its text in Markdown.
pub(crate) type Page = (&'static str, &'static str);

macro_rules! pages {
    ($($topic:literal)+) => { &[$(($topic, include_str!(concat!("../../docs/", $topic, ".md"))),)+] };
}

/// All pages of `node/docs`, in the order in which they are listed.
pub(crate) static PAGES: &[Page] = pages! {
    "getting-started"
    "configuration"
    "phone"
    "tasks"
    "task-types"
    "files"
    "batches-and-flows"
    "schedules"
    "placement"
    "owner-policy"
    "sandbox"
    "web-page"
    "watching"
    "http-api"
    "python"
    "celery"
    "temporal"
    "assistants"
    "security"
    "troubleshooting"
    "upgrading"
    "architecture"
    "figures"
    "retire-cluster"
};

/// The heading of a page.
pub(crate) fn title(text: &str) -> &str {
    text.lines().next().unwrap_or_default().trim_start_matches(['#', ' '])
}
