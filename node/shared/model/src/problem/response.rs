//! A problem as an answer of axum. The orphan rule keeps this out of the server.

use super::{ApiProblem, ErrorCode};
use axum::extract::rejection::QueryRejection;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use rc_node_base::parse_error::reworded;

impl IntoResponse for ApiProblem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_vec(&self).unwrap_or_default();
        let kind = [(header::CONTENT_TYPE, "application/problem+json")];
        let mut response = (status, kind, body).into_response();
        // `ApiFrontend::answer` may add a hint; see `routes::hints`.
        response.extensions_mut().insert(self);

        let headers = response.headers_mut();
        if status == StatusCode::TOO_MANY_REQUESTS {
            headers.insert(header::RETRY_AFTER, header::HeaderValue::from_static("5"));
        }

        if status == StatusCode::UNAUTHORIZED {
            // The scheme needs a parameter (RFC 6750, section 3).
            let challenge = header::HeaderValue::from_static("Bearer realm=\"rc-node\"");
            headers.insert(header::WWW_AUTHENTICATE, challenge);
        }
        response
    }
}

impl From<QueryRejection> for ApiProblem {
    fn from(rejection: QueryRejection) -> Self {
        Self::new(ErrorCode::InvalidRequest, reworded(&rejection.body_text(), "an object"))
    }
}
