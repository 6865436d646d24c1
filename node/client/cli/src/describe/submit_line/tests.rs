//! Lines of `submit` and their meanings.

use super::*;
use clap::{Args, Command, FromArgMatches};

/// Commas separate the words of `line`.
fn parsed(line: &str) -> SubmitArgs {
    let grammar = SubmitArgs::augment_args(Command::new("submit").no_binary_name(true));
    SubmitArgs::from_arg_matches(&grammar.try_get_matches_from(line.split(',')).unwrap()).unwrap()
}

/// The task type with its input, the program, or the error.
fn meaning(line: &str) -> String {
    let mut args = parsed(line);

    match interpret(&mut args, line.split(',').map(OsString::from)) {
        Err(error) => error.in_one_line(),
        Ok(()) if args.is_program() => format!("run {}", args.argv.join(",")),
        Ok(()) => [args.task_type.as_slice(), args.payload.as_slice(), &args.param].concat().join(" "),
    }
}

#[test]
fn words_after_a_type_are_its_input() {
    for (line, expected) in [
        ("echo,hello,--wait,world", r#"echo message="hello world""#),
        ("echo,3.10,--wait", r#"echo message="3.10""#),
        ("echo,let,a=1", r#"echo message="let a=1""#),
        ("echo,--,-n", r#"echo message="-n""#),
        ("echo,a=1,b=2", "echo a=1 b=2"),
        (r#"echo,{"n":1}"#, r#"echo {"n":1}"#),
        ("sleep,5,--wait", "sleep duration=5"),
        ("sleep,--wait,5s", "sleep duration=5s"),
        ("python_eval,x=6; x*7", r#"python_eval expression="x=6; x*7""#),
        (r#"python_eval,"a""#, r#"python_eval expression="\"a\"""#),
        (r#"python_eval,{"a":1}"#, r#"python_eval expression="{\"a\":1}""#),
        ("python_eval,expression=1", "python_eval expression=1"),
        ("http_request,http://nas/?a=b,method=HEAD", "http_request method=HEAD url=http://nas/?a=b"),
        ("command,command=ls -l", "command command=ls -l"),
        ("fib,n=50", "fib n=50"),
    ] {
        assert_eq!(meaning(line), expected);
    }
}

#[test]
fn a_program_follows_two_dashes_or_is_quoted() {
    for (line, expected) in [
        ("--,echo,--wait,5", "run echo,--wait,5"),
        ("--,./build", "run ./build"),
        ("--here,--,make", "run make"),
        ("du -sh . | cut -f1", "run sh,-c,du -sh . | cut -f1"),
        ("--,ls|wc", "run sh,-c,ls|wc"),
        ("command,uptime", "run uptime"),
        ("command,--,ls,-l", "run ls,-l"),
        ("command,A=1 env", "run sh,-c,A=1 env"),
        ("--script,a.py,--,b c", "run b c"),
    ] {
        assert_eq!(meaning(line), expected);
    }
}

#[test]
fn a_single_word_is_a_task_type() {
    assert_eq!(meaning("uptime"), "uptime");
    assert_eq!(meaning("--wait,--,uptime"), "uptime");
    assert_eq!(meaning("--here,-p,command=ls,--,command"), "command command=ls");
    assert_eq!(meaning("--with,image:a,--,command"), "command");
}

#[test]
fn an_unclear_line_is_refused() {
    for (line, expected) in [
        ("echo,hi,--wait,30s", "--wait=30s"),
        ("sleep,1,--wait,30", "--wait=30"),
        ("--wait,30s,--,ls,-l", "--wait=30s"),
        ("echo,a,-p,message=b", "would replace message=b"),
        ("echo,{},--payload,1", "given twice"),
        ("sleep,1,2", "rc-node submit sleep 5"),
        ("ehco,hi", "rc-node submit echo hi"),
        ("ls -l,/tmp", "rc-node submit 'ls -l /tmp'"),
        ("make,test", "rc-node submit --wait -- make test"),
        ("--file,a.json,ls -l", "need a task type"),
        ("echo,--all", "need a program"),
        ("-t,10:00,job.sh", "--timeout"),
        ("-p,gpu,job.sh", "--tag"),
    ] {
        assert!(meaning(line).contains(expected), "{line}: {}", meaning(line));
    }
}

#[test]
fn only_a_refused_line_may_be_read_as_a_program() {
    let is_kept = |line: &str| is_complete(&parsed(line), &Vec::from_iter(line.split(',').map(OsString::from)));

    for line in
        ["uptime", "make,CC=gcc,--wait", "sort,-o,json", "fib,-p,n=1", "fib,--,n=1", "ls -l,--wait", "a,--script,s"]
    {
        assert!(is_kept(line), "{line}");
    }
    for line in ["make,test", "./job.sh", "mkdir,-p,out", "ls,-d", "--here,make", "bash,-e,job.sh"] {
        assert!(!is_kept(line), "{line}");
    }
    for word in ["echo", "command", "30s", "1:00:00", "A=1", "ls -l", "{}", ""] {
        assert!(!may_be_program(word), "{word}");
    }
}
