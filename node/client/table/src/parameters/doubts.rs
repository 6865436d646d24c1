//! Names cells that a command will probably misread. They still become tasks, because only their user knows.

use super::ParameterTable;
use crate::cells::{is_formatted_number, is_number, with_decimal_point};
use crate::placeholders::folded;

/// The words with which spreadsheets begin a row of sums.
const TOTALS: [&str; 8] = ["total", "totals", "grand total", "sum", "summe", "gesamt", "合计", "总计"];

/// The cells of one column that a placeholder names.
#[derive(Default)]
struct ColumnSurvey {
    numbers: usize,
    /// The first row with a cell that is doubtful in any column, and the reason.
    odd: Option<(usize, &'static str)>,
    /// The first row with other text.
    text: Option<usize>,
    /// With decimal commas: the first row with a cell such as `1.125`, and whether any cell has such a comma.
    ambiguous: Option<usize>,
    has_comma: bool,
}

impl ColumnSurvey {
    /// A doubt about a point. Only a column of numbers with decimal commas shows that its points separate thousands.
    fn point(&self, is_numeric: bool) -> Option<(usize, &'static str)> {
        let why = match (is_numeric, self.has_comma) {
            (true, false) => "--decimal-comma takes a point before three digits for a separator of thousands",
            (false, true) => "its point stays, because not all of the column are numbers with decimal commas",
            _ => return None,
        };
        Some((self.ambiguous?, why))
    }
}

/// At most one notice for each column in use, and one for a row of sums.
pub(super) fn of(table: &ParameterTable) -> Vec<String> {
    let used = table.columns.iter().filter(|(column, _)| table.placeholders.values().any(|(used, _)| used == column));
    let mut surveys: Vec<_> = used.map(|(column, name)| (*column, name, ColumnSurvey::default())).collect();
    for index in 0..table.count() {
        let row = table.row(index);
        let written = if table.is_numeric.is_some() { table.written_cells(index) } else { Vec::new() };
        for (column, name, survey) in &mut surveys {
            if let Some(cell) = written.get(*column).filter(|cell| with_decimal_point(cell).is_some()) {
                survey.has_comma |= cell.contains(',');
                survey.ambiguous = survey.ambiguous.or((cell.contains('.') && !cell.contains(',')).then_some(index));
            }
            match row.cell(*column) {
                cell if cell.parse::<f64>().is_ok() => survey.numbers += usize::from(is_number(cell)),
                cell => match reason(cell, name) {
                    Some(why) => survey.odd = survey.odd.or(Some((index, why))),
                    None => survey.text = survey.text.or(Some(index)),
                },
            }
        }
    }

    let notice = |(column, name, survey): (usize, &String, ColumnSurvey)| {
        let text = survey.text.filter(|_| survey.numbers * 2 > table.count());
        let point = table.is_numeric.as_ref().and_then(|is_numeric| survey.point(is_numeric[column]));
        let (index, why) = point.or(survey.odd).or(text.map(|index| (index, "most other rows have a number")))?;
        let cell: String = table.row(index).cell(column).chars().take(40).collect();
        Some(format!("{}: {{{name}}} is passed as {cell:?}; {why}", table.place(index)))
    };

    let mut notices: Vec<_> = surveys.into_iter().filter_map(notice).collect();
    let last = table.count() - 1;
    if table.row(last).cells.iter().any(|cell| TOTALS.contains(&folded(cell).trim_end_matches(':'))) {
        notices.push(format!("{}: this looks like a row of totals, and becomes a task, too", table.place(last)));
    }
    notices
}

fn reason(cell: &str, name: &str) -> Option<&'static str> {
    Some(match cell {
        "" => "the cell is empty",
        _ if cell == name => "the row seems to repeat the names of the columns",
        _ if cell == "#N/A" || (cell.starts_with('#') && cell.ends_with(['!', '?'])) => {
            "this is an error of the spreadsheet"
        }
        _ if !is_formatted_number(cell) => return None,
        _ if cell.contains(',') && with_decimal_point(cell).is_some() => match cell.split_once(',') {
            Some((whole, rest)) if rest.len() == 3 && !whole.contains('.') => {
                "if its comma separates thousands, save the column without it; if it is a decimal point, add --decimal-comma"
            }
            _ => "if its comma is a decimal point, add --decimal-comma",
        },
        _ => "few programs read a number in this format",
    })
}
