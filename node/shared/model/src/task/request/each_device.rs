//! `each_device` in a request: a task that runs once on each device. Does not know the devices.

use super::number::{InvalidRequest, scaled};
use crate::conventions::SECONDS_MAX;
use serde::{Deserialize, Serialize};

/// `true`, or an object that says more.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "write true, or an object with `later_seconds` or `rolling`")]
pub enum EachDeviceRequest {
    /// On those that are here now, all at once.
    Plain(bool),
    /// In another way.
    How(EachDevice),
}

/// How the devices take part.
#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct EachDevice {
    /// Devices that are away run the task when they return, within this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 0, max = SECONDS_MAX)))]
    pub later_seconds: Option<f64>,
    /// At most so many at once; after a failure, the others do not begin.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub rolling: Option<u32>,
}

impl EachDeviceRequest {
    /// Checks the request; `None` for a task that runs on one device.
    pub fn read(self) -> Result<Option<EachDevice>, InvalidRequest> {
        let how = match self {
            Self::Plain(false) => return Ok(None),
            Self::Plain(true) => EachDevice::default(),
            Self::How(how) => how,
        };
        scaled("each_device.later_seconds", how.later_seconds, SECONDS_MAX, 1.0)?;
        if how.rolling == Some(0) {
            return Err(InvalidRequest::new("each_device.rolling", "0 is out of range; write at least 1"));
        }
        if how.rolling.is_some() && how.later_seconds.is_some() {
            let why = "cannot be combined with `later_seconds`: the others would wait for a device that is away";
            return Err(InvalidRequest::new("each_device.rolling", why));
        }
        Ok(Some(how))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_forms_are_read() {
        let read = |text: &str| {
            let request = serde_json::from_str::<EachDeviceRequest>(text).map_err(|error| error.to_string())?;
            request.read().map_err(|error| error.to_string())
        };
        assert_eq!((read("false"), read("true")), (Ok(None), Ok(Some(EachDevice::default()))));
        let rolling = EachDevice { rolling: Some(2), ..EachDevice::default() };
        assert_eq!(read(r#"{"rolling": 2}"#), Ok(Some(rolling)));
        for (text, why) in [
            ("1", "write true, or an object"),
            (r#"{"roling": 2}"#, "write true, or an object"),
            (r#"{"rolling": 0}"#, "at least 1"),
            (r#"{"later_seconds": -1}"#, "later_seconds"),
            (r#"{"rolling": 1, "later_seconds": 60}"#, "cannot be combined"),
        ] {
            assert!(read(text).is_err_and(|error| error.contains(why)), "{text}");
        }
    }
}
