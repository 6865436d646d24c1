//! The requests that schedules and templates store as they were written.

use serde_json::{Map, Value};

/// The fields of `requirements` and `retry` without a position: two came after 0.1.0, and one is an alias.
const WITHOUT_POSITION: [&str; 3] = ["cores", "gpu_maker", "retryable_errors"];

/// Names the values of a list, which 0.1.0 took in place of the object `requirements`, `retry` or `sandbox`. `names` are
/// the object's fields in their order. `None` if the list is too long.
pub(crate) fn fields_of_list(names: &[&str], values: Vec<Value>) -> Option<Map<String, Value>> {
    let mut names = names.iter().filter(|name| !WITHOUT_POSITION.contains(name));
    values.into_iter().map(|value| Some(((*names.next()?).to_owned(), value))).collect()
}

#[cfg(test)]
mod tests {
    use crate::task::request::TaskRequest;

    #[test]
    fn a_list_has_the_positions_of_the_first_releases() {
        let read = |fields: &str| {
            let task: TaskRequest = serde_json::from_str(&format!(r#"{{"task_type": "echo", {fields}}}"#)).unwrap();
            format!("{task:?}")
        };
        let listed = r#""retry": [5, null, null, null, null, 2], "sandbox": [true, null, [], null, null, null, 50],
            "requirements": [2, 4, null, null, null, null, null, ["a"], null, null, false, true, null, null, null, [],
                false, [], [], null, 7]"#;
        let named = r#""retry": {"max_retries": 5, "crash_limit": 2}, "sandbox": {"allow_network": true, "cpu_limit": 50},
            "requirements": {"min_cpu_cores": 2, "min_memory_gb": 4, "required_tags": ["a"], "requires_internet": true,
                "max_retries": 7}"#;
        assert_eq!(read(listed), read(named));
    }
}
