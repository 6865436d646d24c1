//! Collects the handlers of the routes, sorted by the rules under which they are served.

use super::state::AppState;
use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::routing::{MethodFilter, MethodRouter, on};
use rc_node_engine::handle::NodeApi;
use rc_node_model::endpoint::{ApiEndpoint, RouteClass};
use serde::Serialize;

/// The routes with their handlers.
pub(super) struct RouteTable<N>(Vec<(RouteClass, Method, &'static str, MethodRouter<AppState<N>>)>);

impl<N: NodeApi> RouteTable<N> {
    /// Lets each topic add its routes.
    pub(super) fn of(topics: &[fn(&mut Self)]) -> Self {
        let mut table = Self(Vec::new());
        topics.iter().for_each(|register| register(&mut table));
        table
    }

    pub(super) fn add<A, Q: Serialize, T: 'static>(
        &mut self,
        route: ApiEndpoint<A, Q>,
        handler: impl Handler<T, AppState<N>>,
    ) {
        let method = MethodFilter::try_from(route.method().clone()).expect("routes have standard methods");
        self.0.push((route.class(), route.method().clone(), route.path(), on(method, handler)));
    }

    /// The path of each route.
    #[cfg(test)]
    pub(super) fn paths(&self) -> Vec<&'static str> {
        self.0.iter().map(|(.., path, _)| *path).collect()
    }

    /// Keeps only the routes with such a method and path.
    pub(super) fn only(mut self, is_kept: fn(&Method, &str) -> bool) -> Self {
        self.0.retain(|(_, method, path, _)| is_kept(method, path));
        self
    }

    /// Takes the routes of one class out of the table.
    pub(super) fn take(&mut self, class: RouteClass) -> Router<AppState<N>> {
        let routes = self.0.extract_if(.., |(own, ..)| *own == class);
        routes.fold(Router::new(), |router, (.., path, handler)| router.route(path, handler))
    }
}
