//! Reads the owner's mirrors, proxies and certificates from the files and variables of micromamba, uv and pip. The tools
//! get these alone: other channels, pins or strategies would make a lock depend on the device that resolved it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use saphyr_parser::{Event, Parser};
use serde_json::{Value, json};

const CHANNEL: &str = "conda-forge";

/// Variables that all tools get as they are, in upper or lower case.
const PASSED_VARIABLES: [&str; 11] = [
    "PATH",
    "APT_CONFIG",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
    "NO_PROXY",
    "NETRC",
    "SSL_CERT_DIR",
    "SSL_CLIENT_CERT",
    "LD_LIBRARY_PATH",
    "SYSTEMROOT",
];
const CERTIFICATE_VARIABLES: [&str; 3] = ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"];
const SYSTEM_CERTIFICATES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The environment of the owner's node.
#[derive(Clone)]
pub(super) struct OwnerVariables(BTreeMap<String, String>);

impl fmt::Debug for OwnerVariables {
    /// The values may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OwnerVariables")
    }
}

impl OwnerVariables {
    pub fn new(all: impl Iterator<Item = (OsString, OsString)>) -> Self {
        Self(all.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))).collect())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn first(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| self.get(name)).map(str::to_owned)
    }

    pub fn home(&self) -> Option<PathBuf> {
        self.get("HOME").map(PathBuf::from)
    }

    /// The variables that every tool gets. The tools have another home, so `.netrc` is named.
    pub fn passed(&self) -> Vec<(String, String)> {
        let netrc = self.home().map(|home| home.join(".netrc")).filter(|path| path.exists());
        let netrc = netrc.map(|path| ("NETRC".to_owned(), path.display().to_string()));
        let passed = self.0.iter().filter(|(name, _)| PASSED_VARIABLES.contains(&name.to_uppercase().as_str()));
        netrc.into_iter().chain(passed.map(|(name, value)| (name.clone(), value.clone()))).collect()
    }

    /// The certificates that Node should trust besides its own, which lack those that the owner has added.
    pub fn certificates_for_node(&self) -> Option<String> {
        let of_system = || SYSTEM_CERTIFICATES.into_iter().find(|file| Path::new(file).exists()).map(str::to_owned);
        self.first(&["NODE_EXTRA_CA_CERTS"]).or_else(|| self.first(&CERTIFICATE_VARIABLES)).or_else(of_system)
    }

    /// The variables that decide which files of settings micromamba reads.
    pub fn locating_rc_files(&self) -> impl Iterator<Item = (&str, &str)> {
        let names = ["HOME", "XDG_CONFIG_HOME", "CONDARC", "MAMBARC", "MAMBA_ROOT_PREFIX"];
        names.into_iter().filter_map(|name| Some((name, self.get(name)?)))
    }

    /// Replaces `~/` at the start.
    pub fn path(&self, text: &str) -> PathBuf {
        text.strip_prefix("~/").zip(self.home()).map_or_else(|| text.into(), |(rest, home)| home.join(rest))
    }

    /// Replaces `${NAME}`, as micromamba does in its files.
    fn expand(&self, text: &str) -> String {
        let mut parts = text.split("${");
        let start = parts.next().unwrap_or_default().to_owned();
        parts.fold(start, |done, part| {
            match part.split_once('}').and_then(|(name, rest)| Some((self.get(name)?, rest))) {
                Some((value, rest)) => done + value + rest,
                None => done + "${" + part,
            }
        })
    }
}

/// The way to conda-forge.
#[derive(Clone)]
pub(super) struct ChannelSettings {
    /// The channel's URLs, in the order in which they are tried. Never empty.
    pub mirrors: Vec<String>,
    /// The keys for micromamba's file that concern certificates and proxies.
    pub network: Value,
}

