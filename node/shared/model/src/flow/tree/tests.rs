use super::*;
use serde_json::json;

fn value(format: FlowFormat, text: &str) -> Value {
    DocumentNode::read(format, text).unwrap_or_else(|error| panic!("{text}: {error}")).to_value()
}

fn error(format: FlowFormat, text: &str) -> String {
    DocumentNode::read(format, text).expect_err(text).to_string()
}

#[test]
fn all_formats_give_the_same_tree() {
    let toml = "name = \"x\"\n[tasks.a]\nn = [1, 2.5, true]\nwhen = 2026-01-31\n[tasks.b]\nafter = [\"a\"]\n";
    let yaml =
        "name: x\ntasks:\n  a:\n    n: [1, 2.5, true]\n    when: 2026-01-31\n  b:\n    after:\n    - a # the first\n";
    let json = "{\"name\": \"x\", \"tasks\": {\"a\": {\"n\": [1, 2.5, true],\n\"when\": \"2026-01-31\"}, \"b\": {\"after\": [\"a\"]}}}";
    let expected =
        json!({"name": "x", "tasks": {"a": {"n": [1, 2.5, true], "when": "2026-01-31"}, "b": {"after": ["a"]}}});
    for (format, text) in [(FlowFormat::Toml, toml), (FlowFormat::Yaml, yaml), (FlowFormat::Json, json)] {
        assert_eq!(value(format, text), expected, "{text}");
        assert_eq!(FlowFormat::of("-", text), format, "{text}");
    }
    let node = DocumentNode::read(FlowFormat::Toml, toml).unwrap();
    let tasks = node.get("tasks").unwrap();
    let places: Vec<_> = tasks.fields().iter().map(|field| (field.name.as_str(), field.place.to_string())).collect();
    assert_eq!(places, [("a", "2:8".to_owned()), ("b", "5:8".to_owned())]);
    assert_eq!(tasks.get("b").unwrap().get("after").unwrap().place.to_string(), "6:9");
    let yaml = DocumentNode::read(FlowFormat::Yaml, yaml).unwrap();
    assert_eq!(yaml.get("tasks").unwrap().fields()[1].place.to_string(), "6:3");
    let json = DocumentNode::read(FlowFormat::Json, json).unwrap();
    assert_eq!(json.get("tasks").unwrap().get("a").unwrap().get("when").unwrap().place.to_string(), "2:9");
}

#[test]
fn file_names_take_precedence_over_content() {
    for (name, format) in [
        ("a.toml", FlowFormat::Toml),
        ("b.YML", FlowFormat::Yaml),
        ("c.yaml", FlowFormat::Yaml),
        ("d.json", FlowFormat::Json),
    ] {
        assert_eq!(FlowFormat::of(name, "{"), format);
    }
}

#[test]
fn errors_have_a_position() {
    assert!(error(FlowFormat::Toml, "a = 1\nb = = 2\n").starts_with("2:5: is not TOML: "));
    assert!(error(FlowFormat::Toml, "a = 1\na = 2\n").starts_with("2:1: is not TOML: "));
    assert!(error(FlowFormat::Yaml, "a: [1\nb: 2\n").contains(": is not YAML: "));
    assert_eq!(error(FlowFormat::Yaml, "a: 1\nb: 2\na: 3\n"), "3:1: `a` is defined twice");
    assert_eq!(error(FlowFormat::Yaml, "a: 1\n---\nb: 1\n"), "2:1: only one YAML document is allowed");
    assert!(error(FlowFormat::Json, "{\"a\": 1,\n \"b\": }").starts_with("2:7: is not JSON: "));
    assert_eq!(error(FlowFormat::Json, "{\"a\": 1,\n \"a\": 2}"), "2:7: `a` is defined twice");
    assert!(error(FlowFormat::Yaml, "a:\n\u{a0}\u{a0}b: 1").starts_with("2:1: has a no-break space"));
    assert!(error(FlowFormat::Toml, "a =\u{a0}1").ends_with("line 1 has a no-break space in place of a space"));
    assert!(error(FlowFormat::Toml, "a = 99999999999999999999").contains("out of range"));
}

