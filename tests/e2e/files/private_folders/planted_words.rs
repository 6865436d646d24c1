//! Plants words in folders, volumes and variables, and searches for them in all that a guest can ask for or has stored.

use super::{household_after, household_with_share, meet};
use crate::trio::PATIENCE;
use data_encoding::BASE64;
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The start of each word. One of its three parts is aligned with base64, wherever the word stands.
const MARK: &str = "plantedplantedplanted";

/// Each line runs on the member in a new folder, where the file `word` and the variable `WORD` in `.env` have its word.
const PLANTS: &[(&str, &str)] = &[
    ("map", "rc-node map --here 'cat {} {} | tee {}.out' word"),
    ("detached", "rc-node map -d --here 'cat {} {} >{}.out' word || true"),
    ("pipe", "rc-node map --here --pipe cat <word"),
    ("batch", "echo word | rc-node batch submit --here --wait --each-line --in '{}' -- cat '{}'"),
    ("failed", "! rc-node exec --here --stdin word -- sh -c 'tee ~/left >&2; false'"),
    ("checkpoint", "rc-node exec --here --checkpoint state -- sh -c 'cat word word >state/word'"),
    ("volume", "! rc-node exec --volume notes:v --in word -- sh -c 'cp word v; cp word left; cat word; false'"),
    (
        "snapshot",
        "rc-node exec --volume old:v --in word -- cp word v
        rc-node exec --snapshot old:v --out dump -- sh -c 'cat v/word v/word | tee dump'",
    ),
    ("service", "rc-node serve add db --volume db:v --env-file .env -- sh -c 'echo $WORD; sleep 999'"),
    (
        "dump",
        "rc-node serve exec -i db sh -c 'cat >v/word' <word; rc-node serve exec db cat v/word
        rc-node serve exec db sh -c 'cat v/word; seq 400000; cat v/word' >/dev/null",
    ),
    ("variable", "rc-node exec $ON_MEMBER --env-file .env -- printenv WORD | cmp - word"),
    ("keyed", "rc-node exec $ON_MEMBER --idempotency-key once --env-file .env -- printenv WORD | cmp - word"),
    ("values", "rc-node map $ON_MEMBER --env-file .env 'printenv {}' ::: WORD | cmp - word"),
    (
        "agent",
        "rc-node map $ON_MEMBER --env-file .env 'test -f {} && printenv WORD' attic:$SHARE/granted.txt | cmp - word",
    ),
    (
        "schedule",
        "rc-node schedule add db @yearly $ON_MEMBER --env-file .env -- printenv WORD
        rc-node attach $(rc-node schedule run db) | cmp - word",
    ),
    ("upload", "rc-node blob put word"),
];

/// The values for the parameters of routes.
struct RouteValues {
    tasks: BTreeSet<String>,
    jobs: BTreeSet<String>,
    blobs: BTreeSet<String>,
}

impl RouteValues {
    /// All that the member has, also the hashes that no task tells.
    fn of(member: &Device) -> Self {
        let place = Workplace::new(member);
        let words = |script: &str| place.ok(script).split_whitespace().map(str::to_owned).collect();
        let hidden = "for type in task_schedule service_definition; do rc-node ps --type $type -o id; done";
        let jobs = member.get("/v1/batches").expect("an answer");
        let jobs = jobs.as_array().into_iter().flatten().filter_map(|job| job["batch_id"].as_str());
        Self {
            tasks: words(&format!("rc-node ps -o id; {hidden}")),
            jobs: jobs.map(str::to_owned).collect(),
            blobs: words(&format!("find '{}/blobs' | grep -oE '[0-9a-f]{{64}}'", member.dir.display())),
        }
    }

    fn paths(&self, route: &str) -> Vec<String> {
        let filled = |name, values: &BTreeSet<String>| values.iter().map(|value| route.replace(name, value)).collect();
        if route.contains("/tasks/{id}") {
            filled("{id}", &self.tasks)
        } else if route.contains("{id}") {
            filled("{id}", &self.jobs)
        } else if route.contains("{hash}") {
            filled("{hash}", &self.blobs)
        } else {
            vec![route.replace("{name}", "db").replace(['{', '}'], "")]
        }
    }
}

/// The answers of all routes that read, by their paths.
fn answers(device: &Device, values: &RouteValues) -> BTreeMap<String, String> {
    let api = device.api();
    let openapi = device.get("/openapi.json").expect("an answer");
    let routes = openapi["paths"].as_object().expect("the routes");

    let mut answers = BTreeMap::new();
    for (route, _) in routes.iter().filter(|(_, methods)| methods["get"].is_object()) {
        let query = match route.as_str() {
            "/v1/events" => "?follow=false",
            "/v1/tasks/{id}/workdir/file" => "?path=left",
            _ => "",
        };
        for path in values.paths(route) {
            let answer = api.call_with("GET", &format!("{path}{query}"), "Prefer: inline\r\n", "", PATIENCE);
            answers.insert(path.clone(), answer.expect(&path).body);
        }
    }

    let has_ended = |task: Value| task["status"] == "completed" || task["status"] == "failed";
    let ended: Vec<_> = values.tasks.iter().filter(|task| device.show(task).is_ok_and(has_ended)).collect();
    let results = api.call("POST", "/v1/wait", &json!({ "ids": ended }).to_string(), PATIENCE);
    answers.insert("/v1/wait".to_owned(), results.expect("an answer").body);
    answers
}