impl ChannelSettings {
    /// `files` holds the texts of micromamba's files, the one with the highest precedence first. `usual_alias` is the
    /// place where micromamba looks for channels by itself.
    pub fn read(files: &[String], usual_alias: &str, variables: &OwnerVariables) -> Self {
        let files: Vec<_> = files.iter().map(|text| yaml_values(&variables.expand(text))).collect();
        let all = |key: &str| {
            let mut lists = files.iter().map(|file| {
                file.iter().filter(|(path, _)| path == key).map(|(_, value)| value.clone()).collect::<Vec<_>>()
            });
            lists.find(|values| !values.is_empty()).unwrap_or_default()
        };
        let setting = |key: &str| {
            let name = key.to_uppercase();
            variables.first(&[&format!("MAMBA_{name}"), &format!("CONDA_{name}")]).or_else(|| all(key).pop())
        };
        let below = |base: String| format!("{}/{CHANNEL}", base.trim_end_matches('/'));
        let urls = |key: &str| all(key).into_iter().map(|url| url.trim_end_matches('/').to_owned());
        let choices: [Vec<String>; 4] = [
            urls(&format!("mirrored_channels/{CHANNEL}")).collect(),
            urls(&format!("custom_multichannels/{CHANNEL}")).collect(),
            all(&format!("custom_channels/{CHANNEL}")).into_iter().map(below).collect(),
            urls("channels").filter(|url| url.contains("://") && url.ends_with(&format!("/{CHANNEL}"))).collect(),
        ];
        let alias = || vec![below(setting("channel_alias").unwrap_or_else(|| usual_alias.to_owned()))];
        let mirrors = choices.into_iter().find(|urls| !urls.is_empty()).unwrap_or_else(alias);

        let proxies = files.iter().rev().flatten();
        let proxies = proxies.filter_map(|(path, url)| Some((path.strip_prefix("proxy_servers/")?, url)));
        let mut network = json!({ "proxy_servers": proxies.collect::<BTreeMap<_, _>>() });
        let verify = setting("cacert_path").or_else(|| setting("ssl_verify"));
        let verify = verify.filter(|value| !value.eq_ignore_ascii_case("true") && value != "truststore");
        if let Some(verify) = verify.or_else(|| variables.first(&CERTIFICATE_VARIABLES)) {
            let is_off = verify.eq_ignore_ascii_case("false");
            network["ssl_verify"] = if is_off { json!("false") } else { json!(variables.path(&verify).to_str()) };
        }
        Self { mirrors, network }
    }
}

/// Each scalar of a YAML text, with the keys that lead to it, joined by `/`.
fn yaml_values(text: &str) -> Vec<(String, String)> {
    const DEPTH_MAX: usize = 8;
    // For each open collection: whether it is a mapping, and the key whose value comes next.
    let mut open: Vec<(bool, Option<String>)> = Vec::new();
    let mut values = Vec::new();
    for (event, _) in Parser::new_from_str(text).map_while(Result::ok) {
        match event {
            Event::MappingStart(..) | Event::SequenceStart(..) if open.len() < DEPTH_MAX => {
                open.push((matches!(event, Event::MappingStart(..)), None));
                continue;
            }
            Event::MappingStart(..) | Event::SequenceStart(..) | Event::StreamEnd => break,
            Event::MappingEnd | Event::SequenceEnd => drop(open.pop()),
            Event::Scalar(value, ..) => {
                if let Some((true, key @ None)) = open.last_mut() {
                    *key = Some(value.into_owned());
                    continue;
                }
                if !["", "~", "null"].contains(&&*value) {
                    let keys: Vec<_> = open.iter().filter_map(|(_, key)| key.as_deref()).collect();
                    values.push((keys.join("/"), value.into_owned()));
                }
            }
            _ => {}
        }
        if let Some((_, key)) = open.last_mut() {
            *key = None;
        }
    }
    values
}

/// The way to the wheel index, for uv and pip alike.
#[derive(Clone)]
pub(super) struct IndexSettings {
    /// `None` leaves it to the tools.
    pub url: Option<String>,
    pub variables: Vec<(&'static str, String)>,
}

impl IndexSettings {
    pub fn load(variables: &OwnerVariables) -> Self {
        let config = variables.get("XDG_CONFIG_HOME").map_or_else(|| variables.path("~/.config"), PathBuf::from);
        let texts = |named: &str, paths: Vec<PathBuf>| -> Vec<String> {
            let paths = variables.get(named).map(PathBuf::from).into_iter().chain(paths);
            paths.filter(|path| path.is_absolute()).filter_map(|path| std::fs::read_to_string(path).ok()).collect()
        };
        let uv = texts("UV_CONFIG_FILE", vec![config.join("uv/uv.toml"), "/etc/uv/uv.toml".into()]);
        let others =
            ["~/Library/Application Support/pip/pip.conf", "~/.pip/pip.conf", "/etc/pip.conf", "/etc/xdg/pip/pip.conf"];
        let pip = std::iter::once(config.join("pip/pip.conf")).chain(others.map(|path| variables.path(path)));
        Self::read(&uv, &texts("PIP_CONFIG_FILE", pip.collect()), variables)
    }

