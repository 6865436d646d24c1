//! The routes for the web page, its sessions and the manual.

use crate::endpoint::routes;
use crate::task::request::or_default;
use serde::{Deserialize, Serialize};
use serde_json::Value;

routes! {
    /// Makes an address that signs one browser in.
    OPEN_PAGE: Owner = POST "/v1/page/codes" (; CodeRequest) -> SignInLink;
    /// The signed-in browsers.
    SESSIONS: Quick = GET "/v1/sessions" () -> Vec<SessionView>;
    /// Signs a browser out, or `all`.
    END_SESSION: Quick = DELETE "/v1/sessions/{id}" () -> Vec<SessionView>;
    /// This document.
    OPENAPI: Open = GET "/openapi.json" () -> Value;
    /// The pages of the manual, or the sections that a search finds.
    MANUAL: Open = GET "/v1/manual" (ManualQuery) -> Vec<TopicView>;
    /// A page of the manual.
    MANUAL_PAGE: Open = GET "/v1/manual/{topic}" () -> String;
    /// The web page.
    PAGE: Site = GET "/" () -> String;
    /// The manual and the description of the API, as a web page.
    DOCS_PAGE: Site = GET "/docs" () -> String;
    /// A file of the web page.
    PAGE_FILE: Site = GET "/page/{file}" () -> String;
    /// Signs a browser in with a code.
    SIGN_IN: Site = POST "/v1/session" (; SignInRequest) -> SessionView;
}

/// A page of the manual.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct TopicView {
    pub topic: String,
    pub title: String,
    /// The anchor of the section that a search has found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor: Option<String>,
    /// The sentence of that section that matches best.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excerpt: Option<String>,
}

/// The query of [`MANUAL`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ManualQuery {
    /// The words to look for.
    pub search: Option<String>,
}

/// The address that signs one browser in.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Started"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct SignInLink {
    pub url: String,
    pub expires_seconds: u64,
    pub read_only: bool,
}

/// A signed-in browser.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct SessionView {
    pub id: String,
    pub browser: String,
    pub read_only: bool,
    /// Whether it may only run templates.
    #[serde(default)]
    pub templates_only: bool,
    pub signed_in_at: String,
    /// Whether the request came from this browser.
    pub this: bool,
}

/// The request of `rc-node open`.
#[derive(Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct CodeRequest {
    /// For a browser on another device.
    #[serde(deserialize_with = "or_default")]
    pub phone: bool,
    #[serde(deserialize_with = "or_default")]
    pub read_only: bool,
    /// The browser may only run templates, and follow the jobs that it has started.
    #[serde(deserialize_with = "or_default")]
    pub templates_only: bool,
}

/// The code that signs a browser in.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct SignInRequest {
    pub code: String,
}
