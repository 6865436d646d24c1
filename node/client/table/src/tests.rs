//! Tests of tables in both directions. Python's csv module and the system's shells are the oracles.

use crate::*;
use serde_json::{Value, json};
use std::io::Write;
use std::process::{Command, Stdio};

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// The commands for a table and its notices, or the error.
fn sweep(bytes: &[u8], argv: &[&str], has_decimal_commas: bool) -> Result<(Vec<Vec<String>>, String), String> {
    let argv = words(argv);
    let command = SweepCommand { argv: &argv, options: Vec::new(), has_decimal_commas };
    let table = ParameterTable::read("f", bytes.to_vec(), &command).map_err(|error| error.why)?;
    let commands: Result<_, _> = (0..table.count()).map(|index| table.row(index).argv(&argv)).collect();
    Ok((commands.map_err(|error| error.why)?, table.notices.join("\n")))
}

fn lines(bytes: &[u8], word: &str) -> Result<String, String> {
    sweep(bytes, &[word], false).map(|(commands, _)| commands.concat().join(" "))
}

fn python(args: &[&str], input: &[u8]) -> Value {
    let mut command = Command::new("python3");
    command.args(["-X", "utf8", "-c", include_str!("oracle.py")]).args(args);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("Python is installed");
    child.stdin.take().unwrap().write_all(input).unwrap();
    serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap()
}