#[test]
fn scalars_of_yaml() {
    let text =
        "[~, yes, 'true', 0o17, 0x1f, -3, +4, 1e3, .5, 1.2.3, 12a, \"7\", !!str 8, 18446744073709551615, .inf, -x, on]";
    let expected = json!([
        null,
        "yes",
        "true",
        15,
        31,
        -3,
        4,
        1000.0,
        0.5,
        "1.2.3",
        "12a",
        "7",
        "8",
        18_446_744_073_709_551_615_u64,
        ".inf",
        "-x",
        "on"
    ]);
    assert_eq!(value(FlowFormat::Yaml, text), expected);
    assert_eq!(
        value(FlowFormat::Yaml, "base: &b {x: 1}\nmore: [*b, *b]\n"),
        json!({"base": {"x": 1}, "more": [{"x": 1}, {"x": 1}]})
    );
}

/// The example of <https://yaml.org/type/merge.html>, in which all four tables are equal.
#[test]
fn merge_keys_are_expanded() {
    let text = "- &center {x: 1, y: 2}\n- &left {x: 0, y: 2}\n- &big {r: 10}\n- &small {r: 1}\n\
                - {x: 1, y: 2, r: 10}\n- {r: 10, <<: *center}\n- <<: [*center, *big]\n\
                - <<: [*big, *left, *small]\n  x: 1\n- {'<<': *big}\n";
    let read = value(FlowFormat::Yaml, text);
    assert!((4..8).all(|at| read[at] == json!({"x": 1, "y": 2, "r": 10})), "{read}");
    assert_eq!(read[8], json!({"<<": {"r": 10}}), "in quotes it is a name");
    assert_eq!(error(FlowFormat::Yaml, "<<: usual"), "1:5: `<<` merges tables, not a string");
    assert_eq!(
        error(FlowFormat::Yaml, "a: !include {b: 1}").split_once(' ').unwrap().1,
        "custom tags are not supported"
    );
}

#[test]
fn expanding_and_deep_files_are_rejected() {
    let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
    for n in 1..10 {
        let many = vec![format!("*a{}", n - 1); 10].join(", ");
        bomb.push_str(&format!("a{n}: &a{n} [{many}]\n"));
    }
    assert!(error(FlowFormat::Yaml, &bomb).contains("aliases expanded, the file is larger than 64 MiB"));
    let long = |count: usize| format!("[&a {}{}]", "x".repeat(1 << 20), ", *a".repeat(count));
    assert!(error(FlowFormat::Yaml, &long(30_000)).contains("larger than 64 MiB"));
    assert!(DocumentNode::read(FlowFormat::Yaml, &long(3)).is_ok());
    let deep = |open: &str, close: &str| format!("{}{}", open.repeat(100), close.repeat(100));
    assert!(error(FlowFormat::Yaml, &deep("[", "]")).contains("nested deeper"));
    assert!(error(FlowFormat::Json, &deep("[", "]")).contains("nested deeper"));
    let toml = error(FlowFormat::Toml, &format!("a = {}", deep("[", "]")));
    assert!(toml.contains("nested deeper") || toml.contains("is not TOML"), "{toml}");
    assert!(error(FlowFormat::Yaml, "a: &a [*a]").contains("alias"));
}

#[test]
fn positions_match_a_simple_count() {
    let text = format!("{}\n\n{}\nü", "aüb€c".repeat(200), "x".repeat(MARK_EVERY * 2 - 1));
    let lines = LineIndex::new(&text);
    for (byte, _) in text.char_indices().chain([(text.len(), ' ')]) {
        let before = &text[..byte];
        let line = before.rsplit('\n').next().unwrap_or(before);
        let expected = SourcePosition { line: before.matches('\n').count() + 1, column: line.chars().count() + 1 };
        assert_eq!(lines.of(byte), expected, "{byte}");
    }
    assert_eq!(LineIndex::new("").of(0), SourcePosition { line: 1, column: 1 });
    let full = "y".repeat(MARK_EVERY);
    assert_eq!(LineIndex::new(&full).of(MARK_EVERY), SourcePosition { line: 1, column: MARK_EVERY + 1 });
}

#[test]
fn invalid_yaml_is_refused_with_its_place_and_can_be_quoted() {
    for (invalid, place, quoted, expected) in [
        ("argv: [test, a, >=]", "1:17", "argv: [test, a, '>=']", json!({"argv": ["test", "a", ">="]})),
        ("run: echo \x1b[1m", "1:", r#"run: "echo \e[1m""#, json!({"run": "echo \x1b[1m"})),
        ("argv:\n- 'one\ntwo'", "2:", "argv:\n- 'one\n  two'", json!({"argv": ["one two"]})),
    ] {
        let refusal = error(FlowFormat::Yaml, invalid);
        assert!(refusal.starts_with(place) && refusal.contains("is not YAML"), "{refusal}");
        assert_eq!(value(FlowFormat::Yaml, quoted), expected, "{quoted}");
    }
}
