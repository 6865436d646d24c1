use super::*;
use crate::flow::graph::{DiagramFormat, draw};
use crate::flow::tree::FlowFormat;
use serde_json::json;

fn plan_with(text: &str, set: &[(&str, &str)]) -> Result<FlowPlan, FlowFileError> {
    let root = DocumentNode::read(FlowFormat::of("-", text), text)?;
    let pairs: Vec<_> = set.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    FlowPlan::new(&FlowDefinition::new(&root)?, &set_of(&pairs))
}

fn plan(text: &str) -> FlowPlan {
    plan_with(text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Each task as `name < after`, with a star at tasks whose results it uses.
fn edges(plan: &FlowPlan) -> Vec<String> {
    let name = |at: &usize| plan.tasks[*at].name.as_str();
    plan.tasks
        .iter()
        .map(|task| {
            let star = |at: &usize| if task.uses.contains(at) { "*" } else { "" };
            let after: Vec<_> = task.after.iter().map(|at| format!("{}{}", name(at), star(at))).collect();
            format!("{} < {}", task.name, after.join(" "))
        })
        .collect()
}

const SOME: &str = r#"
name = "some"
[variables]
n = 3
who = "you"
list = [10, "x"]
[defaults]
task_type = "echo"
priority = "low"
[tasks.join]
after = ["shard", "left"]
payload = { text = "{{who}}: {{tasks.left.result.n}} of {{n}}", all = "{{tasks.left.result}}", braces = "{{{{x}}" }
[tasks.left]
payload = { n = "{{n}}", braces = "{{{{x}}" }
priority = "high"
[tasks.shard]
each = "{{list}}"
payload = ["{{item}}", "{{index}}", "n{{index}}={{item}}"]
"#;

#[test]
fn variables_groups_and_results() {
    let plan = plan(SOME);
    assert_eq!(edges(&plan), ["left < ", "shard-0 < ", "shard-1 < ", "join < left* shard-0 shard-1"]);
    let payloads: Vec<_> = plan.tasks.iter().map(|task| task.request()["payload"].clone()).collect();
    assert_eq!(payloads[0], json!({"n": 3, "braces": "{{x}}"}), "unescaped, because it is not read again");
    assert_eq!(payloads[1], json!([10, 0, "n0=10"]));
    assert_eq!(payloads[2], json!(["x", 1, "n1=x"]));
    let text = "you: {{tasks.left.result.n}} of 3";
    assert_eq!(payloads[3], json!({"text": text, "all": "{{tasks.left.result}}", "braces": "{{{{x}}"}));
    assert_eq!(plan.tasks[0].request()["priority"], "high");
    assert_eq!(
        (plan.tasks[3].request()["priority"].clone(), plan.tasks[3].request()["name"].clone()),
        (json!("low"), json!("join"))
    );
}

#[test]
fn set_variables_override_the_file() {
    let plan = plan_with(SOME, &[("n", "4"), ("who", "{{tasks.left.result}}"), ("list", "[1,2,3]")]).unwrap();
    assert_eq!(plan.tasks.len(), 5);
    assert_eq!(plan.tasks[0].request()["payload"]["n"], 4);
    let text = "{{{{tasks.left.result}}: {{tasks.left.result.n}} of 4";
    assert_eq!(plan.tasks[4].request()["payload"]["text"], text, "the value of a variable is not a placeholder");
}

#[test]
fn flow_tasks_accept_all_task_fields() {
    let yaml = "defaults: {submitter: anna}\ntasks:\n  a: {task_type: command, idempotent: true, speculative: true}\n";
    let request = plan(yaml).tasks[0].request();
    assert_eq!((&request["submitter"], &request["speculative"]), (&json!("anna"), &json!(true)));
    let own = ["name", "after", "idempotency_key"];
    for field in crate::task::request::task_fields().iter().filter(|field| !own.contains(field)) {
        // Invalid values are refused later; here only the field's name matters.
        let value = if *field == "task_type" { "echo" } else { "x, task_type: echo" };
        plan(&format!("tasks:\n  a: {{{field}: {value}}}\n"));
    }
}

#[test]
fn numbers_in_strings_keep_their_text() {
    let text =
        "[variables]\nf = 1.50\n[tasks.a]\ntask_type = \"echo\"\npayload = [\"<{{v}}>\", \"<{{f}}>\", \"{{v}}\"]\n";
    let payload = |v: &str| plan_with(text, &[("v", v)]).unwrap().tasks[0].request()["payload"].clone();
    assert_eq!(payload("1e3"), json!(["<1e3>", "<1.50>", 1000.0]));
    assert_eq!(payload("12345678901234567890123")[0], "<12345678901234567890123>");
    assert_eq!(payload("07"), json!(["<07>", "<1.50>", "07"]));
}

#[test]
fn chains_and_groups_order_tasks() {
    let yaml =
        "tasks:\n  d: {task_type: echo}\n  a: {task_type: echo}\n  b: {task_type: echo}\n  c: {task_type: echo}\n";
    let more = "groups:\n  middle: [b, c]\nchains:\n  - [a, middle, d]\n";
    assert_eq!(edges(&plan(&format!("{yaml}{more}"))), ["a < ", "b < a", "c < a", "d < b c"]);
    assert_eq!(edges(&plan(&format!("{yaml}chains: [c, a]\n"))), ["d < ", "b < ", "c < ", "a < c"]);
    let id = "01arz3ndektsv4rrffq69g5fav";
    let json = format!(r#"{{"tasks": [{{"name": "a", "task_type": "echo", "after": "{id}"}}]}}"#);
    assert_eq!(plan(&json).tasks[0].ids, [id.parse().unwrap()]);
}

/// A template of Retire-Cluster's documents, with the fields that it leaves unset.
const NAMELESS: &str = r#"{"name": "机器学习训练", "description": null, "defaults": {"retry": {"max_retries": 1}}, "tasks": [
    {"name": null, "task_type": "data:prepare", "payload": {"to": "{{data}}"}, "requirements": {"min_memory_gb": 8}},
    {"task_type": "train", "payload": {"from": "{{data}}", "with": "{{parameters}}"}, "after": null,
     "retry_policy": {"retryable_errors": ["network_error"]}}
]}"#;

#[test]
fn tasks_without_names_run_one_after_the_other() {
    let plan = plan_with(NAMELESS, &[("data", "/tmp/d"), ("parameters", r#"{"n": 100}"#)]).unwrap();
    assert_eq!(plan.name.as_deref(), Some("机器学习训练"));
    assert_eq!(edges(&plan), ["1-data-prepare < ", "2-train < 1-data-prepare"]);
    let train = plan.tasks[1].request();
    assert_eq!(train["payload"], json!({"from": "/tmp/d", "with": {"n": 100}}));
    assert_eq!(
        train["retry"],
        json!({"retryable_errors": ["network_error"]}),
        "the task's own field replaces the default"
    );
}

/// A file, the variables that are set, and the expected error.
type Row = (&'static str, &'static [(&'static str, &'static str)], &'static str);

#[test]
fn errors_name_the_problem_and_position() {
    let table: [Row; 29] = [
        (
            "tasks:\n  resize: {task_type: echo}\n  b: {task_type: echo, after: reszie}\n",
            &[],
            "3:31: `after` refers to `reszie`, but the flow has no task or group with that name; did you mean `resize`?",
        ),
        (
            "variables: {size: 1}\ntasks:\n  a: {task_type: echo}\n",
            &[("szie", "2")],
            "1:1: the flow has no variable `szie`; did you mean `size`?",
        ),
        (
            "variables: {x: , y: 1}\ntasks:\n  a: {task_type: echo, payload: \"{{x}}{{y}}\"}\n",
            &[],
            "3:33: the variable `x` has no value; give it one with --set x=VALUE",
        ),
        (
            "tasks:\n  a: {task_type: echo, after: b}\n  b: {task_type: echo, after: [c]}\n  c: {task_type: echo, after: [a]}\n",
            &[],
            "2:3: these tasks wait for each other: a after b after c after a",
        ),
        ("tasks:\n  a: {task_type: echo, after: a}\n", &[], "2:3: these tasks wait for each other: a after a"),
        (
            "[tasks.a]\ntask_type = \"echo\"\nafter = [\"b\"]\n",
            &[],
            "3:10: `after` refers to `b`, but the flow has no task or group with that name",
        ),
        (
            "[tasks.a]\ntask_type = \"echo\"\npayload = \"{{tasks.b.result}}\"\n",
            &[],
            "3:11: a placeholder refers to `b`, but the flow has no task or group with that name",
        ),
        (
            "[tasks.a]\ntask_type = \"echo\"\npayload = \"{{x}}\"\n",
            &[],
            "3:11: the variable `x` has no value; give it one with --set x=VALUE",
        ),
        (
            "[tasks.a]\ntask_type = \"echo\"\npayload = \"{{x}}\"\n",
            &[("x", "1"), ("y", "2")],
            "1:1: the flow has no variable `y`; it has x",
        ),
        ("[tasks.a]\ntask_type = \"echo\"\n", &[("y", "2")], "1:1: the flow has no variable `y`; it has none"),
        (
            "[tasks.a]\ntask_type = \"echo\"\npayload = [\n  \"{{x\",\n]\n",
            &[],
            "4:3: `{{x` has no closing `}}` (write `{{{{` for two literal braces)",
        ),
        (
            "[tasks.a]\ntask_type = \"echo\"\npayloat = 1\n",
            &[],
            "3:1: unknown field `payloat`; did you mean `payload`?",
        ),
        (
            "[steps.a]\ntask_type = \"echo\"\n",
            &[],
            "1:2: unknown field `steps`; a flow can have name, description, variables, defaults, tasks, groups, chains",
        ),
        ("[tasks.a]\npayload = 1\n", &[], "1:8: task `a` has no `task_type`"),
        ("name = \"x\"\n", &[], "1:1: the flow has no `tasks`"),
        ("tasks: {}\n", &[], "1:1: the flow has no `tasks`"),
        ("tasks: 7\n", &[], "1:8: `tasks` must be a table, not a number"),
        (
            "tasks:\n  a.b: {task_type: echo}\n",
            &[],
            "2:3: \"a.b\" is not a valid name for a task: it has the character '.'; use letters of any script, digits \
             and '_' '-' ',' ' '",
        ),
        ("tasks:\n- {name: a, task_type: echo}\n- task_type: echo\n", &[], "3:3: the task has no `name`"),
        (
            "tasks:\n- {name: a, task_type: echo}\n- {name: a, task_type: echo}\n",
            &[],
            "3:10: there are two tasks named `a`",
        ),
        ("tasks:\n  a: {task_type: echo}\ngroups:\n  a: [a]\n", &[], "4:3: there is already a task named `a`"),
        (
            "tasks:\n  a: {task_type: echo}\ngroups:\n  g: [b]\n",
            &[],
            "4:7: the group refers to `b`, but the flow has no task or group with that name",
        ),
        (
            "tasks:\n  a: {task_type: echo}\nchains: [a, b]\n",
            &[],
            "3:13: the chain refers to `b`, but the flow has no task or group with that name",
        ),
        ("tasks:\n  a: {task_type: echo, each: 3}\n", &[], "2:30: `each` must be a list, not a number"),
        (
            "tasks:\n  a: {task_type: echo, each: [1]}\n  b: {task_type: echo, payload: '{{tasks.a.result}}'}\n",
            &[],
            "3:33: `a` is a group; name one of its tasks, e.g. `a-0`",
        ),
        (
            "tasks:\n  a: {task_type: echo}\n  b: {task_type: echo, payload: '{{tasks.g.result}}'}\ngroups:\n  g: [a]\n",
            &[],
            "3:33: `g` is a group; name one of its tasks, e.g. `a`",
        ),
        (
            "tasks:\n  a: {task_type: echo, each: [1]}\n  a-0: {task_type: echo}\n",
            &[],
            "3:3: there are two tasks named `a-0`",
        ),
        (
            "tasks:\n  a: {task_type: echo}\n  b: {task_type: '{{tasks.a.result}}'}\n",
            &[],
            "3:18: `{{tasks.a.result}}`: results can only be used in a task's `payload`",
        ),
        ("variables:\n  item: 1\ntasks:\n  a: {task_type: echo}\n", &[], "2:3: `item` is reserved for `each`"),
    ];
    for (text, set, expected) in table {
        let error = plan_with(text, set).expect_err(text);
        assert_eq!(error.to_string(), expected, "{text}");
    }
}

#[test]
fn too_much_is_refused() {
    let many = format!("tasks:\n  a: {{task_type: echo, each: [{}]}}\n", "1,".repeat(TASKS_MAX + 1));
    assert!(plan_with(&many, &[]).unwrap_err().message.contains("100001 tasks; the limit is 100000"));
    let placeholders: String = (0..=USES_MAX).map(|n| format!("{{{{tasks.a-{n}.result}}}}")).collect();
    let uses = format!(
        "tasks:\n  a: {{task_type: echo, each: [{}]}}\n  b: {{task_type: echo, payload: '{placeholders}'}}\n",
        "1,".repeat(USES_MAX + 1)
    );
    assert!(plan_with(&uses, &[]).unwrap_err().message.contains("uses the results of 16 tasks"));
}

/// Short files that expand a lot: a list for each of many tasks, one value in many places, a text within a text.
#[test]
fn expanding_variables_are_limited() {
    let numbers = |n: usize| (0..n).map(|n| n.to_string()).collect::<Vec<_>>().join(",");
    let (some, many) = (numbers(9_000), numbers(50_000));
    let placeholders = |placeholder: &str, n: usize| vec![format!("\"{placeholder}\""); n].join(",");
    let files = [
        format!(
            r#"{{"defaults": {{"payload": [{many}]}}, "tasks": {{"a": {{"task_type": "echo", "each": [{some}]}}}}}}"#
        ),
        format!(
            r#"{{"variables": {{"v": [{many}]}}, "tasks": {{"a": {{"task_type": "echo", "payload": [{}]}}}}}}"#,
            placeholders("{{v}}", 50_000)
        ),
        format!(
            r#"{{"variables": {{"v": "{}"}}, "tasks": {{"a": {{"task_type": "echo", "payload": "{}"}}}}}}"#,
            "y".repeat(100_000),
            "{{v}}".repeat(50_000)
        ),
    ];
    for file in files {
        assert!(file.len() < 1_000_000);
        let error = plan_with(&file, &[]).unwrap_err().message;
        assert_eq!(error, "with its variables filled in, the flow is larger than 64 MiB");
    }
}

#[test]
fn pictures() {
    let plan = plan(SOME);
    let text = "   1  left     echo\n      shard-0  echo\n      shard-1  echo\n   2  join     echo  after left*, shard-0, shard-1\n* its result is used\n";
    assert_eq!(draw(&plan, DiagramFormat::Text), text);
    let dot = draw(&plan, DiagramFormat::Dot);
    assert!(dot.contains("\"left\" -> \"join\";") && dot.contains("\"shard-0\" -> \"join\" [style=dashed];"), "{dot}");
    let mermaid = draw(&plan, DiagramFormat::Mermaid);
    assert!(mermaid.starts_with("graph LR\n") && mermaid.contains("  t0 --> t3\n  t1 -.-> t3\n"), "{mermaid}");
}

#[test]
fn variables_are_filled_into_the_names_of_fields() {
    let flow = r#"{"tasks": {"a": {"task_type": "echo", "payload": {"v{{n}}": 1, "v2": 2, "{{.Name}}": 3}}}}"#;
    let payload = |n| plan_with(flow, &[("n", n)]).map(|plan| plan.tasks[0].request()["payload"].take());
    assert_eq!(payload("3.10").unwrap(), json!({"v3.10": 1, "v2": 2, "{{.Name}}": 3}));
    assert_eq!(payload("2").unwrap_err().message, "with its variables filled in, the table has `v2` twice");
}

/// The name of each task, and the numbers of the tasks that it waits for, directly or through barriers.
fn waits_of(plan: &FlowPlan) -> Vec<(&str, BTreeSet<usize>)> {
    let mut waits: Vec<BTreeSet<usize>> = Vec::new();
    let mut numbers = Vec::new();
    for task in &plan.tasks {
        let through =
            |dep: &usize| if plan.tasks[*dep].is_barrier { waits[*dep].clone() } else { [numbers[*dep]].into() };
        waits.push(task.after.iter().flat_map(through).collect());
        numbers.push(numbers.last().map_or(0, |last| last + usize::from(!task.is_barrier)));
    }
    plan.tasks
        .iter()
        .zip(waits)
        .filter(|(task, _)| !task.is_barrier)
        .map(|(task, waits)| (&*task.name, waits))
        .collect()
}

#[test]
fn many_after_many_costs_a_dependency_for_each_task() {
    let group = |n: usize| format!("task_type: echo, each: [{}]", "1,".repeat(n));
    let listed = (0..200).map(|n| format!("a-{n}")).collect::<Vec<_>>().join(",");
    let singles: String = (0..300).map(|n| format!("  b-{n}: {{task_type: echo, after: [a, a-{n}]}}\n")).collect();
    for (first, rest, later) in [
        (300, format!("  b: {{{}, after: a}}\n", group(300)), 300),
        (300, format!("  b: {{{}}}\n", group(300)), 300),
        (200, format!("  b: {{{}, after: [{listed}]}}\n", group(300)), 300),
        (300, singles, 300),
        (2_500, "  b: {task_type: echo, after: a, payload: '{{tasks.a-7.result}}'}\n".to_owned(), 1),
    ] {
        let chains = if rest.contains("after") { "" } else { "chains: [a, b]" };
        let plan =
            plan_with(&format!("tasks:\n  a: {{{}}}\n{rest}  z: {{task_type: echo}}\n{chains}", group(first)), &[])
                .unwrap();
        let edges: usize = plan.tasks.iter().map(|task| task.after.len()).sum();
        assert!(edges <= 2 * (first + later), "{edges} dependencies for {later} after {first}");
        assert!(plan.tasks.iter().all(|task| task.after.len() <= AFTER_MAX));
        let waits = waits_of(&plan);
        assert_eq!((waits.len(), waits[first + later].0), (first + later + 1, "z"), "in the order of the file");
        assert!(waits[first..first + later].iter().all(|(_, waits)| waits.iter().copied().eq(0..first)));
    }
}

#[test]
fn a_task_may_wait_for_any_number_of_groups() {
    let groups: String =
        ["a", "b", "c"].map(|name| format!("  {name}: {{task_type: echo, each: [{}]}}\n", "1,".repeat(500))).concat();
    let plan = plan_with(&format!("tasks:\n{groups}  z: {{task_type: echo, after: [a, b, c]}}\n"), &[]).unwrap();
    assert!(plan.tasks.iter().all(|task| task.after.len() <= AFTER_MAX));
    assert_eq!(waits_of(&plan).pop(), Some(("z", (0..1_500).collect())));
    let circle = plan_with(&format!("tasks:\n{groups}chains: [a, b, a]\n"), &[]).unwrap_err();
    assert_eq!(circle.message, "these tasks wait for each other: a-0 after b-0 after a-0");
}
