//! Types README.md from top to bottom on three fresh hosts. `.ci/jobs/tests` runs its two lines for a checkout.

use crate::cookbook::read;
use crate::testbed::newcomer::Newcomers;
use crate::testbed::proxy::open_proxy;

/// The lines of all blocks that the reader types.
fn typed_lines() -> Vec<String> {
    let text = read("README.md").replace("\\\n", "");
    let blocks = text.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let lines = blocks.flat_map(|(language, block)| {
        block.lines().filter_map(move |line| if language == "sh" { Some(line) } else { line.strip_prefix("$ ") })
    });
    lines.filter(|line| !line.starts_with("cargo ")).map(str::to_owned).collect()
}

/// Types the line that starts a node on every host, and the words of the first node into the others.
fn start_plain_nodes(users: &Newcomers, line: &str) {
    let command = line.split('#').next().unwrap_or_default();
    for screen in &users.screens {
        screen.enter(&format!("{command}; echo the node has ended: $?"));
    }

    let words = users.shown_after(0, "  rc-node join ");
    for host in 1..users.screens.len() {
        users.shown_after(host, "this device is alone in its cluster");
        users.screens[host].enter(&words);
        users.shown_after(host, "this device is in a cluster with");
    }
    users.lan.all_see_all();
}

fn type_readme(users: &Newcomers, lines: &[String]) {
    let first = &users.lan.hosts[0];
    first.run("mkdir -p job/photos");
    first.write("job/Makefile", "test:\n\tls photos >tested\n");
    // ImageMagick reads a file by its content.
    first.write("job/photos/a.jpg", "P1 2 1 0 1\n");
    users.type_line(0, "cd job", &[]);

    let setup = lines.iter().position(|line| line.starts_with("rc-node setup ")).expect("a line with setup");
    start_plain_nodes(users, &lines[0]);
    // These are typed into a second terminal.
    let shown = Vec::from_iter(lines[1..setup].iter().map(|line| first.run(line))).join("\n");
    assert!(["499500", "barn", "cellar"].iter().all(|word| shown.contains(word)), "{shown}");

    for (host, screen) in users.screens.iter().enumerate() {
        screen.press("C-c");
        screen.shows("the node has ended: 0");
        users.type_line(host, &lines[setup], &[]);
    }
    users.lan.all_see_all();

    for line in &lines[setup + 1..] {
        users.type_line(0, line, &[]);
    }
    assert_eq!(first.run("cat job/tested"), "a.jpg");
}

#[test]
fn the_readme_is_short_and_its_job_is_a_tested_recipe() {
    let (readme, recipe) = (read("README.md"), read("node/docs/guides/cookbook/recipe-photos.md"));
    assert!(readme.lines().count() <= 120, "{} lines", readme.lines().count());
    let job = readme.split("```").filter_map(|block| block.strip_prefix("console\n")).nth(2).expect("a job");
    assert!(job.contains("--with") && recipe.contains(job.trim_end()), "{job}");
}

#[test]
#[ignore = "needs root, the tools of a LAN, make and tmux"]
fn a_newcomer_types_the_lines_that_need_no_internet() {
    rc_rig::needs!(Program("make"));
    let users = Newcomers::new(3);
    let mut lines = typed_lines();
    lines.retain(|line| !line.contains("--with") || line.contains("--with local "));
    type_readme(&users, &lines);
}

mod public_sources {
    use super::*;

    #[test]
    #[ignore = "downloads software from conda-forge"]
    fn a_newcomer_types_all_lines_with_the_public_sources() {
        let users = Newcomers::new(3);
        users.lan.hosts[1..].iter().for_each(|host| host.hide("micromamba"));
        let (mut proxy, variable) = open_proxy(&users.lan);
        users.type_line(0, &format!("export {variable}"), &[]);

        type_readme(&users, &typed_lines());
        users.lan.hosts[0].run("grep -a JFIF job/small/a.jpg >/dev/null");
        proxy.wait().expect("it was a child");
    }
}
