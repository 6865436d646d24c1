//! A route of the API: the method, the path, and the types of query and answer. `routes` declares them.

pub(crate) use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use std::marker::PhantomData;

/// Declares the routes of a topic as constants. A row has a line about the route, its name and [`RouteClass`], the method
/// and the path, and the types of its query, its body and its answer. The body's type only describes it for OpenAPI.
macro_rules! routes {
    ($(#[doc = $about:literal]
        $name:ident: $class:ident = $method:ident $path:literal ($($query:ty)? $(; $body:ty)?) -> $answer:ty;)+) => {
        $(#[doc = $about]
        pub const $name: $crate::endpoint::ApiEndpoint<$answer $(, $query)?> = {
            use $crate::endpoint::{ApiEndpoint, Method, RouteClass};
            ApiEndpoint::new(RouteClass::$class, Method::$method, $path)
        };)+

        #[cfg(test)]
        pub(super) fn descriptions() -> Vec<$crate::openapi::RouteDescription> {
            use $crate::openapi::{RouteDescription, SchemaFn, shape};
            vec![$(RouteDescription {
                about: $about,
                class: $name.class(),
                method: stringify!($method).to_lowercase(),
                path: $path,
                query: Option::<SchemaFn>::None$(.or(Some(shape::<$query>)))?,
                body: Option::<SchemaFn>::None$(.or(Some(shape::<$body>)))?,
                answer: shape::<$answer>,
            }),+]
        }
    };
}
pub(super) use routes;

/// The listeners that serve a route, the clients that may call it, and its time limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RouteClass {
    /// Only on the unix socket.
    Owner,
    /// Needs the token, and has a minute to answer.
    Quick,
    /// Needs the token, and limits its own time. These are the most frequent routes, and a middleware layer would cost
    /// time on each request.
    Waiting,
    /// Needs the token, and has no time limit: a transfer ends when it stops making progress.
    Bulk,
    /// Needs neither token nor session.
    Open,
    /// The web page and signing in: open, and only on the TCP port.
    Site,
}

/// A route whose query is a `Q` and whose answer is an `A`, or a stream of them.
pub struct ApiEndpoint<A, Q = ()> {
    class: RouteClass,
    method: Method,
    path: &'static str,
    types: PhantomData<fn(Q) -> A>,
}

/// A request to a route.
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct ApiCall<A, Q = ()> {
    pub method: Method,
    /// The path with its parameters filled in, and the query.
    pub uri: String,
    pub body: Option<Vec<u8>>,
    types: PhantomData<fn(Q) -> A>,
}

impl<A, Q: Serialize> ApiEndpoint<A, Q> {
    pub(super) const fn new(class: RouteClass, method: Method, path: &'static str) -> Self {
        Self { class, method, path, types: PhantomData }
    }

    /// The rules by which the node serves the route.
    pub const fn class(&self) -> RouteClass {
        self.class
    }

    /// The HTTP method.
    pub const fn method(&self) -> &Method {
        &self.method
    }

    /// The path, with its parameters in braces.
    pub const fn path(&self) -> &'static str {
        self.path
    }

    /// A request to a route without parameters.
    pub fn call(&self) -> ApiCall<A, Q> {
        ApiCall { method: self.method.clone(), uri: self.path.to_owned(), body: None, types: PhantomData }
    }

    /// A request about one task, batch or device.
    pub fn of(&self, id: &str) -> ApiCall<A, Q> {
        self.call().of(id)
    }
}

impl<A, Q: Serialize> ApiCall<A, Q> {
    /// Fills in the next parameter of the path.
    pub fn of(mut self, part: &str) -> Self {
        if let (Some(begin), Some(end)) = (self.uri.find('{'), self.uri.find('}')) {
            self.uri.replace_range(begin..=end, &path_part(part));
        }
        self
    }

    /// Appends the query.
    pub fn query(mut self, query: &Q) -> Self {
        let query = serde_urlencoded::to_string(query).expect("queries have fields with single values");
        if !query.is_empty() {
            self.uri = format!("{}?{query}", self.uri);
        }
        self
    }

    /// Sets the body.
    pub fn body(self, json: Vec<u8>) -> Self {
        Self { body: Some(json), ..self }
    }
}

/// Escapes a text for use as one part of a path.
#[must_use]
pub fn path_part(text: &str) -> String {
    const SPECIAL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(text, SPECIAL).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    struct Query {
        wait: Option<f64>,
        #[serde(rename = "type")]
        task_type: Option<&'static str>,
    }

    #[test]
    fn a_request_names_its_parameters() {
        let order: ApiEndpoint<(), Query> =
            ApiEndpoint::new(RouteClass::Quick, Method::POST, "/v1/peers/{device}/{order}");
        let call = order.of("a/b {x}").of("pause");
        assert_eq!((call.method.clone(), call.uri.as_str()), (Method::POST, "/v1/peers/a%2Fb%20%7Bx%7D/pause"));
        let uri = |wait, task_type| order.call().query(&Query { wait, task_type }).uri;
        assert!(uri(None, None).ends_with("{order}"));
        assert!(uri(Some(0.5), Some("a&b")).ends_with("?wait=0.5&type=a%26b"));
    }
}
