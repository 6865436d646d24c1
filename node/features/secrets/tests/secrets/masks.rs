//! Values are hidden in the forms in which programs print them, wherever the output is cut into chunks.

use rc_node_secrets::OutputMask;

/// The masked text, which must be the same for chunks of every length.
fn masked(values: &[&str], text: &str) -> String {
    let mask = OutputMask::new(values);
    let whole = mask.whole(text.as_bytes());
    for length in 1..=text.len() {
        let mut mask = mask.clone();
        let mut out: Vec<u8> = text.as_bytes().chunks(length).flat_map(|chunk| mask.push(chunk)).collect();
        out.extend(mask.finish());
        assert_eq!(out, whole, "{text:?} in chunks of {length}");
    }
    String::from_utf8(whole).unwrap()
}

#[test]
fn variants_of_a_value_are_hidden() {
    let pem = "-----BEGIN-----\nfirst0line0abc\nxy==\n";
    for (value, text, expected) in [
        ("hunter2", "a hunter2 b hunter2hunter2 hunter", "a *** b ****** hunter"),
        ("hunter2\n", "hunter2 hunter2\n", "*** ***\n"),
        (" hunter2\r\n", "[hunter2]", "[***]"),
        (pem, pem, "***\n"),
        (pem, "-----BEGIN-----\r\nfirst0line0abc\r\nxy==\r\n", "***\r\n"),
        ("a=1\r\nb=2\r\n", "a=1\nb=2\n", "***\n"),
        (pem, "-----BEGIN----- first0line0abc xy==", "***"),
        (pem, r#"{"key": "-----BEGIN-----\nfirst0line0abc\nxy==\n"}"#, r#"{"key": "***\n"}"#),
        (pem, "2: first0line0abc\n3: xy==", "2: ***\n3: xy=="),
        ("p@ss/w\"rd", r#"https://me:p%40ss%2Fw%22rd@host "p@ss/w\"rd""#, r#"https://me:***@host "***""#),
        ("it's", r"+ login 'it'\''s'", "+ login '***'"),
        ("0123456789abcdef", "killed at 0123456789ab", "killed at ***"),
        ("0123456789abcdef", "count: 012", "count: 012"),
        ("abab", "aababab.", "a***."),
    ] {
        assert_eq!(masked(&[value], text), expected, "{value:?}");
    }
    assert_eq!(masked(&["abc", "abcdef", "efgh"], "abc abcdefgh abcd"), "*** *** ***d");
}

#[test]
fn output_is_held_back_only_while_it_may_begin_a_value() {
    let mut mask = OutputMask::new(&["hunter2"]);
    assert_eq!(mask.push(b"prompt: "), b"prompt: ");
    assert_eq!(mask.push(b"a hunt"), b"a ");
    assert_eq!(mask.push(b"er\n"), b"hunter\n");
    assert_eq!(mask.push(b"hunter2"), b"***");
}

#[test]
fn generated_texts_lose_exactly_the_bytes_of_their_values() {
    let mut state = 1_u64;
    let mut word = |length_max: u64| {
        let mut next = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % below
        };
        (0..=next(length_max)).map(|_| ['a', 'b', 'c'][next(3) as usize]).collect::<String>()
    };
    for _ in 0..500 {
        let (values, text) = ([word(4), word(6)], word(30));
        let covers = |at: usize, value: &String| {
            (0..=at).any(|start| at < start + value.len() && text[start..].starts_with(value.as_str()))
        };
        let left = text.char_indices().filter(|(at, _)| !values.iter().any(|value| covers(*at, value)));
        let left: String = left.map(|(_, letter)| letter).collect();
        assert_eq!(masked(&[&values[0], &values[1]], &text).replace('*', ""), left, "{values:?} in {text}");
    }
}
