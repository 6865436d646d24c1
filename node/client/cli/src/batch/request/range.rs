//! The numbers of `--array`.

use crate::error::CliError;

/// Numbers at equal distances.
pub(super) struct NumberRange {
    first: u64,
    step: u64,
    pub(super) count: usize,
    /// Shorter numbers begin with zeros.
    digits: usize,
}

impl NumberRange {
    /// Parses `1-1000`, `0-90:10` or `7`. As in a shell, all numbers of `001-100` have three digits.
    pub(super) fn parse(text: &str) -> Result<Self, CliError> {
        let wrong =
            || CliError::usage(format!("--array {text:?} is not a range"), "write e.g. --array 1-1000, or 0-90:10");
        let (range, step) = match text.split_once(':') {
            Some((range, step)) => (range, step.parse::<u64>().ok().filter(|step| *step > 0).ok_or_else(wrong)?),
            None => (text, 1),
        };
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let first = first.trim();
        let last = last.trim();
        let has_zeros = [first, last].iter().any(|text| text.len() > 1 && text.starts_with('0'));
        let digits = if has_zeros { first.len().max(last.len()) } else { 0 };
        let number = |text: &str| text.parse::<u64>().map_err(|_| wrong());
        let first = number(first)?;
        let last = number(last)?;
        let steps = last.checked_sub(first).ok_or_else(wrong)? / step;
        Ok(Self { first, step, count: usize::try_from(steps).unwrap_or(usize::MAX).saturating_add(1), digits })
    }

    pub(super) fn get(&self, index: usize) -> String {
        format!("{:01$}", self.first + index as u64 * self.step, self.digits)
    }
}
