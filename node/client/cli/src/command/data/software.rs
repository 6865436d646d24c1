//! `software`: lists, updates and removes the software that commands have named.

use crate::args::OutputArgs;
use crate::catalog::breakage;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use crate::software::{expanded, resolving, shown_entries};
use clap::{Args, Subcommand};
use rc_node_base::units::show_size;
use rc_node_model::api::{SoftwareList, SoftwarePackageView, SoftwareUpdated, SoftwareView};
use rc_node_model::routes::{BreakageQuery, REMOVE_SOFTWARE, SOFTWARE, UPDATE_SOFTWARE};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Stdout;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node software ls
  rc-node software ls ffmpeg                    with the version of each package
  rc-node software update @requirements.txt
  rc-node software rm python=3.13 pip:pillow
SOFTWARE is an id or the start of it, or the values of --with.")]
pub(crate) struct SoftwareArgs {
    #[command(subcommand)]
    verb: SoftwareVerb,
}

#[derive(Subcommand, Debug)]
enum SoftwareVerb {
    /// List the software with its versions, sizes and devices, or all packages of one entry
    Ls {
        /// Show the packages of this entry
        software: Vec<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Choose the newest versions for new tasks; submitted tasks keep theirs
    Update(EntryArgs),
    /// Forget the versions, and delete the packages on the devices
    Rm(EntryArgs),
}

#[derive(Args, Debug)]
struct EntryArgs {
    /// The entry: its id or the start of it, or the values of --with
    #[arg(required = true)]
    software: Vec<String>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn software(paths: &NodePaths, args: SoftwareArgs) -> Result<u8, CliError> {
    let (SoftwareVerb::Ls { software: typed, output }
    | SoftwareVerb::Update(EntryArgs { software: typed, output })
    | SoftwareVerb::Rm(EntryArgs { software: typed, output })) = &args.verb;
    let with = expanded(typed, paths)?;
    let mut out = FormatPrinter::stdout(output.output);
    // A device on which `exec` has run without a node has software, too.
    let mut session = NodeSession::daemon_or_embedded(paths, CommandPermission::Needed).await?;

    let done = async {
        let list = session.client.call(SOFTWARE.call()).await?;
        if with.is_empty() {
            return print_list(&mut out, &list);
        }

        let entry = find(&list, &with)?;
        match args.verb {
            SoftwareVerb::Ls { .. } => print_entry(&mut out, entry),
            SoftwareVerb::Update(_) => {
                let other = session.client.another();
                let answer = async { Ok(session.client.call(UPDATE_SOFTWARE.of(&entry.id)).await?) };
                let updated = resolving(Some(other), std::slice::from_ref(&entry.with), answer).await?;
                print_done(&mut out, &updated, &updated.now.id, &changes(&updated))
            }
            SoftwareVerb::Rm(_) => {
                let removal = BreakageQuery { software: Some(entry.with.join(" ")), ..BreakageQuery::default() };
                breakage::confirm(&mut session.client, &removal).await?;
                // A request stands for its replaced versions, too.
                for earlier in list.software.iter().filter(|other| other.with == with && other.id != entry.id) {
                    session.client.call(REMOVE_SOFTWARE.of(&earlier.id)).await?;
                }
                let removed = session.client.call(REMOVE_SOFTWARE.of(&entry.id)).await?;
                print_done(&mut out, &removed, &removed.id, &format!("removed {}\n", removed.with.join(" ")))
            }
        }
    };

    let done = done.await;
    session.close();
    done.map(|()| ExitKind::Ok.code())
}

/// The current versions of a request, or else the entry whose id begins with the only word.
fn find<'a>(list: &'a SoftwareList, with: &[String]) -> Result<&'a SoftwareView, CliError> {
    let named = list.software.iter().filter(|entry| entry.with == with).min_by_key(|entry| !entry.current);
    let typed = with.join(" ");
    let by_id: Vec<_> = list.software.iter().filter(|entry| entry.id.starts_with(&typed)).collect();
    let hint = "`rc-node software ls` lists the entries";
    match (named, &by_id[..]) {
        (Some(entry), _) | (None, &[entry]) => Ok(entry),
        (None, []) => {
            Err(CliError::new(ExitKind::NotFound, format!("the cluster has no software {typed:?}"), "", hint))
        }
        (None, _) => Err(CliError::new(ExitKind::Ambiguous, format!("several ids begin with {typed}"), "", hint)),
    }
}

fn print_done(out: &mut FormatPrinter<Stdout>, view: &impl Serialize, id: &str, words: &str) -> Result<(), CliError> {
    match out.format() {
        OutputFormat::Json | OutputFormat::Jsonl => out.json(view),
        OutputFormat::Id => out.text(&format!("{id}\n")),
        OutputFormat::Table | OutputFormat::Wide => out.prose(&crate::output::shown_lines(words), 2),
    }
}