    /// Variables count before files, and uv's settings before pip's.
    fn read(uv_files: &[String], pip_files: &[String], variables: &OwnerVariables) -> Self {
        let uv_files: Vec<toml::Table> = uv_files.iter().filter_map(|text| toml::from_str(text).ok()).collect();
        let uv = |key: &str| uv_files.iter().find_map(|file| file.get(key));
        let uv_text = |key: &str| uv(key).and_then(toml::Value::as_str).map(str::to_owned);
        let pip_variable = |key: &str| variables.first(&[&format!("PIP_{}", key.to_uppercase().replace('-', "_"))]);
        let pip = |key: &str| pip_variable(key).or_else(|| pip_files.iter().find_map(|text| ini_value(text, key)));

        let url = (variables.first(&["UV_DEFAULT_INDEX", "UV_INDEX_URL", "PIP_INDEX_URL"]))
            .or_else(|| uv_files.iter().find_map(uv_default_index))
            .or_else(|| pip("index-url"));
        // uv allows `NAME=URL`.
        let url = url.map(|url| match url.split_once('=') {
            Some((name, rest)) if !name.contains('/') => rest.to_owned(),
            _ => url,
        });
        let mut set = Vec::new();
        let mut add = |names: &[&'static str], value: Option<String>| {
            set.extend(names.iter().filter_map(|&name| Some((name, value.clone()?))));
        };
        add(&["UV_DEFAULT_INDEX", "PIP_INDEX_URL"], url.clone());

        let wants_system = variables.first(&["UV_SYSTEM_CERTS", "UV_NATIVE_TLS"]).is_some()
            || ["system-certs", "native-tls"].iter().any(|key| uv(key).and_then(toml::Value::as_bool) == Some(true));
        let system = SYSTEM_CERTIFICATES.into_iter().find(|path| wants_system && Path::new(path).exists());
        let certificates =
            pip("cert").or_else(|| variables.first(&CERTIFICATE_VARIABLES)).or_else(|| system.map(str::to_owned));
        let path = |text: String| variables.path(&text).display().to_string();
        add(&["SSL_CERT_FILE", "PIP_CERT"], certificates.map(path));
        let client = variables.first(&["SSL_CLIENT_CERT"]).or_else(|| pip("client-cert"));
        add(&["SSL_CLIENT_CERT", "PIP_CLIENT_CERT"], client.map(path));
        for (names, key) in
            [(["HTTP_PROXY", "http_proxy"], "http-proxy"), (["HTTPS_PROXY", "https_proxy"], "https-proxy")]
        {
            add(&names, uv_text(key).or_else(|| pip("proxy")));
        }
        let listed = uv("allow-insecure-host").and_then(toml::Value::as_array).into_iter().flatten();
        let mut insecure: Vec<String> = listed.filter_map(toml::Value::as_str).map(str::to_owned).collect();
        insecure.extend(variables.first(&["UV_INSECURE_HOST"]).into_iter().chain(pip("trusted-host")));
        // Unlike uv, pip ignores an index without TLS unless it is listed.
        insecure.extend(url.iter().filter(|url| url.starts_with("http://")).map(|url| host_of(url).to_owned()));
        add(&["UV_INSECURE_HOST", "PIP_TRUSTED_HOST"], Some(insecure.join(" ")).filter(|hosts| !hosts.is_empty()));
        Self { url, variables: set }
    }
}

fn uv_default_index(file: &toml::Table) -> Option<String> {
    let mut indexes = file.get("index").and_then(toml::Value::as_array).into_iter().flatten();
    let default = indexes.find(|index| index.get("default").and_then(toml::Value::as_bool) == Some(true));
    let url = (default.and_then(|index| index.get("url")))
        .or_else(|| file.get("pip")?.get("index-url"))
        .or_else(|| file.get("index-url"));
    Some(url?.as_str()?.to_owned())
}

/// A value of pip.conf. Indented lines continue it.
fn ini_value(text: &str, key: &str) -> Option<String> {
    let mut section = "";
    let mut found = BTreeMap::new();
    let mut lines = text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])).peekable();
    while let Some(line) = lines.next() {
        let indent = |line: &str| line.len() - line.trim_start().len();
        if line.trim_start().starts_with('[') {
            section = line.trim();
        } else if let Some((name, value)) = line.split_once(['=', ':']) {
            let more = std::iter::from_fn(|| lines.next_if(|next| indent(next) > indent(line)));
            let words: Vec<_> = std::iter::once(value).chain(more).map(str::trim).collect();
            if name.trim().replace('_', "-") == key {
                found.insert(section, words.join(" ").trim().to_owned());
            }
        }
    }

    let value = ["[download]", "[install]", "[global]"].iter().find_map(|section| found.remove(section));
    value.filter(|value| !value.is_empty())
}

