//! Combines the lists after `:::`. A combination is one name, in which a NUL character separates the values.

use crate::system::file_name;
use std::ffi::{OsStr, OsString};

/// The combination of two values or combinations.
pub fn joined(first: &OsStr, second: &OsStr) -> OsString {
    [first, second].join(OsStr::new("\0"))
}

/// The values in these combinations.
pub fn split(names: &[OsString]) -> Vec<OsString> {
    let values = names.iter().flat_map(|name| name.as_encoded_bytes().split(|byte| *byte == 0));
    values.map(|value| file_name(value.to_vec())).collect()
}

/// All combinations of one value from each list. The last list changes fastest.
pub fn combinations(lists: Vec<Vec<OsString>>) -> impl Iterator<Item = OsString> {
    let count = lists.iter().map(Vec::len).fold(1, usize::saturating_mul);
    (0..count).filter_map(move |number| nth_combination(&lists, number))
}

/// The combination with this number; `None` if there are no lists.
fn nth_combination(lists: &[Vec<OsString>], mut number: usize) -> Option<OsString> {
    let mut combination: Option<OsString> = None;
    for list in lists.iter().rev() {
        let value = &list[number % list.len()];
        number /= list.len();
        combination = Some(match combination {
            Some(later) => joined(value, &later),
            None => value.clone(),
        });
    }
    combination
}
