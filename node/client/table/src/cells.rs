//! Tells numbers from text in the ways that spreadsheets write both.

/// Spaces that spreadsheets put between thousands.
const SPACES: [char; 2] = ['\u{a0}', '\u{202f}'];

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether programs read the cell as a finite number.
pub(crate) fn is_number(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit()) && cell.parse::<f64>().is_ok()
}

/// Whether the cell is a number in JSON, too, unlike `007` and `.5`.
pub(crate) fn is_json_number(cell: &str) -> bool {
    is_number(cell) && serde_json::from_str::<serde_json::Number>(cell).is_ok()
}

/// `1234.5` for `1.234,5`; `None` if the cell is not a number of that style.
pub(crate) fn with_decimal_point(cell: &str) -> Option<String> {
    let (whole, fraction) = cell.split_once(',').map_or((cell, None), |(whole, fraction)| (whole, Some(fraction)));
    let digits = whole.trim_start_matches(['-', '+']);
    let groups: Vec<_> = digits.split(|c| c == '.' || c == ' ' || SPACES.contains(&c)).collect();
    let (first, thousands) = groups.split_first()?;
    let is_grouped = first.len() <= 3 && !first.starts_with('0') && thousands.iter().all(|group| group.len() == 3);
    let mut plain = whole[..whole.len() - digits.len()].to_owned() + &groups.concat();
    plain.extend(fraction.into_iter().flat_map(|fraction| [".", fraction]));
    (groups.iter().all(|group| is_digits(group)) && (thousands.is_empty() || is_grouped) && is_number(&plain))
        .then_some(plain)
}

/// Whether the cell is a number as a spreadsheet shows it to people: `1,5`, `−3`, `(3)`, `3-`, `5%`, `$5`.
pub(crate) fn is_formatted_number(cell: &str) -> bool {
    let is_format = |c: char| ",−(%$€£".contains(c) || SPACES.contains(&c) || (c.is_numeric() && !c.is_ascii());
    cell.contains(char::is_numeric)
        && cell.chars().all(|c| c.is_numeric() || is_format(c) || ".-+) eE".contains(c))
        && (cell.contains(is_format) || cell.ends_with('-'))
}

/// Whether a spreadsheet might evaluate the cell (OWASP, "CSV Injection"). A number with a sign is harmless.
pub(crate) fn is_formula(cell: &str) -> bool {
    let text = cell.trim_start_matches(|c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}');
    let is_signed_number = text.starts_with(['-', '+']) && is_number(&text.trim_end_matches('%').replace(',', ""));
    text.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']) && !is_signed_number
}