/// The host and port of a URL, without its credentials.
pub(super) fn host_of(url: &str) -> &str {
    let authority = url.split_once("://").map_or(url, |(_, rest)| rest).split('/').next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

pub(super) fn fuzz(text: &str) {
    let files = [text.to_owned()];
    let variables = OwnerVariables(BTreeMap::new());
    assert!(!ChannelSettings::read(&files, "", &variables).mirrors.is_empty());
    drop(IndexSettings::read(&files, &files, &variables));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> OwnerVariables {
        OwnerVariables::new(pairs.iter().map(|(name, value)| (name.into(), value.into())))
    }

    #[test]
    fn mirrors_of_the_channel_are_found_and_other_channels_ignored() {
        let owner = variables(&[("TOKEN", "t0"), ("HOME", "/h")]);
        for (text, expected) in [
            ("channels: [defaults, 'https://m/other']\nchannel_alias:", "https://usual/conda-forge"),
            ("channel_alias: https://u:${TOKEN}@m/c/", "https://u:t0@m/c/conda-forge"),
            ("custom_channels:\n  other: https://o\n  conda-forge: https://m\n", "https://m/conda-forge"),
            ("channels:\n  - https://m/cloud/conda-forge/\n  - defaults\n", "https://m/cloud/conda-forge"),
            (
                "mirrored_channels: {conda-forge: [https://a/x, https://b/y]}\nchannel_alias: https://m",
                "https://a/x https://b/y",
            ),
        ] {
            assert_eq!(ChannelSettings::read(&[text.to_owned()], "https://usual", &owner).mirrors.join(" "), expected);
        }
        let files = ["ssl_verify: ~/ca.pem", "ssl_verify: False\nproxy_servers:\n  https: http://p:1\n"];
        let network = ChannelSettings::read(&files.map(str::to_owned), "", &owner).network;
        assert_eq!(network, json!({"ssl_verify": "/h/ca.pem", "proxy_servers": {"https": "http://p:1"}}));
    }

    #[test]
    fn uv_and_pip_share_their_settings() {
        let pip =
            ["[global]\n; index-url = no\nindex_url = https://p/simple\ncert = /ca.pem\ntrusted-host =\n  a\n  b\n"
                .into()];
        let read = |uv: &str, set: &[(&str, &str)]| IndexSettings::read(&[uv.to_owned()], &pip, &variables(set));
        let from_pip = read("[[index]]\nurl = 'https://other'", &[]);
        assert_eq!(from_pip.url.unwrap(), "https://p/simple");
        assert!(from_pip.variables.contains(&("SSL_CERT_FILE", "/ca.pem".to_owned())));
        assert!(from_pip.variables.contains(&("UV_INSECURE_HOST", "a b".to_owned())));
        assert_eq!(read("[[index]]\nurl = 'https://u'\ndefault = true", &[]).url.unwrap(), "https://u");
        assert_eq!(read("[pip]\nindex-url = 'https://u'", &[]).url.unwrap(), "https://u");
        assert_eq!(read("index-url = 'https://u'", &[("UV_DEFAULT_INDEX", "m=https://v")]).url.unwrap(), "https://v");
    }
}
