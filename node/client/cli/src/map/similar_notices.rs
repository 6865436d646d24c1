//! Recognises notices that say the same about different files, so that a terminal shows each once for a job.

use std::collections::{BTreeMap, BTreeSet};

/// Most notices that are remembered.
const KNOWN_MAX: usize = 200;
/// Most further files that are named for a notice.
const NAMED_MAX: usize = 3;

/// The commands that have had one notice, by the names of their files.
struct NoticeSubjects {
    /// The notice as it was shown.
    text: String,
    first: String,
    latest: String,
    named: Vec<String>,
    unnamed: usize,
}

/// The notices so far, by their words without numbers and names of files.
#[derive(Default)]
pub(super) struct SimilarNotices(BTreeMap<String, NoticeSubjects>);

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty())
}

impl SimilarNotices {
    /// Counts a notice about the command for the file `name`. Returns whether another command has had the same.
    pub(super) fn is_repeated(&mut self, name: &str, text: &str) -> bool {
        let own = BTreeSet::from_iter(words(name));
        let key = Vec::from_iter(words(text).filter(|word| !own.contains(word))).join(" ");
        let Some(known) = self.0.get_mut(&key) else {
            if self.0.len() < KNOWN_MAX {
                let subjects = NoticeSubjects {
                    text: text.to_owned(),
                    first: name.to_owned(),
                    latest: name.to_owned(),
                    named: Vec::new(),
                    unnamed: 0,
                };
                self.0.insert(key, subjects);
            }
            return false;
        };

        // A notice that is equal to the letter is about the whole job.
        if known.latest != name && known.text != text {
            name.clone_into(&mut known.latest);
            if known.named.len() < NAMED_MAX {
                known.named.push(name.to_owned());
            } else {
                known.unnamed += 1;
            }
        }
        known.first != name
    }

    /// Names the files whose notices were not shown, and begins anew.
    pub(super) fn end(&mut self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for NoticeSubjects { first, named, unnamed, .. } in std::mem::take(&mut self.0).into_values() {
            if !named.is_empty() {
                let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };
                lines.insert(format!("the same as for {first}: {}{more}", named.join(", ")));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_file_shows_a_notice_and_the_others_are_counted() {
        let mut notices = SimilarNotices::default();
        for stem in ["one", "two", "x 3", "4", "five"] {
            let name = format!("{stem}.wav");
            for text in [
                &format!("{name}: not fetched: {stem}{}.log", stem.len()),
                &format!("{name} is a link"),
                "nas is older",
            ] {
                assert_eq!(notices.is_repeated(&name, text), stem != "one", "{text}");
            }
        }

        assert!(!notices.is_repeated("six.wav", "six.wav: not fetched: core"));
        assert_eq!(Vec::from_iter(notices.end()), ["the same as for one.wav: two.wav, x 3.wav, 4.wav and 1 more"]);
    }
}
