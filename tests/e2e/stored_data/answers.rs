//! Reads the answers that a release has given, and compares today's with them.
//!
//! `## DIRECTORY (needs PART): TITLE` begins a scene, and `$ LINE` a question. The lines below are its answer.

use serde_json::Value;

/// The questions about one kind of stored data.
pub struct Scene {
    pub directory: String,
    pub needs: Option<String>,
    pub title: String,
    pub questions: Vec<Question>,
}

/// A shell line, and its output with the program of the release.
pub struct Question {
    pub line: String,
    pub answer: String,
}

impl Scene {
    pub fn all_of(release: &str) -> Vec<Self> {
        let text = std::fs::read_to_string(format!("{}/{release}.txt", super::CASES)).expect("the answers");
        text.split("\n## ").skip(1).map(Self::parse).collect()
    }

    fn parse(text: &str) -> Self {
        let mut lines = text.lines();
        let (name, title) = lines.next().and_then(|heading| heading.split_once(": ")).expect("a heading");
        let (directory, needs) = match name.strip_suffix(')').and_then(|name| name.split_once(" (needs ")) {
            Some((directory, needs)) => (directory, Some(needs.to_owned())),
            None => (name, None),
        };

        let mut questions = Vec::new();
        for line in lines {
            match line.strip_prefix("$ ") {
                Some(line) => questions.push(Question { line: line.to_owned(), answer: String::new() }),
                None => questions.last_mut().expect("a question comes first").answer += &format!("{line}\n"),
            }
        }

        Self { directory: directory.to_owned(), needs, title: title.to_owned(), questions }
    }
}

impl Question {
    /// Text must be equal. JSON may have more fields than the recorded answer.
    pub fn is_answered_by(&self, output: &str) -> bool {
        if !self.line.ends_with("-o json") {
            return output == self.answer;
        }

        let recorded = serde_json::from_str(&self.answer).expect("JSON");
        serde_json::from_str(output).is_ok_and(|today| contains(&today, &recorded))
    }
}

fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(_), Value::Object(fields)) => fields.iter().all(|(key, value)| contains(&whole[key], value)),
        (Value::Array(all), Value::Array(items)) => {
            all.len() == items.len() && all.iter().zip(items).all(|(whole, part)| contains(whole, part))
        }
        _ => whole == part,
    }
}

#[test]
fn an_answer_may_gain_fields_but_lose_nothing() {
    let question = Question { line: "attic ps -o json".to_owned(), answer: r#"[{"a": {"b": 1}}]"#.to_owned() };

    assert!(question.is_answered_by(r#"[{"a": {"b": 1, "c": 2}, "d": 3}]"#));
    for output in [r#"[{"a": {"b": 2}}]"#, r#"[{"a": {}}]"#, r#"[{"a": {"b": 1}}, {"a": {"b": 1}}]"#, "[]", ""] {
        assert!(!question.is_answered_by(output), "{output}");
    }
}
