//! `mcp`: lets an assistant use the cluster, as a Model Context Protocol server on standard input and output.
//!
//! `tools` lists what the assistant can do, `run` and `look` do it, `folders` decides which local files it may use, and
//! `cluster` connects to the node. Knows nothing about the assistant.

mod changes;
mod cluster;
mod folders;
mod part;
mod read_tools;
mod run;
mod services;
mod tools;

use crate::args::McpArgs;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::launcher::no_runtime;
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use cluster::ToolContext;
use folders::AllowedFolders;
use rc_node_base::suggest::suggestion;
use rc_node_mcp::{StdioTransport, conform_arguments};
use rc_node_model::api::parse_json;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, ErrorData, Implementation, JsonObject,
    ListToolsResult, PaginatedRequestParams, ServerCapabilities, ServerConfig, Tool,
};
use rmcp::service::{RequestContext, ServerInitializeError};
use rmcp::{RoleServer, ServerHandler, serve_server};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::io::IsTerminal;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const INSTRUCTIONS: &str = "Runs commands and Python on the user's own devices: laptops, phones, single-board \
    computers. Each task runs in a sandbox on the device that suits it best, in an empty directory, without files of that device. \
    A task whose wait ends goes on; its id leads to the result. The devices' owners decide what may run there.";

/// After a signal, the last answers get this long to reach a client that may have stopped reading.
const FLUSH_WITHIN: Duration = Duration::from_secs(5);

/// The text that a tool answers with.
struct ToolReply {
    text: String,
    is_error: bool,
}

impl ToolReply {
    fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_error: false }
    }
}

/// The server; cheap to clone.
#[derive(Clone)]
struct McpServer {
    cluster: Arc<ToolContext>,
    tools: Arc<Vec<Tool>>,
}

pub(crate) async fn mcp(paths: &NodePaths, args: McpArgs) -> Result<u8, CliError> {
    let current = [".".into()];
    let folders = AllowedFolders::open(if args.here && args.files.is_empty() { &current } else { &args.files })?;
    if std::io::stdin().is_terminal() {
        ProgressReporter::stderr()
            .notice("rc-node: an assistant starts this command and talks to it; see `rc-node help assistants`");
    }

    let cluster = Arc::new(ToolContext::new(paths.clone(), folders, &args));
    let server = McpServer { cluster: Arc::clone(&cluster), tools: Arc::new(tools::all(args.read_only)) };
    let mut signals = InterruptListener::arm()?;
    let (transport, output) = StdioTransport::open(cluster.ended()).map_err(|error| no_runtime(&error))?;
    let mut serving = pin!(async {
        match serve_server(server, transport).await {
            Ok(running) => running.waiting().await.map(drop).map_err(|error| error.to_string()),
            // It left without a request.
            Err(ServerInitializeError::ConnectionClosed(_)) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    });

    let (ended, is_signalled) = tokio::select! {
        biased;
        () = signals.hit() => (None, true),
        () = output.closed() => (None, false),
        ended = &mut serving => (Some(ended), false),
    };

    let ended = if let Some(ended) = ended {
        ended
    } else {
        // Further signals change nothing: clients send several in a row, and SIGKILL soon after.
        cluster.abort().await;
        serving.await
    };

    cluster.close().await;
    if is_signalled {
        drop(tokio::time::timeout(FLUSH_WITHIN, output.flushed()).await);
        return Ok(signals.code());
    }

    tokio::select! {
        () = output.flushed() => {}
        () = signals.hit() => return Ok(signals.code()),
    }

    let hint = "`rc-node help assistants` shows how they are set up";
    ended.map_err(|why| CliError::new(ExitKind::Failed, "the assistant does not speak the protocol", why, hint))?;
    Ok(ExitKind::Ok.code())
}

/// Reads a tool's arguments.
fn arguments<T: DeserializeOwned>(given: JsonObject) -> Result<T, CliError> {
    parse_json(Value::Object(given).to_string().as_bytes())
        .map_err(|error| CliError::usage(format!("the arguments are not valid: {error}"), "see the tool's schema"))
}

impl McpServer {
    async fn answer(&self, name: &str, given: JsonObject, call: &CancellationToken) -> Result<ToolReply, CliError> {
        let cluster = &self.cluster;
        match name {
            "list_devices" => read_tools::devices(cluster, arguments(given)?).await,
            "list_tasks" => read_tools::tasks(cluster, arguments(given)?).await,
            "explain_task" => read_tools::explain(cluster, arguments(given)?).await,
            "read_output" => read_tools::output(cluster, arguments(given)?).await,
            "read_file" => read_tools::file(cluster, arguments(given)?).await,
            "run_command" => run::command(cluster, arguments(given)?, call).await,
            "run_python" => run::python(cluster, arguments(given)?, call).await,
            "wait_for_task" => run::wait_for(cluster, arguments(given)?, call).await,
            "list_services" => services::list(cluster).await,
            "add_service" => services::add(cluster, given, call).await,
            "remove_service" => services::remove(cluster, arguments(given)?).await,
            _ => run::cancel(cluster, arguments(given)?).await,
        }
    }
}

impl ServerHandler for McpServer {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("rc-node", env!("CARGO_PKG_VERSION")))
            .with_instructions(INSTRUCTIONS)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(self.tools.to_vec()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        // A tool that was not offered, such as `run_command` with --read-only, does not exist.
        let Some(tool) = self.tools.iter().find(|tool| tool.name == request.name) else {
            let hint = suggestion(&request.name, self.tools.iter().map(|tool| tool.name.as_ref()));
            return Err(ErrorData::invalid_params(format!("there is no tool {:?}{hint}", request.name), None));
        };

        let mut given = request.arguments.unwrap_or_default();
        conform_arguments(&mut given, &tool.input_schema);
        // The call stops waiting when the client cancels it, and when the session ends.
        let call = self.cluster.ended().child_token();
        let mut answering = pin!(self.answer(&request.name, given, &call));
        let reply = tokio::select! {
            reply = &mut answering => reply,
            () = context.ct.cancelled() => {
                call.cancel();
                answering.await
            }
        };

        let reply = reply.unwrap_or_else(|error| ToolReply { text: error.lines(), is_error: true });
        let content = vec![ContentBlock::text(reply.text)];
        let result = if reply.is_error { CallToolResult::error(content) } else { CallToolResult::success(content) };
        Ok(result.into())
    }
}
