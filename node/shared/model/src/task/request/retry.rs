//! A task's retry policy in JSON.

use super::number::{InvalidRequest, seconds, word};
use rc_scheduler::{Backoff, CRASH_LIMIT_MAX, ErrorClass, RetryPolicy};
use serde::{Deserialize, Serialize};

pub(super) const RETRIES_MAX: u32 = 100;
const RETRIES_DEFAULT: u32 = 3;

/// When and how often a task is retried.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RetryRequest {
    /// Most attempts after the first one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(max = RETRIES_MAX)))]
    pub max_retries: Option<u32>,
    /// How the delay grows from one retry to the next.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff_strategy: Option<String>,
    /// The first delay, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 0, max = crate::conventions::SECONDS_MAX)))]
    pub base_delay: Option<f64>,
    /// The longest delay, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 0, max = crate::conventions::SECONDS_MAX)))]
    pub max_delay: Option<f64>,
    /// The error classes that are retried.
    #[serde(alias = "retryable_errors", skip_serializing_if = "Option::is_none")]
    pub retry_on: Option<Vec<String>>,
    /// Most attempts that may be lost with their device; 0 for no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(max = CRASH_LIMIT_MAX)))]
    pub crash_limit: Option<u32>,
}

/// Converts the policy for the scheduler. `of_requirements` is `max_retries` in its other place.
pub(super) fn retry(asked: RetryRequest, of_requirements: Option<u32>) -> Result<RetryPolicy, InvalidRequest> {
    let default = RetryPolicy::default();
    let max_retries = match (asked.max_retries, of_requirements) {
        (Some(one), Some(other)) if one != other => {
            return Err(InvalidRequest::new(
                "retry.max_retries",
                format!("is {one}, but `requirements.max_retries` is {other}; give only one of them"),
            ));
        }
        (one, other) => one.or(other).unwrap_or(RETRIES_DEFAULT),
    };

    if max_retries > RETRIES_MAX {
        return Err(InvalidRequest::new(
            "max_retries",
            format!("{max_retries} is out of range; it must be 0 to {RETRIES_MAX}"),
        ));
    }

    let backoff = asked.backoff_strategy.map_or(Ok(default.backoff), |strategy| {
        word("retry.backoff_strategy", &strategy, Backoff::ALL, Backoff::from_word, Backoff::word)
    })?;
    let retry_on = asked
        .retry_on
        .map(|classes| {
            let class = |class: &String| {
                word("retry.retry_on", class.trim(), ErrorClass::ALL, ErrorClass::from_word, ErrorClass::word)
            };
            classes.iter().map(class).collect::<Result<_, _>>()
        })
        .transpose()?;

    Ok(RetryPolicy {
        max_retries,
        backoff,
        base_delay: seconds("retry.base_delay", asked.base_delay, false)?.unwrap_or(default.base_delay),
        max_delay: seconds("retry.max_delay", asked.max_delay, false)?.unwrap_or(default.max_delay),
        retry_on,
        crash_limit: crash_limit(asked.crash_limit)?.unwrap_or(default.crash_limit),
    })
}

fn crash_limit(asked: Option<u32>) -> Result<Option<u32>, InvalidRequest> {
    match asked {
        Some(limit) if limit > CRASH_LIMIT_MAX => Err(InvalidRequest::new(
            "retry.crash_limit",
            format!("{limit} is out of range; it must be 1 to {CRASH_LIMIT_MAX}, or 0 for no limit"),
        )),
        asked => Ok(asked),
    }
}