fn print_list(out: &mut FormatPrinter<Stdout>, list: &SoftwareList) -> Result<(), CliError> {
    if out.format() == OutputFormat::Json {
        return out.json(list);
    }
    out.list(&list.software)?;
    let mut progress = ProgressReporter::stderr();
    for activity in &list.activities {
        progress.notice(&format!("{} on {}: {}", activity.with.join(" "), activity.device, activity.text));
    }
    Ok(())
}

fn print_entry(out: &mut FormatPrinter<Stdout>, entry: &SoftwareView) -> Result<(), CliError> {
    if !matches!(out.format(), OutputFormat::Table | OutputFormat::Wide) {
        return print_done(out, entry, &entry.id, "");
    }

    out.list(&[entry])?;
    out.text("\n")?;
    let mut rows = BTreeMap::<_, Vec<&str>>::new();
    for section in &entry.platforms {
        for package in &section.packages {
            rows.entry((name(package), package.version.as_str())).or_default().push(&section.platform);
        }
    }

    let rows = rows.into_iter().map(|((name, version), platforms)| PackageRow { name, version, platforms });
    out.list(&rows.collect::<Vec<_>>())?;
    for section in &entry.platforms {
        if let Some(why) = &section.unsolved {
            ProgressReporter::stderr().notice(&format!("not for {}: {why}", section.platform));
        }
    }
    Ok(())
}

/// A package as `--with` names it.
fn name(package: &SoftwarePackageView) -> String {
    let source = package.source.as_deref().or(package.pip.then_some("pip"));
    source.map_or_else(|| package.name.clone(), |source| format!("{source}:{}", package.name))
}

/// The versions of each package, which may differ between platforms.
fn versions(entry: &SoftwareView) -> BTreeMap<String, String> {
    let mut all = BTreeMap::<_, BTreeSet<&str>>::new();
    for package in entry.platforms.iter().flat_map(|section| &section.packages) {
        all.entry(name(package)).or_default().insert(&package.version);
    }
    all.into_iter().map(|(name, versions)| (name, Vec::from_iter(versions).join("/"))).collect()
}

fn changes(SoftwareUpdated { before, now, .. }: &SoftwareUpdated) -> String {
    if before.id == now.id {
        return format!("{} has the newest versions\n", now.with.join(" "));
    }
    let old = versions(before);
    let new = versions(now);
    let names: BTreeSet<_> = old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name)).collect();
    let line = |name: &String| {
        let [old, new] = [&old, &new].map(|versions| versions.get(name).map_or("none", String::as_str));
        format!("{name}: {old} -> {new}\n")
    };
    names.into_iter().map(line).chain([format!("new tasks use {}\n", now.id)]).collect()
}

impl TableRow for SoftwareView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["ID", "WITH", "VERSIONS", "SIZE", "DEVICES"], &["DOWNLOAD", "PLATFORMS", "RESOLVED"]);
    const FIT: TableFit = TableFit { spare: &["SIZE", "VERSIONS"], clipped: &["WITH", "VERSIONS", "DEVICES"] };
    fn id(&self) -> String {
        self.id.clone()
    }
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        let is_named = |name: &str| {
            let is_end = |rest: &str| !rest.starts_with(|c: char| c.is_alphanumeric() || "-_.:".contains(c));
            name == "python"
                || shown_entries(&self.with).iter().any(|entry| {
                    entry.strip_prefix(name).is_some_and(is_end) || name.strip_prefix("apt:") == Some(entry)
                })
        };

        let named = versions(self).into_iter().filter(|(name, _)| is_named(name));
        let named = named.map(|(name, version)| format!("{} {version}", name.rsplit(':').next().unwrap_or(&name)));
        let solved = || self.platforms.iter().filter(|section| section.unsolved.is_none());
        let list = |words: Vec<String>| StyledCell::some(Some(words.join(", ")).filter(|text| !text.is_empty()));
        vec![
            StyledCell::new(&self.id),
            StyledCell::new(format!(
                "{}{}",
                if self.current { "" } else { "(replaced) " },
                shown_entries(&self.with).join(" ")
            )),
            list(named.collect()),
            StyledCell::some(self.installed.iter().map(|there| there.bytes).max().map(show_size)),
            list(self.installed.iter().map(|there| there.device.clone()).collect()),
            StyledCell::some(solved().map(|section| section.bytes).max().map(show_size)),
            list(solved().map(|section| section.platform.clone()).collect()),
            StyledCell::some(self.resolved_at.as_deref().map(|at| style.clock(at))),
        ]
    }
}

#[derive(Serialize)]
struct PackageRow<'a> {
    name: String,
    version: &'a str,
    platforms: Vec<&'a str>,
}

impl TableRow for PackageRow<'_> {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = (&["PACKAGE", "VERSION", "PLATFORMS"], &[]);
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![StyledCell::new(&self.name), StyledCell::new(self.version), StyledCell::new(self.platforms.join(", "))]
    }
}
