//! `forward`: has the node open a port that leads to a service, for as long as this command runs.

use crate::client::ClientError;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use rc_node_model::api::ForwardView;
use rc_node_model::routes::{FORWARD, ForwardQuery, SERVICE};
use rc_node_model::serve::listen_address;
use std::net::SocketAddr;
use std::time::Duration;

/// Pause before the node is asked again after it has gone.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node forward web
  rc-node forward web --listen 0.0.0.0:8080     for the whole network
Prints the address, and runs until Ctrl-C. The setting `forward` of the node keeps a port open for good.")]
pub(crate) struct ForwardArgs {
    /// The service's name
    service: String,
    /// Where to listen; port 0 is any free one [default: the service's port on 127.0.0.1]
    #[arg(long, value_name = "[ADDR:]PORT", value_parser = listen_address)]
    listen: Option<SocketAddr>,
}

pub(crate) async fn forward(paths: &NodePaths, args: ForwardArgs) -> Result<u8, CliError> {
    let mut client = NodeSession::daemon(paths).await?.client;
    let mut listen = args.listen.map(|address| address.to_string());
    let mut has_opened = false;
    if let Ok(view) = client.call(SERVICE.of(&args.service)).await
        && view.ready_replicas == 0
        && view.port.is_some()
    {
        let why = view.detail.map(|detail| format!(": {detail}")).unwrap_or_default();
        ProgressReporter::stderr()
            .notice(&format!("rc-node: connections wait until a replica of {} is ready{why}", view.name));
    }

    // The last notice, so that none is repeated.
    let mut said = String::new();
    loop {
        let call = FORWARD.of(&args.service).query(&ForwardQuery { listen: listen.clone() });
        let opened = |line: &[u8]| {
            let address = serde_json::from_slice::<ForwardView>(line).unwrap_or_default().listen;
            if std::mem::replace(&mut has_opened, true) {
                ProgressReporter::stderr().notice(&format!("rc-node: {address} is open again"));
            } else {
                // The port stays open if nobody reads this.
                drop(FormatPrinter::stdout(OutputFormat::Table).text(&format!("{address}\n")));
            }
            said.clear();
            listen = Some(address);
            true
        };

        let why = match client.post_lines(&call.uri, Vec::new(), opened).await {
            Err(error) if !has_opened => return Err(error.into()),
            Ok(()) if !has_opened => return Err(CliError::new(ExitKind::NoDaemon, "the node is stopping", "", "")),
            Err(ClientError::Problem(problem)) => problem.detail.into(),
            _ => "the node has stopped".to_owned(),
        };

        if why != said {
            ProgressReporter::stderr().notice(&format!("rc-node: {why}; the port opens again as soon as it can"));
            said = why;
        }

        tokio::time::sleep(PAUSE).await;
    }
}
