//! A finding of `doctor`: what is wrong, and what to do about it.

use serde::Serialize;

/// One cause, with the way out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DoctorFinding {
    /// The area, as a word that stays the same: `firewall`, `clock`, …
    pub check: &'static str,
    /// Whether it keeps this device from being seen or from getting work, or a job from being done. Otherwise it is only worth knowing.
    pub problem: bool,
    /// The cause, in words.
    pub cause: String,
    /// The way out.
    pub advice: String,
}

impl DoctorFinding {
    /// A finding that makes `doctor` fail.
    pub fn problem(check: &'static str, cause: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { check, problem: true, cause: cause.into(), advice: advice.into() }
    }

    /// A finding that is only worth knowing.
    pub fn note(check: &'static str, cause: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { problem: false, ..Self::problem(check, cause, advice) }
    }
}

/// `attic`, `attic and pixel`, `attic, pixel and 3 more`.
pub(crate) fn names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    const SHOWN_MAX: usize = 4;
    let names: Vec<_> = names.into_iter().collect();
    match &names[..] {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [first @ .., last] if names.len() <= SHOWN_MAX => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} more", names[..SHOWN_MAX - 1].join(", "), names.len() - SHOWN_MAX + 1),
    }
}

#[cfg(test)]
mod tests {
    use super::names;

    #[test]
    fn many_names_are_counted() {
        assert_eq!((names([]).as_str(), names(["a"]).as_str(), names(["a", "b"]).as_str()), ("", "a", "a and b"));
        assert_eq!(names(["a", "b", "c", "d"]), "a, b, c and d");
        assert_eq!(names(["a", "b", "c", "d", "e"]), "a, b, c and 2 more");
    }
}
