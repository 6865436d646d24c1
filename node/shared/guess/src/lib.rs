//! All readers of a command's words and of its error output.
//!
//! rc-node cannot know what a command does before it runs, nor why it has failed. Yet `exec --in d/x.txt -- cat x.txt`
//! has to find its input, and `sh: 1: tool: not found` should move a command to a device with `tool`.
//! This crate has the guesses that such lines need. Its functions are pure: they get text, and read no file and no
//! variable. The caller compares a guess with the disk or the device, and words the message.
//!
//! Each guess is wrong for some program. Before you add one, look for a fact that can be observed: an exit code, a system
//! call, a flag such as `--here`. A new guess should only choose a hint. `tests/tidy/crates.rs` lists the crates that may
//! use this one.
//!
//! [`shell`] is the one reader of shell syntax.
//!
//! # From the words of a command
//!
//! | module | guess | may decide |
//! |---|---|---|
//! | [`shell`] | the line has syntax that only bash has | which shell runs it |
//! | [`shell::literal`] | the line only starts one program | that `map` skips the shell |
//! | [`shell::values`] | a placeholder stands in a script | how its value is quoted, or that it is refused |
//! | [`words::files`] | a word is a file or a directory, or follows `>>` | which empty directories go along or are made for uploaded files, which results are logs; the `--here` of `submit PROGRAM`; a notice |
//! | [`words::input_names`] | the command looks for `d/x.txt` at `x.txt`, or lists its directory | the paths of an input |
//! | [`words::links`] | a program notices links, or moves its input | whether `--data` is a link, a mount or a copy |
//! | [`words::map_line`] | the line lists a directory, or writes to `~` or `/tmp` | which files `map` sends and expects back; notices |
//! | [`words::paths`] | the command names a path | that an absolute path of an input is rewritten, that an input is shared; hints |
//! | [`words::program_intent`] | `mkdir`, `cp` or `git clone` is about to create a path | that `~/FOLDER` is unmounted first |
//! | [`words::programs`] | the command starts a program, certainly or perhaps | its device, which of the user's programs go along, and which missing ones a stub observes |
//! | [`words::programs`] | the command starts `timeout` or `kill` | that a kill is only suspected to be the device's |
//! | [`words::python`] | the command starts Python with these arguments | whether the active environment goes along |
//! | [`words::typed`] | one word is a line for the shell; a file needs an interpreter | that `submit` adds `sh -c` or an interpreter; hints |
//! | [`words::variables`] | the line reads a variable that it does not set; a service takes its port | a notice; whether a replica gets its declared port |
//!
//! # From its output
//!
//! | module | guess | may decide |
//! |---|---|---|
//! | [`errors::memory`] | a process was killed, or got no more memory | the suspected cause, and so another attempt |
//! | [`errors::missing_program`] | a shell has not found a program | another attempt elsewhere; that a pipeline fails despite its code 0 |
//! | [`errors::paths`] | a path is taken, on another mount, or outside git's repository | another attempt with other mounts |
//! | [`errors::paths`] | a path is missing or read-only | a hint; another device for an owner's handler |
//! | [`errors::python`] | Python lacks a module | a hint; the suspected cause |
//! | [`errors::surroundings`] | the CPU is too old, or the sandbox or Android has refused a call | a hint; the suspected cause |
//!
//! The crate `software` reads the errors of the package managers that it starts itself, but no user's command.

#![forbid(unsafe_code)]

pub mod errors;
pub mod shell;
pub mod words;
