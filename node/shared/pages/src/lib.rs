//! The text of `node/docs`, for devices without Internet. Only the program depends on this crate, and hands
//! [`BuiltInManual`] to the command line and the server.

#![forbid(unsafe_code)]

#[cfg(test)]
mod html;
#[cfg(test)]
mod tests;

use rc_node_manual::{ManualPage, ManualText};

struct PageFile {
    topic: &'static str,
    markdown: &'static str,
    deflated_html: &'static [u8],
}

static FILES: &[PageFile] = &include!(concat!(env!("OUT_DIR"), "/files.rs"));

fn file(page: &ManualPage) -> &'static PageFile {
    FILES.iter().find(|file| file.topic == page.topic).expect("a test reads every page")
}

/// The pages as they were when the program was built.
pub struct BuiltInManual;

impl ManualText for BuiltInManual {
    fn markdown(&self, page: &ManualPage) -> &'static str {
        file(page).markdown
    }

    fn html(&self, page: &ManualPage) -> String {
        let bytes = miniz_oxide::inflate::decompress_to_vec(file(page).deflated_html);
        String::from_utf8(bytes.expect("the build script deflated it")).expect("the build script deflated a string")
    }
}
