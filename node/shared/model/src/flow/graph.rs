//! Draws a flow as text, for people, Graphviz or Mermaid.

use super::plan::FlowPlan;
use rc_node_base::names::padded;
use std::fmt::Write as _;
use unicode_width::UnicodeWidthStr;

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiagramFormat {
    /// Plain text, step by step.
    Text,
    /// Graphviz.
    Dot,
    /// Mermaid.
    Mermaid,
}

/// Draws a flow.
#[must_use]
pub fn draw(plan: &FlowPlan, picture: DiagramFormat) -> String {
    match picture {
        DiagramFormat::Text => text(plan),
        DiagramFormat::Dot => dot(plan),
        DiagramFormat::Mermaid => mermaid(plan),
    }
}

fn text(plan: &FlowPlan) -> String {
    let mut step = vec![0; plan.tasks.len()];
    for (at, task) in plan.tasks.iter().enumerate() {
        step[at] = task.after.iter().map(|dep| step[*dep] + 1).max().unwrap_or(0);
    }

    let wide = |of: &dyn Fn(&super::PlannedTask) -> usize| plan.tasks.iter().map(of).max().unwrap_or(0);
    let names = wide(&|task| task.name.width());
    let types = wide(&|task| task.task_type().len());
    let mut out = String::new();
    let mut by_step: Vec<_> = plan.tasks.iter().enumerate().collect();
    by_step.sort_by_key(|(at, _)| step[*at]);

    for together in by_step.chunk_by(|(a, _), (b, _)| step[*a] == step[*b]) {
        let mut number = (step[together[0].0] + 1).to_string();
        for (_, task) in together {
            let uses = |dep: &usize| if task.uses.contains(dep) { "*" } else { "" };
            let mut deps: Vec<_> =
                task.after.iter().map(|dep| format!("{}{}", plan.tasks[*dep].name, uses(dep))).collect();
            deps.extend(task.ids.iter().map(ToString::to_string));
            let after = if deps.is_empty() { String::new() } else { format!("after {}", deps.join(", ")) };
            let name = padded(&task.name, names);
            let line = format!("{number:>4}  {name}  {:<types$}  {after}", task.task_type());
            let _ = writeln!(out, "{}", line.trim_end());
            number.clear();
        }
    }

    if plan.tasks.iter().any(|task| !task.uses.is_empty()) {
        out.push_str("* its result is used\n");
    }
    out
}

/// Names need no escaping, because they have no quotes and backslashes. Task types may have other characters.
fn dot(plan: &FlowPlan) -> String {
    let mut out = String::from("digraph flow {\n  rankdir=LR;\n  node [shape=box];\n");
    for task in &plan.tasks {
        let kind = task.task_type().replace(['"', '\\'], "");
        let _ = writeln!(out, "  \"{}\" [label=\"{}\\n{kind}\"];", task.name, task.name);
    }
    for task in &plan.tasks {
        for dep in &task.after {
            let style = if task.uses.contains(dep) { "" } else { " [style=dashed]" };
            let _ = writeln!(out, "  \"{}\" -> \"{}\"{style};", plan.tasks[*dep].name, task.name);
        }
    }
    out.push_str("}\n");
    out
}

fn mermaid(plan: &FlowPlan) -> String {
    let mut out = String::from("graph LR\n");
    for (at, task) in plan.tasks.iter().enumerate() {
        let kind = task.task_type().replace('"', "");
        let _ = writeln!(out, "  t{at}[\"{}<br/>{kind}\"]", task.name);
    }
    for (at, task) in plan.tasks.iter().enumerate() {
        for dep in &task.after {
            let arrow = if task.uses.contains(dep) { "-->" } else { "-.->" };
            let _ = writeln!(out, "  t{dep} {arrow} t{at}");
        }
    }
    out
}
