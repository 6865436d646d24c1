//! The answers that one job has got. An answer never changes once it is noted, so copies of a record can be merged.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use rc_node_base::locks::locked;
use rc_scheduler::BlobHash;

use crate::facts::{DirListing, ViewAnswer, ViewFact, ViewQuestion};
use crate::wire::ViewFailure;

/// Limit on the answers of one job, which are all in memory.
pub(crate) const ANSWERS_MAX: usize = 100_000;
/// Limit on the bytes that one job reads of the origin's files.
pub(crate) const READ_BYTES_MAX: u64 = 16 << 30;

#[derive(Default)]
struct RecordState {
    answers: HashMap<ViewQuestion, ViewAnswer>,
    /// The questions in the order of their answers, which is about the order in which a command needs them.
    order: Vec<ViewQuestion>,
    /// For each content, a question that it answers.
    sources: HashMap<BlobHash, ViewQuestion>,
    read_bytes: u64,
    listings: HashMap<BlobHash, Arc<DirListing>>,
}

/// The record of one job, on its origin or on a worker.
#[derive(Default)]
pub(crate) struct JobRecord(Mutex<RecordState>);

impl JobRecord {
    pub(crate) fn answer(&self, question: &ViewQuestion) -> Option<ViewAnswer> {
        locked(&self.0).answers.get(question).cloned()
    }

    /// Notes an answer unless the question has one. Returns whether it is new.
    pub(crate) fn note(&self, (question, answer): ViewFact) -> Result<bool, ViewFailure> {
        let mut state = locked(&self.0);
        if state.answers.contains_key(&question) {
            return Ok(false);
        }

        let bytes = if let ViewAnswer::Piece { bytes, .. } = answer { bytes } else { 0 };
        if state.order.len() >= ANSWERS_MAX || state.read_bytes.saturating_add(bytes) > READ_BYTES_MAX {
            return Err(ViewFailure::OverLimit);
        }

        state.read_bytes += bytes;
        state.sources.extend(answer.content().map(|hash| (hash, question.clone())));
        state.order.push(question.clone());
        state.answers.insert(question, answer);
        Ok(true)
    }

    pub(crate) fn facts(&self) -> Vec<ViewFact> {
        let state = locked(&self.0);
        state.order.iter().map(|question| (question.clone(), state.answers[question].clone())).collect()
    }

    /// The facts for those of the questions that have an answer.
    pub(crate) fn facts_for(&self, questions: &[ViewQuestion]) -> Vec<ViewFact> {
        let state = locked(&self.0);
        let fact = |question: &ViewQuestion| Some((question.clone(), state.answers.get(question)?.clone()));
        questions.iter().filter_map(fact).collect()
    }

    /// A question whose answer names this content.
    pub(crate) fn source_of(&self, hash: BlobHash) -> Option<ViewQuestion> {
        locked(&self.0).sources.get(&hash).cloned()
    }

    /// A listing that has been decoded before.
    pub(crate) fn listing(&self, hash: BlobHash) -> Option<Arc<DirListing>> {
        locked(&self.0).listings.get(&hash).cloned()
    }

    pub(crate) fn keep_listing(&self, hash: BlobHash, listing: DirListing) -> Arc<DirListing> {
        Arc::clone(locked(&self.0).listings.entry(hash).or_insert_with(|| Arc::new(listing)))
    }

    /// Frees the memory of the decoded listings.
    pub(crate) fn drop_listings(&self) {
        locked(&self.0).listings = HashMap::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(index: u64, bytes: u64) -> ViewFact {
        (ViewQuestion::Piece("/a".into(), index), ViewAnswer::Piece { hash: BlobHash([1; 32]), bytes, version: 0 })
    }

    #[test]
    fn the_first_answer_stays() {
        let record = JobRecord::default();
        assert_eq!(record.note(piece(0, 5)), Ok(true));
        assert_eq!(record.note(piece(0, 6)), Ok(false));
        assert_eq!(record.facts(), [piece(0, 5)]);
    }

    #[test]
    fn a_runaway_reader_meets_a_limit() {
        let record = JobRecord::default();
        assert_eq!(record.note(piece(0, READ_BYTES_MAX)), Ok(true));
        assert_eq!(record.note(piece(1, 1)), Err(ViewFailure::OverLimit));

        let noted = (1..).take_while(|index| record.note(piece(*index, 0)).is_ok()).count();
        assert_eq!(noted + 1, ANSWERS_MAX);
    }
}