fn written(tasks: Vec<TaskResult>, format: ResultFormat) -> String {
    let mut bytes = Vec::new();
    ResultTable::new(&tasks).write(format, &mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}

fn task(parameters: &Value, output: &str) -> TaskResult {
    let extra = json!({"metadata": {"parameters": parameters}}).to_string();
    TaskResult { output: output.to_owned(), ..TaskResult::of_task(&extra, "{}") }
}

#[test]
#[ignore = "needs Python"]
fn tables_that_python_writes_are_read_and_those_that_we_write_are_read_by_python() {
    rc_rig::needs!(Python);
    let mut cells = Vec::new();
    for case in python(&["write", "1"], b"").as_array().unwrap() {
        let (bytes, names, rows): (Vec<u8>, Vec<String>, Vec<Vec<String>>) =
            serde_json::from_value(json!([case["bytes"], case["names"], case["rows"]])).unwrap();
        let argv: Vec<_> = names.iter().map(|name| format!("{{{name}}}")).collect();
        let read = sweep(&bytes, &argv.iter().map(String::as_str).collect::<Vec<_>>(), false);
        assert_eq!(read.map(|(commands, _)| commands).as_ref(), Ok(&rows), "{:?}", String::from_utf8_lossy(&bytes));
        cells.extend(rows.concat());
    }
    assert!(cells.len() > 10_000);
    for (format, separator) in [(ResultFormat::Csv, ","), (ResultFormat::Tsv, "\t")] {
        let text = written(cells.iter().map(|cell| task(&json!([["p", cell]]), "")).collect(), format);
        let rows: Vec<Vec<String>> = serde_json::from_value(python(&["read", separator], text.as_bytes())).unwrap();
        assert_eq!(rows.len(), cells.len() + 1);
        for (row, cell) in rows[1..].iter().zip(&cells) {
            let is_marked = row[0] == format!("'{cell}") && cell.trim_start().starts_with(['=', '-']);
            assert!(
                row.len() == 6 && (is_marked || (row[0] == *cell && !cell.trim_start().starts_with('='))),
                "{row:?}"
            );
        }
    }
}

#[test]
fn untidy_tables_give_the_same_commands() {
    for text in [
        "a,b\r1,x y\r2,z",
        "a\n\nA ,\"B\",,\n 1, \"x y\" ,,\n  \n,,,\n2,z\n",
        "\"Runs\" of 2024\nDate:;today\nb;a;c\nx y;1;,\nz;2\n",
        "\"sep=:\"\na:b\n1:x y\n2:z\n",
        "```csv\na|b\n1|x y\n2|z\n```\n",
        ",a,c,c,b\n0,1,,,x y\n1,2,a,b,z\n",
    ] {
        assert_eq!(lines(text.as_bytes(), "{a}={b}").as_deref(), Ok("1=x y 2=z"), "{text:?}");
    }
    assert_eq!(lines(b"a\n0,5\n1;2\n", "{a}").as_deref(), Ok("0,5 1;2"), "one column has no separator");
    assert_eq!(lines("\"gro\u{308}ße\nmm\",a,A\n1,2,3".as_bytes(), "{Größe mm}{a}{A}").as_deref(), Ok("123"));
}

#[test]
fn mistakes_are_named_with_their_line() {
    for (bytes, word, expected) in [
        (&b"rate;n\n0,5;1,5\n"[..], "{rat}", "f:1: {rat} names no column; did you mean `rate`?"),
        (b"0.5,red\n0.7,blue\n", "{rate}", "f:1: {rate} names no column, and this row has numbers instead of names"),
        (b"rate,2024\n1,2\n", "{rat}", "f:1: {rat} names no column; did you mean `rate`?"),
        (b"a,b\n1,2\n", "{}", "f:1: the command names no column"),
        (b"T\na,b,a\n1,2,3\n", "{a}", "f:2: {a} names the columns 1 and 3"),
        (b"a,b\n\"1\r\n\",2\n0,5,2\n", "{a}", "f:4: the table has 2 columns, but this row has 3"),
        (b"a,b\n1,2\nThe end\n", "{b}", "f:3: the table has 2 columns, but this row has 1"),
        (b"a,b\n1,\"2\n3,4\n", "{a}", "f:2: a quote is never closed"),
        (b"a,b\n1,\"2\n3,\"4\"\n", "{a}", "f:2: a cell goes on after its closing quote"),
        (b"a,b\n", "{a}", "f has no rows"),
        (b"", "{a}", "f has no rows"),
        (
            b"a\n\xc2\xe8\xf2\xe8\n",
            "{a}",
            "f:2: the byte 0xC2 is not UTF-8, and the text does not look like Windows-1252",
        ),
        (
            b"a\n\xc3\xb6\n\xf6\n",
            "{a}",
            "f:3: the byte 0xF6 is not UTF-8, and the text does not look like Windows-1252",
        ),
        (b"PK\x03\x04\x14\0\x06\0\x08\0\x01\x02\xf6", "{a}", "f: this is a binary file, not text"),
    ] {
        assert_eq!(lines(bytes, word), Err(expected.to_owned()));
    }
}

#[test]
fn guesses_and_doubtful_cells_get_a_notice() {
    for (bytes, expected) in [
        (&b"a\nGr\xf6\xdfe\n"[..], "f:2: read as Windows-1252, because it is not UTF-8; if \"Größe\" is wrong"),
        (b"Title\na\n1\n", "f:2: the table begins here"),
        (b"a;b\n1;1\n0,5;1\n", "f:3: {a} is passed as \"0,5\"; if its comma is a decimal point, add --decimal-comma"),
        (b"a,b\n\"12,500\",0.5\n", "if its comma separates thousands"),
        (b"b,a,\n1,2,\n0,5,3\n", "f:3: a cell lies behind the last named column"),
        (b"a\n5%\n", "few programs"),
        (b"a\n#DIV/0!\n", "an error of the spreadsheet"),
        (b"a,b\n,1\n", "the cell is empty"),
        (b"a\nkg\n1\n2\n", "f:2: {a} is passed as \"kg\"; most other rows have a number"),
        (b"b,a\nx,1\nTotal,1\n", "f:3: this looks like a row of totals"),
    ] {
        let (_, notices) = sweep(bytes, &["{a}"], false).unwrap();
        assert!(notices.contains(expected), "{notices}");
    }
    assert_eq!(sweep(b"sep=;\na;b;c\n-1e3;x;0,5\n2;2024-01-02;\n", &["{a}{b}"], false).unwrap().1, "");
    let (commands, notices) = sweep(b"a;b\n-1.234,5;1.234\n2.000;v2\n1,5E-3;0,5\n", &["{a}", "{b}"], true).unwrap();
    assert_eq!(commands.concat(), ["-1234.5", "1.234", "2000", "v2", "1.5E-3", "0.5"], "{notices}");
}

#[test]
fn a_point_that_may_mean_two_things_gets_a_notice() {
    let notices =
        |cells: &str| sweep(format!("a;b\n{}", cells.replace(' ', ";\n")).as_bytes(), &["{a}"], true).unwrap().1;
    assert!(notices("500 1.125").starts_with("f:3: {a} is passed as \"1125\"; --decimal-comma takes a point"));
    assert!(notices("1,5 1.000 2.5").starts_with("f:3: {a} is passed as \"1.000\"; its point stays"));
    assert_eq!(["1,5 1.000", "0.125 1.125", "500 1000"].map(notices), [""; 3]);
}

#[test]
fn braces_of_other_programs_stay() {
    let word = r#"{f/.} {f//} {#} {{f}} {{x}} {"k":{"f":{f}}} ${x} {print $1} x{3} {a..z} {a,b} {}"#;
    let expected = r#"{#} d 1 {f} {x} {"k":{"f":d/{#}.c}} ${x} {print $1} x{3} {a..z} {a,b} {}"#;
    assert_eq!(lines(b"f\nd/{#}.c\n", word).as_deref(), Ok(expected));
}

#[cfg(unix)]
#[test]
fn a_shell_runs_no_part_of_a_cell() {
    let script = "printf '[%s]' {a} \"<{a}\" '>{a}' \"$(printf %s {a})\" $(( {n} + 1 ))";
    for cell in ["a b", "$(echo ran)", "`echo ran`", "';echo ran;'", "\";echo ran;\"", "*", "\\", "a\nb", "", "-1"] {
        let table = format!("a,n\n\"{}\",-3\n", cell.replace('"', "\"\""));
        for shell in [&["sh", "-c"][..], &["env", "A=1", "bash", "-euo", "pipefail", "-c", "--"], &["sh", "-ce"]] {
            let argv = sweep(table.as_bytes(), &[shell, &[script]].concat(), false).unwrap().0.remove(0);
            let said = Command::new(&argv[0]).args(&argv[1..]).output().unwrap();
            assert_eq!(
                String::from_utf8_lossy(&said.stdout),
                format!("[{cell}][<{cell}][>{cell}][{cell}][-2]"),
                "{argv:?}"
            );
        }
    }
    let table = b"a\nx[$(echo ran)]\n";
    for script in
        ["echo $(( (1 + (2)) + {a} ))", "eval echo {a}", "bash -c 'echo {a}'", "cat <<E\n{a}\nE", "[[ {a} -eq 1 ]]"]
    {
        assert!(
            sweep(table, &["bash", "-c", script], false).unwrap_err().starts_with("f:2: the shell could run"),
            "{script}"
        );
    }
    assert!(sweep(table, &["cmd.exe", "/C", "echo", "{a}"], false).is_err());
    for argv in [&["sh", "-c", "echo \"$1\"", "sh", "{a}"][..], &["bash", "run.sh", "-c", "{a}"]] {
        assert_eq!(sweep(table, argv, false).unwrap().0[0].last().unwrap(), "x[$(echo ran)]");
    }
}

#[test]
fn fields_of_outputs_become_columns() {
    let tasks = || {
        let row = |rate: &str, output| task(&json!([["rate", rate], ["error", "007"]]), output);
        vec![
            row("-0.50", "{\n \"rate\": 1, \"m\": {\"loss\": NaN, \"all\": [1, 2]}\n}\n"),
            row("", "epoch 1\n{\"=x\": \"@NaN\", \"m\": {\"loss\": -1e-3}}\n"),
            row("2", "{broken}\n"),
        ]
    };
    let expected = "rate,parameter.error,status,device,output.rate,m.loss,m.all,'=x,output,error,task_id\n\
                    -0.50,007,,,1,NaN,\"[1,2]\",,,,\n,007,,,,-1e-3,,'@NaN,epoch 1,,\n2,007,,,,,,,{broken},,\n";
    assert_eq!(written(tasks(), ResultFormat::Csv), expected);
    let lines = written(tasks(), ResultFormat::Jsonl);
    assert!(lines.starts_with(r#"{"rate":-0.50,"parameter.error":"007","status":null,"#), "{lines}");
    let rows: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!([&rows[0]["m.all"], &rows[1]["=x"], &rows[1]["rate"]], [&json!([1, 2]), &json!("@NaN"), &Value::Null]);
    assert_eq!(serde_json::from_str::<Value>(&written(tasks(), ResultFormat::Json)).unwrap(), json!(rows));
}

#[test]
fn a_formula_becomes_text_and_a_number_stays() {
    for cell in ["=1+1", "+A1", "-2+3", "@SUM(A1)", " =1", "\t=1", "\r=1", "-inf", "＝1", "-1e5*A1"] {
        assert!(cells::is_formula(cell), "{cell:?}");
    }
    for cell in ["-5", "+1.5e-3", "-0,5", "-.5", "-5%", "a=1", ""] {
        assert!(!cells::is_formula(cell), "{cell:?}");
    }
}

#[test]
fn tasks_without_parameters_show_the_words_that_differ() {
    let task = |n: &str| TaskResult::of_task("", &json!({"argv": ["factor", n, "-v"]}).to_string());
    assert!(written(vec![task("6"), task("7")], ResultFormat::Csv).ends_with("\n6,,,,,\n7,,,,,\n"));
    assert!(written(vec![task("6")], ResultFormat::Csv).ends_with("\nfactor 6 -v,,,,,\n"));
}

#[test]
fn outputs_with_fields_of_their_own_do_not_make_a_square_table() {
    let text: String = ["a\n".to_owned()].into_iter().chain((0..10_000).map(|n| format!("{n}\n"))).collect();
    let (commands, _) = sweep(text.as_bytes(), &["{a}"], false).unwrap();
    let own_field =
        |argv: &Vec<String>| TaskResult { output: format!("{{\"{}\":1}}", argv[0]), ..TaskResult::default() };
    let text = written(commands.iter().map(own_field).collect(), ResultFormat::Csv);
    assert!(text.len() < 30 * 10_000 && text.ends_with(",,\"{\"\"9999\"\":1}\",,\n"), "a column for each task");
}
