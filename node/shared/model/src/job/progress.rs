//! Estimates the time that a job still needs.

/// The seconds that the work that is `left` takes, at the pace at which the work that is `done` took `elapsed_seconds`.
/// Both amounts have the same unit: tasks, files, or shares of one task. `None` while nothing is done.
#[must_use]
pub fn seconds_left(done: f64, left: f64, elapsed_seconds: f64) -> Option<f64> {
    (done > 0.0).then(|| elapsed_seconds * left / done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_takes_as_long_as_the_pace_so_far_says() {
        assert_eq!(seconds_left(4.0, 2.0, 8.0), Some(4.0));
        assert_eq!(seconds_left(0.25, 0.75, 10.0), Some(30.0));
        assert_eq!(seconds_left(0.0, 5.0, 60.0), None);
    }
}
