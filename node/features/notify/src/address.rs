//! The address of a target. All of it but scheme, host and port is secret, so no error and no `Debug` output has it.

use crate::format::MessageFormat;
use data_encoding::BASE64;
use percent_encoding::percent_decode_str;
use url::Url;

const URL_BYTES_MAX: usize = 2_048;
/// The length of the id in the path of a Mattermost webhook.
const MATTERMOST_ID_CHARS: usize = 26;

/// A request to a target.
#[non_exhaustive]
pub struct OutgoingPost {
    /// The address, without user name and password.
    pub url: String,
    /// Names in lower case, with values of printable ASCII.
    pub headers: Vec<(&'static str, String)>,
    /// The message.
    pub body: Vec<u8>,
}

/// A valid address.
pub(crate) struct TargetAddress(Url);

impl TargetAddress {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.len() > URL_BYTES_MAX {
            return Err(format!("has {} bytes; the limit is {URL_BYTES_MAX}", text.len()));
        }
        // The parser would drop line breaks, and join two lines to one address.
        if text.contains(|c: char| c.is_whitespace() || c.is_control()) {
            return Err("has a space or a line break".to_owned());
        }
        if !["http://", "https://"].iter().any(|scheme| text.to_ascii_lowercase().starts_with(scheme)) {
            return Err("must begin with http:// or https://".to_owned());
        }
        Url::parse(text).map(Self).map_err(|error| format!("is not valid: {error}"))
    }

    /// The part that may be shown.
    pub(crate) fn shown(&self) -> String {
        format!("{}/…", self.0.origin().ascii_serialization())
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<String> {
        self.0.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    }

    /// The format that the service at this address needs.
    pub(crate) fn usual_format(&self) -> MessageFormat {
        let host = self.0.host_str().unwrap_or_default();
        let path = self.0.path();
        let is_of = |domain: &str| host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
        let is_id = |id: &str| id.len() == MATTERMOST_ID_CHARS && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if host.split(['.', '-']).any(|part| part == "ntfy") {
            MessageFormat::Ntfy
        } else if is_of("slack.com") {
            MessageFormat::Slack
        } else if is_of("discord.com") || is_of("discordapp.com") {
            MessageFormat::Discord
        } else if is_of("telegram.org") || path.starts_with("/bot") && path.ends_with("/sendMessage") {
            MessageFormat::Telegram
        } else if path.ends_with("/message") && self.parameter("token").is_some() {
            MessageFormat::Gotify
        } else if path.rsplit_once("/hooks/").is_some_and(|(_, id)| is_id(id)) {
            MessageFormat::Mattermost
        } else {
            MessageFormat::Json
        }
    }

    /// Refuses an address at which no message of this format can arrive.
    pub(crate) fn check_for(&self, format: MessageFormat) -> Result<(), String> {
        let is_of_chat = self.0.path().ends_with("/sendMessage") && self.parameter("chat_id").is_some();
        match format {
            MessageFormat::Telegram if !is_of_chat => Err("must end with /sendMessage?chat_id=CHAT".to_owned()),
            MessageFormat::Ntfy if self.0.path() == "/" => Err("must end with a topic".to_owned()),
            _ => Ok(()),
        }
    }

    /// The request for a message. User name and password move into a header.
    pub(crate) fn post(&self, mut headers: Vec<(&'static str, String)>, body: Vec<u8>) -> OutgoingPost {
        let mut url = self.0.clone();
        if !url.username().is_empty() || url.password().is_some() {
            let pair = format!("{}:{}", url.username(), url.password().unwrap_or_default());
            let pair: Vec<u8> = percent_decode_str(&pair).collect();
            headers.push(("authorization", format!("Basic {}", BASE64.encode(&pair))));
            // Both fail only for an address without a host.
            let _ = (url.set_username(""), url.set_password(None));
        }
        OutgoingPost { url: url.into(), headers, body }
    }
}
