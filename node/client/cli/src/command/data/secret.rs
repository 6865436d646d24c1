//! `secret`: sets, lists, shares and removes the secrets that commands name with `--secret`.

mod value;

use crate::args::OutputArgs;
use crate::catalog::breakage;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use clap::{Args, Subcommand};
use rc_node_model::api::{SecretRequest, SecretView};
use rc_node_model::catalog::CatalogKind;
use rc_node_model::command::secrets::check_name;
use rc_node_model::routes::{BREAKAGE, BreakageQuery, REMOVE_SECRET, SECRETS, SET_SECRET, SHARE_SECRET};
use rc_node_model::serve::ServiceKind;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node secret set API_KEY --for attic,nas      asks for the value
  rc-node secret set DEPLOY_KEY < id_ed25519
  rc-node exec --secret API_KEY --allow-network -- ./sync.sh
`rc-node help secrets` says who can use and read a secret.")]
pub(crate) struct SecretArgs {
    #[command(subcommand)]
    verb: SecretVerb,
}

#[derive(Subcommand, Debug)]
enum SecretVerb {
    /// Store a secret, or change its value; asks for the value, or reads standard input
    Set(ChangeArgs),
    /// List the secrets with their devices, never with values
    Ls(OutputArgs),
    /// Give a secret to further devices
    #[command(mut_arg("devices", |arg| arg.required(true).help("The further devices, separated by commas")))]
    Share(ChangeArgs),
    /// Remove a secret from all devices
    Rm {
        /// The secret's name
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Args, Debug)]
struct ChangeArgs {
    /// The secret's name, which is also that of its variable
    name: String,
    // Taken here so that the error does not repeat it.
    #[arg(hide = true)]
    value: Option<String>,
    /// The devices that get it, separated by commas [default: those that have it; for a new secret, this device and the others that are no phones and have a sandbox]
    #[arg(long = "for", value_name = "DEVICE", value_delimiter = ',')]
    devices: Vec<String>,
    /// Accept a device without a sandbox, where every command can read the secret
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn secret(paths: &NodePaths, SecretArgs { verb }: SecretArgs) -> Result<u8, CliError> {
    let mut request = SecretRequest::default();
    if let SecretVerb::Set(args) | SecretVerb::Share(args) = &verb {
        let name = if args.value.is_some() { "=" } else { &args.name };
        check_name(name).map_err(|why| CliError::usage(why, ""))?;
        request.devices = args.devices.clone();
        request.force = args.force;
    }

    if let SecretVerb::Set(args) = &verb {
        request.value_base64 = Some(data_encoding::BASE64.encode(&value::read(&args.name)?));
    }

    let body = serde_json::to_vec(&request).unwrap_or_default();
    // A device on which `exec` runs without a node has secrets, too.
    let mut session = NodeSession::daemon_or_embedded(paths, CommandPermission::Needed).await?;
    let done = async {
        let (call, output) = match &verb {
            SecretVerb::Ls(output) => {
                return FormatPrinter::stdout(output.output).list(&session.client.call(SECRETS.call()).await?);
            }
            SecretVerb::Set(args) => (SET_SECRET.of(&args.name).body(body), args.output.output),
            SecretVerb::Share(args) => (SHARE_SECRET.of(&args.name).body(body), args.output.output),
            SecretVerb::Rm { name, output } => (REMOVE_SECRET.of(name), output.output),
        };

        if let Some(removal) = removal(&verb) {
            breakage::confirm(&mut session.client, &removal).await?;
        }

        let view = session.client.call(call).await?;
        match output {
            OutputFormat::Table | OutputFormat::Wide => {
                let is_new_value = matches!(verb, SecretVerb::Set(_));
                let services = if is_new_value { services_with(&mut session, &view.name).await } else { Vec::new() };
                tell(&view, matches!(verb, SecretVerb::Rm { .. }), &services);
            }
            OutputFormat::Id => FormatPrinter::stdout(output).text(&format!("{}\n", view.name))?,
            format => FormatPrinter::stdout(format).json(&view)?,
        }
        Ok(())
    };

    let done = done.await;
    session.close();
    done.map(|()| ExitKind::Ok.code())
}

/// The devices from which a verb takes the secret.
fn removal(verb: &SecretVerb) -> Option<BreakageQuery> {
    let (name, kept_on) = match verb {
        SecretVerb::Rm { name, .. } => (name, None),
        SecretVerb::Set(args) if !args.devices.is_empty() => (&args.name, Some(args.devices.join(","))),
        _ => return None,
    };
    Some(BreakageQuery { secret: Some(name.clone()), kept_on, ..BreakageQuery::default() })
}

/// The services that use a secret.
async fn services_with(session: &mut NodeSession, secret: &str) -> Vec<String> {
    let removal = BreakageQuery { secret: Some(secret.to_owned()), ..BreakageQuery::default() };
    let users = session.client.call(BREAKAGE.call().query(&removal)).await.unwrap_or_default();
    users.into_iter().filter(|it| it.kind == ServiceKind::NOUN).map(|it| it.name).collect()
}

fn tell(view: &SecretView, is_removed: bool, stale_services: &[String]) {
    let name = &view.name;
    let none = &Vec::new();
    let lines: [(_, &[String]); 6] = [
        (format!("{name} is {}", if is_removed { "removed from" } else { "for" }), &view.devices),
        ("it can also be used and changed from:".to_owned(), if is_removed { none } else { &view.submitters }),
        ("these devices get it when they are online:".to_owned(), if is_removed { none } else { &view.pending }),
        ("these schedules go on using it; check that they are yours:".to_owned(), &view.kept_schedules),
        ("these schedules do not get it until you add them again:".to_owned(), &view.stopped_schedules),
        ("these services keep the old value until `rc-node serve restart`:".to_owned(), stale_services),
    ];
    for (text, list) in lines.iter().filter(|(_, list)| !list.is_empty()) {
        ProgressReporter::stderr().notice(&format!("{text} {}", list.join(", ")));
    }
}

impl TableRow for SecretView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["NAME", "DEVICES", "ALSO USED FROM", "CHANGED ON"], &["CHANGED AT"]);
    const FIT: TableFit = TableFit { spare: &["CHANGED ON"], clipped: &[] };
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let shown =
            |name: &String| if self.pending.contains(name) { format!("{name} (not yet)") } else { name.clone() };
        vec![
            StyledCell::new(&self.name),
            StyledCell::new(Vec::from_iter(self.devices.iter().map(shown)).join(", ")),
            StyledCell::some(Some(self.submitters.join(", ")).filter(|text| !text.is_empty()).as_ref()),
            StyledCell::new(&self.changed_by),
            StyledCell::some(self.changed_at.as_ref()),
        ]
    }
}
