//! Turns the rows of a spreadsheet's table into commands, and the results of tasks into a table. Knows neither nodes nor
//! terminals.

#![forbid(unsafe_code)]

mod cells;
mod encoding;
mod output;
mod parameters;
mod placeholders;
mod records;
mod results;
#[cfg(test)]
mod tests;

pub use parameters::{ParameterTable, SweepCommand, SweepRow};
pub use results::{ResultFormat, ResultTable, TaskResult, TaskResults};

/// Why a table cannot become commands.
#[derive(Debug)]
#[non_exhaustive]
pub struct SweepError {
    /// The mistake and its place.
    pub why: String,
    /// The step that helps.
    pub hint: String,
}

impl SweepError {
    fn new(why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { why: why.into(), hint: hint.into() }
    }
}

/// The fuzz target: reads the bytes as a table and as a task's output. Every line of JSON that results must be valid.
pub fn fuzz_tables(bytes: &[u8]) {
    let argv = ["sh", "-c", "echo {a} '{a/.}'", "{#}"].map(String::from);
    let command = SweepCommand { argv: &argv, options: Vec::new(), has_decimal_commas: bytes.len().is_multiple_of(2) };
    let mut results = vec![TaskResult { output: String::from_utf8_lossy(bytes).into_owned(), ..TaskResult::default() }];
    if let Ok(table) = ParameterTable::read("table", bytes.to_vec(), &command) {
        for row in (0..table.count().min(100)).map(|index| table.row(index)) {
            drop(row.argv(&argv));
            let extra = format!("{{\"metadata\":{}}}", row.metadata().map_or("{}".to_owned(), |json| json.to_string()));
            results.push(TaskResult::of_task(&extra, ""));
        }
    }
    let table = ResultTable::new(&results);
    let mut json = Vec::new();
    drop((table.write(ResultFormat::Csv, &mut std::io::sink()), table.write(ResultFormat::Json, &mut json)));
    assert!(serde_json::from_slice::<serde::de::IgnoredAny>(&json).is_ok(), "{}", String::from_utf8_lossy(&json));
}
