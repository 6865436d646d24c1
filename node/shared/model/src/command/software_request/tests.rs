//! Tests the entries of a request.

use super::*;
use crate::command::result::MissingSoftware;

#[test]
fn spelling_order_and_repetition_make_no_difference() {
    let typed = [
        "pip: Pillow [XMP, tests] (<12 , >= 10) ;python_version<'3.14'and(os.name=='posix')",
        "Python >= 3.10, <3.14",
        "conda-forge::ffmpeg",
        " ffmpeg",
        "libblas=*=*openblas",
        "pip-constraint:Typing_Extensions<5",
        "pip:ruamel.yaml",
    ];
    let request = SoftwareRequest::parse(typed).unwrap();
    assert_eq!(request.conda(), ["ffmpeg", "libblas=*=*openblas", "python>=3.10,<3.14"]);
    let pillow = r#"pillow[tests,xmp]<12,>=10; python_version < "3.14" and (os_name == "posix")"#;
    assert_eq!(request.pip(), [pillow, "ruamel-yaml"]);
    assert_eq!(request.constraints(), ["typing-extensions<5"]);
    assert_eq!(SoftwareRequest::parse(typed.iter().rev()).unwrap(), request);
    assert_eq!(SoftwareRequest::parse(request.entries()).unwrap(), request);
}

#[test]
fn refusals_name_the_entry_and_the_cause() {
    for (entry, why) in [
        ("", "must begin with the name"),
        ("--channel=x", "must begin with the name"),
        ("bioconda::samtools", "the only channel"),
        ("https://example.org/a.conda", "not given by URL or path"),
        ("./pkg", "not given by URL or path"),
        ("a.tar.bz2", "name of a file"),
        ("dev/requirements.txt", "write --with @dev/requirements.txt"),
        ("@requirements.txt", "only the flag"),
        ("numpy[channel=x]", "write pip:"),
        ("gem:rake", "the prefixes are"),
        ("python 3.13", "follows `=`"),
        ("python@3.13", "follows `=`"),
        ("ffmpeg,numpy", "an entry of its own"),
        ("python=3.13,numpy", "version is not valid"),
        ("python=3.13 numpy", "version is not valid"),
        ("python=", "version is not valid"),
        ("{{tasks.a.result}}", "placeholder"),
        ("pip:", "must begin with the name"),
        ("pip:-e x", "must begin with the name"),
        ("pip:a @ https://example.org/a.whl", "not given by URL or path"),
        ("pip:a-1-py3-none-any.whl", "not given by URL or path"),
        ("pip:.", "not given by URL or path"),
        ("pip:a=1.2", "write ==1.2"),
        ("pip:a\n--index-url=x", "follow an operator"),
        ("pip:a>=1.*", "not a version"),
        ("pip:a; os_name == 'x\n-i y'", "marker"),
        ("pip:a; python < '3'", "marker"),
        ("pip-constraint:a[b]", "cannot have extras"),
    ] {
        let error = SoftwareRequest::parse([entry]).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{entry:?}: ")) && error.contains(why), "{error}");
    }
    let many = SoftwareRequest::parse((0..=ENTRIES_MAX).map(|n| format!("p{n}"))).unwrap_err();
    assert!(many.to_string().starts_with("1001 packages"), "{many}");
}

#[test]
fn a_payload_is_read_for_its_software_alone() {
    let read = |json: &str| SoftwareRequest::of_payload(json.as_bytes()).map(|request| request.to_string());
    assert_eq!(read(r#"{"argv": 7, "with": ["pip:b", "a"]}"#).as_deref(), Ok("a pip:b"));
    for none in ["{}", r#"{"with": null}"#, r#"{"with": []}"#, r#"[["a"]]"#, "7"] {
        assert_eq!(read(none).as_deref(), Ok(""), "{none}");
    }
    for bad in [r#"{"with": "a"}"#, r#"{"with": ["a"], "with": ["b"]}"#, r#"{"with": ["{{tasks.a.result}}"]}"#] {
        assert!(read(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_missing_module_is_read_from_the_output_and_from_the_message() {
    use rc_node_guess::errors::python::missing_module;

    for (line, name) in [
        ("ModuleNotFoundError: No module named 'PIL'", "PIL"),
        ("E   ModuleNotFoundError: No module named 'numpy.old'", "numpy.old"),
        ("/usr/bin/python3: No module named pytest", "pytest"),
    ] {
        let read = MissingSoftware::in_message(&MissingModule::new(missing_module(line).unwrap()).message());
        assert_eq!(read, Some(MissingSoftware::Module(name.to_owned())));
    }
    assert_eq!(missing_module("warning: No module named 'a'"), None);
}
