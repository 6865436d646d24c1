//! Reasons for people: why a task waits, what rules a device out, how an attempt ended. A reason stays a value until it
//! is printed, and `kind.rs` has the words for all of them. JSON carries both, so every client says the same.

mod attempt_end;
mod delay;
mod job_remarks;
mod kind;
mod past_suspension;
mod placement;
mod repetition;
#[cfg(test)]
mod tests;
mod view_obstacle;

pub use attempt_end::AttemptEnd;
pub use delay::DelayedStep;
pub use job_remarks::JobRemarks;
pub use kind::{ReasonKind, failed_attempt};
pub use past_suspension::PastSuspension;
pub use placement::nearest_words;
pub use repetition::Repetition;
pub use view_obstacle::{LeftOutDevice, ViewObstacle, ViewSurvey};

use serde::{Deserialize, Serialize};

/// A reason with its code, its parts and its words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct CodedReason {
    #[serde(flatten)]
    kind: Box<ReasonKind>,
    /// The reason in plain words, which may change between versions.
    text: String,
    /// A second reason that the user should know of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    also: Option<Box<CodedReason>>,
}

impl CodedReason {
    /// The reason as a value.
    #[must_use]
    pub fn kind(&self) -> &ReasonKind {
        &self.kind
    }

    /// The reason in the words of the node that gave it.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Changes the words, for example to put names in place of ids.
    #[must_use]
    pub fn map_text(self, change: impl FnOnce(String) -> String) -> Self {
        Self { text: change(self.text), ..self }
    }

    /// Adds a second reason. If there is one already, that one gets the new reason as its own second.
    #[must_use]
    pub fn and_also(self, also: ReasonKind) -> Self {
        let also = match self.also {
            Some(second) => second.and_also(also),
            None => also.into(),
        };
        Self { also: Some(Box::new(also)), ..self }
    }

    /// The files of a command of a named `map`, if this reason or a further one names them.
    #[must_use]
    pub fn files(&self) -> Option<&str> {
        match self.kind() {
            ReasonKind::ForFiles { files } => Some(files),
            _ => self.also.as_ref()?.files(),
        }
    }

    /// Says where and why a task is suspended, if that is the reason.
    #[must_use]
    pub fn suspension(&self) -> Option<String> {
        let ReasonKind::Suspended { device, why, .. } = self.kind() else { return None };
        Some(format!("suspended on {device}: {why}"))
    }

    /// The words for a command that has lost its work more than once, from this reason or the second one.
    #[must_use]
    pub fn lost_work(&self) -> Option<&str> {
        match self.kind() {
            ReasonKind::LostWork { .. } => Some(&self.text),
            _ => self.also.as_ref()?.lost_work(),
        }
    }
}

impl From<ReasonKind> for CodedReason {
    fn from(kind: ReasonKind) -> Self {
        Self { text: kind.words(), kind: Box::new(kind), also: None }
    }
}

/// The words of a coded reason, or else the text beside it.
pub fn words_or<'a>(cause: Option<&'a CodedReason>, text: &'a str) -> &'a str {
    cause.map_or(text, CodedReason::text)
}

/// Like [`words_or`], for a text that may be absent.
pub fn optional_words<'a>(cause: Option<&'a CodedReason>, text: Option<&'a String>) -> Option<&'a str> {
    cause.map(CodedReason::text).or(text.map(String::as_str))
}

/// Like [`words_or`], for a list.
pub fn listed_words<'a>(causes: &'a [CodedReason], texts: &'a [String]) -> Vec<&'a str> {
    match causes {
        [] => texts.iter().map(String::as_str).collect(),
        causes => causes.iter().map(CodedReason::text).collect(),
    }
}
