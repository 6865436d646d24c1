//! Finds the pages of the manual in a checkout.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The file of each page, by topic.
pub fn pages(checkout: &Path) -> BTreeMap<String, PathBuf> {
    let mut pages = BTreeMap::new();
    let mut folders = vec![checkout.join("node/docs")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            match entry.file_name().to_string_lossy().strip_suffix(".md") {
                Some(topic) => assert_eq!(pages.insert(topic.to_owned(), entry.path()), None, "one page for a topic"),
                None => folders.push(entry.path()),
            }
        }
    }
    pages
}

/// The text of the page with this topic.
pub fn read(checkout: &Path, topic: &str) -> String {
    std::fs::read_to_string(pages(checkout).get(topic).expect(topic)).expect(topic)
}
