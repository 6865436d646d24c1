//! Wraps the routes: checks the path before them and improves error answers after them. A plain function instead of a
//! middleware layer, because a layer is cloned and boxed for each request.

use super::hints::explain;
use super::state::AppState;
use axum::Router;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use percent_encoding::percent_decode_str;
use rc_node_engine::handle::NodeApi;
use rc_node_model::problem::{ApiProblem, ErrorCode};

/// The API behind one of its listeners.
#[derive(Clone)]
pub struct ApiFrontend<N> {
    app: AppState<N>,
    routes: TowerToHyperService<Router>,
}

impl<N: NodeApi> ApiFrontend<N> {
    pub(super) fn new(app: AppState<N>, routes: Router<AppState<N>>) -> Self {
        let routes = TowerToHyperService::new(routes.with_state(app.clone()));
        Self { app, routes }
    }

    /// Answers a request.
    pub async fn answer(&self, request: Request) -> Response {
        let path = request.uri().path().to_owned();
        if !is_text(&path) {
            return ApiProblem::new(ErrorCode::InvalidRequest, "the path is not UTF-8 after decoding its %-escapes")
                .into_response();
        }
        let Ok(response) = self.routes.call(request).await;
        match response.extensions().get::<ApiProblem>().cloned() {
            Some(problem) => explain(&self.app, &path, problem).await.unwrap_or(response),
            None => response,
        }
    }
}

/// Whether a path decodes to valid UTF-8; every variable part of it is a name.
fn is_text(path: &str) -> bool {
    percent_decode_str(path).decode_utf8().is_ok()
}

#[cfg(test)]
mod tests {
    use super::is_text;

    #[test]
    fn paths_must_decode_to_utf8() {
        for text in ["/v1/tasks/last", "/a%20b/%C3%bc", "/%", "/%2", "/%zz%", "/100%/x", "/%e2%82%ac"] {
            assert!(is_text(text), "{text}");
        }
        for noise in ["/%ff", "/%c3", "/v1/blobs/0b%b0", "/%C3%28", "/%ed%a0%80"] {
            assert!(!is_text(noise), "{noise}");
        }
    }
}
