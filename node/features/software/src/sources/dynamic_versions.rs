//! Chooses wheels for local projects whose version only their build can tell. That version matters if a dependency, such
//! as a plugin, depends on the project in turn.

use rc_node_packages::pip_files::{LocalProject, PipFiles, UNKNOWN_VERSION, normalised_name};

use super::conda::name_of;
use super::failure::WheelProblem;
use super::tool::ToolSession;
use super::wheels::{self, WheelAnswer, WheelQuery};
use crate::SoftwareError;

/// Follows the name of a project in that of its alias.
const ALIAS: &str = "-local-checkout";

/// [`wheels::solve`] with the probable versions of the projects.
pub(super) async fn solve(session: &ToolSession<'_>, query: WheelQuery<'_>) -> Result<WheelAnswer, SoftwareError> {
    let Some(given) = query.files else { return wheels::solve(session, query).await };
    let mut files = given.clone();
    for project in files.projects.iter_mut().filter(|project| project.version == UNKNOWN_VERSION) {
        if let Some(version) = &project.probable_version {
            project.version.clone_from(version);
        }
    }

    let answer = solve_with_unknown(session, query, &files).await?;
    // The tags of a fork may be older than its code.
    if let Err(WheelProblem::Conflict(why)) = &answer
        && files != *given
        && let Ok(mut solution) = wheels::solve(session, query).await?
    {
        solution.notices.push(format!("the project counts as newer than its version says, to avoid a conflict: {why}"));
        return Ok(Ok(solution));
    }
    Ok(answer)
}

/// Lets a project of unknown version satisfy every requirement. With a made-up version, uv would fail, or go back to a
/// release of the plugin that sets no limit.
async fn solve_with_unknown(
    session: &ToolSession<'_>,
    query: WheelQuery<'_>,
    files: &PipFiles,
) -> Result<WheelAnswer, SoftwareError> {
    let query = WheelQuery { files: Some(files), ..query };
    let unknown = files.projects.iter().filter(|project| project.version == UNKNOWN_VERSION);
    let names: Vec<_> = unknown.map(|project| project.name.clone()).collect();
    if names.is_empty() {
        return wheels::solve(session, query).await;
    }

    let files = overridden(files, &names);
    let requirements = aliased(query.requirements, &names);
    let constraints = aliased(query.constraints, &names);
    let open = WheelQuery { files: Some(&files), requirements: &requirements, constraints: &constraints, ..query };
    let mut solution = match wheels::solve(session, open).await? {
        Ok(solution) => solution,
        // An explanation without aliases is easier to read.
        Err(_) => return wheels::solve(session, query).await,
    };

    // Without the overrides, the same releases also get the extras that they want of the project.
    let mut pins = query.constraints.to_vec();
    pins.extend(solution.wheels.iter().map(|wheel| format!("{}=={}", wheel.name, wheel.version)));
    if let Ok(whole) = wheels::solve(session, WheelQuery { constraints: &pins, ..query }).await? {
        solution.wheels = whole.wheels;
        solution.projects = whole.projects;
    } else {
        solution.notices.push(format!(
            "only a build can tell the version of {}, so the versions and extras that other packages ask of it are ignored",
            names.join(", ")
        ));
    }
    Ok(Ok(solution))
}

/// Overrides all requirements for some projects. An override also drops extras, so the content of each project moves to
/// an alias, which local requirements name instead.
fn overridden(files: &PipFiles, names: &[String]) -> PipFiles {
    let mut files = files.clone();
    for project in &mut files.projects {
        project.requires = aliased(&project.requires, names);
        if names.contains(&project.name) {
            project.requires.push(project.name.clone());
            project.name += ALIAS;
        }
    }

    files.overrides.extend_from_slice(names);
    files.projects.extend(names.iter().map(|name| LocalProject {
        name: name.clone(),
        version: UNKNOWN_VERSION.to_owned(),
        requires: vec![format!("{name}{ALIAS}")],
        ..LocalProject::default()
    }));
    files
}

/// Points the requirements for some projects to any version of their aliases.
fn aliased(requirements: &[String], names: &[String]) -> Vec<String> {
    let mut all = requirements.to_vec();
    for requirement in &mut all {
        let name = normalised_name(name_of(requirement));
        if names.contains(&name) {
            let (package, marker) = requirement.split_at(requirement.find(';').unwrap_or(requirement.len()));
            let extras = package.split(['[', ']']).nth(1).unwrap_or_default();
            *requirement = format!("{name}{ALIAS}[{extras}]{marker}");
        }
    }
    all
}