/// The answers and the files of a guest that have a word.
fn leaks(guest: &Device, values: &RouteValues) -> Vec<String> {
    let encoded = BASE64.encode(&MARK.as_bytes()[..6]);
    let mut answers = answers(guest, values);
    for route in ["/v1/blobs/", "/logs", "/result", "/v1/wait"] {
        let has_public = answers.iter().any(|(path, body)| path.contains(route) && body.contains("PUBLIC-WORD"));
        assert!(has_public, "{} reads a public task at {route}", guest.name);
    }
    answers.retain(|_, body| body.contains(MARK) || body.contains(&encoded));

    let search = format!("grep -rl -D skip -e {MARK} -e {encoded} '{}'", guest.dir.display());
    let files = Workplace::new(guest).run(&search).out;
    answers.into_keys().chain(files.lines().map(str::to_owned)).collect()
}

#[test]
#[ignore = "takes long"]
fn no_answer_and_no_file_of_a_guest_has_a_planted_word() {
    let ([share, _dir], mut all) = household_with_share();
    let variables = format!("SHARE='{}' ON_MEMBER='--only-device attic'", share.path().display());
    for (name, line) in PLANTS {
        let files = format!("echo {MARK}-{name} >word; echo WORD={MARK}-{name} >.env");
        Workplace::new(&all[0]).ok(&format!("{variables}; {files}\n{line}"));
    }
    let public = "mkdir open; echo PUBLIC-WORD >open/word; rc-node exec --only-device attic --in open -- cat open/word";
    Workplace::new(&all[0]).ok(public);

    let values = RouteValues::of(&all[0]);
    let of_member = answers(&all[0], &values);
    for (name, _) in PLANTS {
        assert!(of_member.values().any(|body| body.contains(&format!("{MARK}-{name}"))), "the member reads {name}");
    }
    assert_eq!(leaks(&all[1], &values), [""; 0]);

    // The other guest asks after the end of a replica, whose result has its output, and after a restart.
    Workplace::new(&all[0]).ok("rc-node serve restart db");
    all[0].kill();
    all[0].start();
    meet(&all);
    assert_eq!(leaks(&all[2], &RouteValues::of(&all[0])), [""; 0]);
}

#[test]
#[ignore = "needs root"]
fn the_home_and_the_variables_of_local_software_stay_with_the_origin() {
    let flags = ["--allow", "command"];
    let (dir, all) = household_after(&rc_rig::fuse::with_open_device(), &flags, &flags);
    let mut worker = crate::trio::device(&dir, "barn", &flags);
    worker.prefix = rc_rig::fuse::with_open_device();
    worker.join(all[0].say(&["invite", "--role", "worker"]).out.trim());
    worker.start();
    let see_all = || all.iter().chain([&worker]).all(|it| it.sees().len() == 4).then_some(()).ok_or_else(String::new);
    rc_rig::wait::until("they meet", PATIENCE, see_all);

    // The program and the variable are for the worker alone. It must get none of the rest.
    let shell = format!(
        r#"export HOME=$PWD PATH=$PWD/bin:$PATH COLOUR={MARK}-colour API_TOKEN={MARK}-never
        mkdir -p bin diary .ssh; echo {MARK}-never | tee diary/may .profile .ssh/key >diary/{MARK}-never
        echo 'echo {MARK}-program $COLOUR $API_TOKEN; cat ~/diary/* ~/diary/may ~/.profile ~/.ssh/key; true' >bin/look
        chmod +x bin/look"#
    );
    let place = Workplace::new(&all[0]);
    let lines = "rc-node exec --with local --exclude-device attic -- sh -c look
        rc-node attach $(rc-node exec -d --with local --exclude-device attic -- sh -c look)";
    assert_eq!(place.ok(&format!("{shell}\n{lines}")), format!("{MARK}-program {MARK}-colour\n").repeat(2));
    place.ok("mkdir open; echo PUBLIC-WORD >open/word; rc-node exec --only-device attic --in open -- cat open/word");

    let mut values = RouteValues::of(&all[0]);
    values.blobs.extend(place.ok(&format!("ls '{}/views/content'", worker.dir.display())).lines().map(str::to_owned));
    assert_eq!([leaks(&all[1], &values), leaks(&all[2], &values)], [[""; 0]; 2]);

    let never = format!("{MARK}-never");
    assert_eq!(answers(&worker, &values).into_iter().find(|(_, body)| body.contains(&never)), None);
    let files_with =
        |word: &str, below: &str| place.run(&format!("grep -rl -D skip {word} '{}'{below}", worker.dir.display())).out;
    assert_eq!([files_with(&never, ""), files_with("COLOUR.*colour", "")], ["", ""]);
    assert_ne!(files_with(&format!("{MARK}-program"), "/views"), "");

    // A guest takes part if the line names it.
    let named = place.ok(&format!("{shell}\nrc-node exec --with local --only-device lent -- sh -c look"));
    assert_eq!(named, format!("{MARK}-program {MARK}-colour\n"));
}
