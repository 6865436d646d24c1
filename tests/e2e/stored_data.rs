//! Data that any release has stored opens whole, and its open work goes on.
//!
//! Each release has filled the data directories of two devices, and has answered questions about them: see
//! `tests/cases/stored/fill.py`. These tests start today's program on the same files, and ask the same questions.

mod answers;
mod household;

use answers::Scene;
use household::Household;
use std::collections::BTreeSet;
use std::fs;

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cases/stored");

/// Asks the questions of the scenes that have these needs.
fn ask(release: &str, needs: Option<&str>, start: impl FnOnce(&mut Household)) {
    let scenes = Vec::from_iter(Scene::all_of(release).into_iter().filter(|scene| scene.needs.as_deref() == needs));
    if scenes.is_empty() {
        assert!(needs.is_some(), "{release} has no answers");
        return;
    }

    let mut household = Household::unpack(release);
    start(&mut household);

    for scene in scenes {
        for question in &scene.questions {
            let said = household.run(&scene.directory, &question.line);
            assert!(
                said.code == 0 && question.is_answered_by(&said.out),
                "{release}: {}\n$ {}\n---- the release has answered\n{}---- today, with exit code {}\n{}{}",
                scene.title,
                question.line,
                question.answer,
                said.code,
                said.out,
                said.err,
            );
        }
    }
}

macro_rules! releases {
    ($($test:ident: $release:literal,)*) => {
        const RELEASES: &[&str] = &[$($release),*];

        $(
            #[test]
            fn $test() {
                ask($release, None, Household::start);
            }
        )*
    };
}

releases! {
    of_the_first_0_1_0: "0.1.0+fd43b88",
    of_the_second_0_1_0: "0.1.0+b447ad51",
    of_0_2_0: "0.2.0",
    of_0_3_0: "0.3.0",
    of_0_4_0: "0.4.0",
    of_0_5_0: "0.5.0",
    of_0_6_0: "0.6.0",
    of_0_7_0: "0.7.0",
}

#[test]
fn each_archive_has_a_test() {
    let files = fs::read_dir(CASES).expect("the cases").flatten();
    let archives = files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".tar.gz")?.to_owned()));
    assert_eq!(BTreeSet::from_iter(archives), BTreeSet::from_iter(RELEASES.iter().map(ToString::to_string)));
}

/// The stored packages and programs are those for x86_64.
#[cfg(target_arch = "x86_64")]
#[test]
#[ignore = "needs sandbox level 2"]
fn software_and_images_need_no_source() {
    for release in RELEASES {
        ask(release, Some("software"), |household| {
            household.start();
            rc_rig::needs!(SandboxLevel(2, household.sandbox_level()));
        });
    }
}

#[cfg(target_arch = "x86_64")]
#[test]
#[ignore = "needs root and sandbox level 2"]
fn a_waiting_task_keeps_its_view() {
    for release in RELEASES {
        ask(release, Some("fuse"), |household| {
            household.start_with_fuse();
            rc_rig::needs!(SandboxLevel(2, household.sandbox_level()));
        });
    }
}
