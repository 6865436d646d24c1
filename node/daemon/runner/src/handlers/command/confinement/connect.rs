//! Lets a command reach the services that it names. In a network of its own, each has a host name and its own port there.
//! In the device's network, each gets a free port, and at sandbox level 2 its name leads there.

use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::connect::ConnectedService;
use rc_node_sandbox::{PortDetours, ProgramSpec, SocketSource};
use rc_node_serve::{ClientOrigin, ReplicaHub, ServiceConnector, ServiceListener, listen};
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The pause before a service that does not exist yet is looked up again.
const LOOKUP_PAUSE: Duration = Duration::from_secs(1);

/// The way from a command to one service.
struct ServiceRoute {
    service: String,
    address: SocketAddrV4,
    /// `None` if the sandbox makes it.
    listener: Option<TcpListener>,
    /// The address of its name.
    host: Ipv4Addr,
}

/// The routes of a command that is about to start.
#[derive(Default)]
pub(crate) struct ServiceRoutes {
    routes: Vec<ServiceRoute>,
    connector: Option<Arc<dyn ServiceConnector>>,
}

fn failed(error: impl std::fmt::Display) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot connect the command to its services: {error}"))
}

/// Services that name each other are added one after the other.
async fn port_of(ctx: &TaskContext, connector: &dyn ServiceConnector, service: &str) -> Result<u16, TaskError> {
    let mut notice = Some(format!("rc-node: waiting for a service named {service} that has a port\n"));
    loop {
        if let Some(port) = connector.port(service).await {
            return Ok(port);
        }
        notice.take().into_iter().for_each(|notice| ctx.output(OutputStream::Stderr, notice.as_bytes()));
        ctx.cancel_token()
            .run_until_cancelled(tokio::time::sleep(LOOKUP_PAUSE))
            .await
            .ok_or_else(TaskError::stopped)?;
    }
}

impl ServiceRoutes {
    /// `own` is the service beside whose program the command runs; it is on the loopback, as it is for that program.
    pub(crate) async fn open(
        ctx: &TaskContext,
        hub: &ReplicaHub,
        (services, own): (&[ConnectedService], Option<&ConnectedService>),
        has_own_network: bool,
    ) -> Result<Self, TaskError> {
        if services.is_empty() && own.is_none() {
            return Ok(Self::default());
        }
        let connector = hub.connector().ok_or_else(|| failed("the node is starting or stopping"))?;

        let mut routes = Vec::new();
        let others = services.iter().map(|service| (service, service.address()));
        for (ConnectedService { name, port, .. }, ip) in
            own.map(|own| (own, Ipv4Addr::LOCALHOST)).into_iter().chain(others)
        {
            let (address, listener) = if has_own_network {
                let port = if let Some(port) = port { *port } else { port_of(ctx, &*connector, name).await? };
                (SocketAddrV4::new(ip, port), None)
            } else {
                let listener = listen((Ipv4Addr::LOCALHOST, 0).into()).map_err(failed)?;
                (SocketAddrV4::new(Ipv4Addr::LOCALHOST, listener.local_addr().map_err(failed)?.port()), Some(listener))
            };
            routes.push(ServiceRoute { service: name.clone(), address, listener, host: ip });
        }
        Ok(Self { routes, connector: Some(connector) })
    }

    /// The detours that give the services their names in the device's network. A port below 1024 needs one, too.
    pub(crate) fn detours(&self, own_port: Option<(u16, u16)>) -> PortDetours {
        let mut detours = PortDetours::default();
        let others = self.routes.iter().filter(|route| route.host != Ipv4Addr::LOCALHOST);
        detours.services.extend(others.map(|route| (route.host, route.address.port())));
        detours.own = own_port.filter(|(declared, _)| *declared < 1024);
        detours
    }

    /// The port of the first route.
    pub(crate) fn first_port(&self) -> Option<u16> {
        self.routes.first().map(|route| route.address.port())
    }

    /// The host names that the sandbox has to provide. The `own` service is on the loopback unless it has a route.
    pub(crate) fn hosts(&self, own: Option<&ConnectedService>) -> Vec<(String, Ipv4Addr)> {
        let own = own.filter(|own| self.routes.iter().all(|route| route.service != own.name));
        let hosts = self.routes.iter().map(|route| (route.service.clone(), route.host));
        hosts.chain(own.map(|own| (own.name.clone(), Ipv4Addr::LOCALHOST))).collect()
    }

    /// The addresses on which the sandbox has to listen.
    pub(crate) fn listeners(&self) -> Vec<SocketAddrV4> {
        self.routes.iter().filter(|route| route.listener.is_none()).map(|route| route.address).collect()
    }

    /// Replaces `{NAME}`, `{NAME.host}` and `{NAME.port}`.
    pub(crate) fn name_addresses(&self, program: &mut ProgramSpec) {
        for ServiceRoute { service, address, .. } in &self.routes {
            fill_placeholder(program, service, &address.to_string());
            fill_placeholder(program, &format!("{service}.host"), &address.ip().to_string());
            fill_placeholder(program, &format!("{service}.port"), &address.port().to_string());
        }
    }

    /// Carries the connections of the program that has started, until the result is dropped.
    pub(crate) async fn serve(
        self,
        sockets: Option<&SocketSource>,
        origin: ClientOrigin,
    ) -> Result<Option<DropGuard>, TaskError> {
        let Some(connector) = self.connector else { return Ok(None) };
        let ended = CancellationToken::new();
        let guard = ended.clone().drop_guard();
        for ServiceRoute { service, listener, .. } in self.routes {
            let listener = match (listener, sockets) {
                (Some(listener), _) => listener,
                (None, Some(sockets)) => sockets.listener().await.map_err(failed)?,
                (None, None) => return Err(failed(io::Error::from(io::ErrorKind::Unsupported))),
            };
            let listener = ServiceListener::of_command(listener, origin);
            let connector = Arc::clone(&connector);
            let ended = ended.clone();
            tokio::spawn(async move { connector.forward(listener, &service, ended).await });
        }
        Ok(Some(guard))
    }
}

/// Replaces `{NAME}` in the arguments and variables of a program. `${NAME}` belongs to the shell.
pub(crate) fn fill_placeholder(program: &mut ProgramSpec, name: &str, value: &str) {
    let placeholder = format!("{{{name}}}");
    let of_shell = format!("${{{name}}}");
    let values = program.env.iter_mut().map(|(_, value)| value);
    for word in program.args.iter_mut().chain(values) {
        if let Some(text) = word.to_str().filter(|text| text.contains(&placeholder)) {
            let parts: Vec<_> = text.split(&of_shell).map(|part| part.replace(&placeholder, value)).collect();
            *word = OsString::from(parts.join(&of_shell));
        }
    }
}
