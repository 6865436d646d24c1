//! Reads and writes kept traces: small, readable files that describe a run and fail again when the defect they are
//! about returns.

use crate::scenario::Scenario;
use ron::ser::PrettyConfig;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

/// Version of the file format.
const VERSION: u32 = 1;
/// Extension of the files.
const ENDING: &str = "trace";

/// A scenario and the defect that it shows.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct RegressionCase {
    version: u32,
    /// The defect, in words.
    pub about: String,
    /// The invariant that it broke.
    pub breaks: String,
    /// The mutation that makes it break again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without: Option<String>,
    /// The run.
    pub scenario: Scenario,
}

impl RegressionCase {
    /// A trace of a run that breaks an invariant.
    #[must_use]
    pub const fn new(about: String, breaks: String, without: Option<String>, scenario: Scenario) -> Self {
        Self { version: VERSION, about, breaks, without, scenario }
    }

    /// Parses the text of a trace.
    ///
    /// # Errors
    /// The syntax error and its position.
    pub fn parse(text: &str) -> Result<Self, String> {
        let regression: Self = ron::from_str(text).map_err(|error| error.to_string())?;
        if regression.version != VERSION {
            return Err(format!(
                "its format has version {}; this simulator reads version {VERSION}",
                regression.version
            ));
        }
        let devices = regression.scenario.devices.len();
        if devices == 0 || devices > 60 {
            return Err(format!("it has {devices} devices; 1 to 60 are possible"));
        }
        if let Some(script) = regression.scenario.scripts.values().find(|script| script.device >= devices) {
            return Err(format!(
                "a task is submitted at device {}, but there are only {devices} devices",
                script.device
            ));
        }
        Ok(regression)
    }

    /// The text of the trace, with one device, task or fault per line.
    ///
    /// # Panics
    /// Never: every part of it can be serialized.
    #[must_use]
    pub fn text(&self) -> String {
        let form = PrettyConfig::new().depth_limit(3).indentor("  ");
        let text = ron::ser::to_string_pretty(self, form).expect("numbers, words and lists can be written");
        format!("// A trace for the simulator: cargo sim --replay FILE\n{text}\n")
    }

    /// Reads a trace from a file.
    ///
    /// # Errors
    /// The file cannot be read, or its text is wrong.
    pub fn read(file: &Path) -> Result<Self, String> {
        let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
        Self::parse(&text).map_err(|error| format!("{}: {error}", file.display()))
    }

    /// Writes the trace to a file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, file: &Path) -> Result<(), String> {
        fs::write(file, self.text()).map_err(|error| format!("{}: {error}", file.display()))
    }
}

/// The traces that are kept with this crate.
///
/// # Errors
/// The directory or one of its files cannot be read.
pub fn kept() -> Result<Vec<(PathBuf, RegressionCase)>, String> {
    let room = room();
    let entries = fs::read_dir(&room).map_err(|error| format!("{}: {error}", room.display()))?;
    let mut files: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|ending| ending == ENDING));
    files.sort();
    files.into_iter().map(|file| RegressionCase::read(&file).map(|regression| (file, regression))).collect()
}

/// The file name for a trace, made from the description of its defect.
#[must_use]
pub fn file_name(about: &str) -> String {
    let words: String = about.chars().filter(|c| !"',".contains(*c)).collect();
    format!("{}.{ENDING}", words.replace(|c: char| !c.is_ascii_alphanumeric(), "-"))
}

fn room() -> PathBuf {
    crate::source_dir().join("regressions")
}
