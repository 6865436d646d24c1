//! The files of the page, as parts of the program.

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use std::sync::LazyLock;

/// Only files of the node itself run or show anything, and no other site may frame the page.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob: data:; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct PageAsset {
    name: &'static str,
    kind: &'static str,
    text: &'static str,
}

macro_rules! assets {
    ($($name:literal $kind:literal,)+) => {
        const ASSETS: &[PageAsset] =
            &[$(PageAsset { name: $name, kind: $kind, text: include_str!(concat!("files/", $name)) },)+];
    };
}

// A script stands after those that it imports.
assets! {
    "index.html" "text/html; charset=utf-8",
    "style.css" "text/css; charset=utf-8",
    "icon.svg" "image/svg+xml",
    "words.js" "text/javascript; charset=utf-8",
    "base.js" "text/javascript; charset=utf-8",
    "charts.js" "text/javascript; charset=utf-8",
    "devices.js" "text/javascript; charset=utf-8",
    "tasks.js" "text/javascript; charset=utf-8",
    "jobs.js" "text/javascript; charset=utf-8",
    "timeline.js" "text/javascript; charset=utf-8",
    "attention.js" "text/javascript; charset=utf-8",
    "overview.js" "text/javascript; charset=utf-8",
    "rules.js" "text/javascript; charset=utf-8",
    "device.js" "text/javascript; charset=utf-8",
    "invite.js" "text/javascript; charset=utf-8",
    "downloads.js" "text/javascript; charset=utf-8",
    "form.js" "text/javascript; charset=utf-8",
    "task.js" "text/javascript; charset=utf-8",
    "results.js" "text/javascript; charset=utf-8",
    "batches.js" "text/javascript; charset=utf-8",
    "schedules.js" "text/javascript; charset=utf-8",
    "catalog.js" "text/javascript; charset=utf-8",
    "submit.js" "text/javascript; charset=utf-8",
    "browsers.js" "text/javascript; charset=utf-8",
    "app.js" "text/javascript; charset=utf-8",
    "docs.html" "text/html; charset=utf-8",
    "docs.js" "text/javascript; charset=utf-8",
}

/// Changes with the content of any file. Browsers ask each time and get no second copy.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = blake3::Hasher::new();
    for asset in ASSETS {
        hasher.update(asset.text.as_bytes());
    }
    format!("\"{}\"", &hasher.finalize().to_hex()[..16])
});

/// `app.js` with all that it imports: each request delays the first view, and a browser sends only six at a time.
static APP: LazyLock<String> = LazyLock::new(|| {
    let scripts = ASSETS.iter().filter(|asset| asset.name.ends_with(".js") && asset.name != "docs.js");
    format!("const modules = {{}}\n{}", scripts.map(as_block).collect::<String>())
});

/// A module as a block that takes its imports from `modules` and leaves its exports there. Comments and indentation stay
/// behind, so no string may span lines.
fn as_block(module: &PageAsset) -> String {
    let mut block = String::from("{\n");
    let mut exports = Vec::new();
    for line in module.text.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with("//")) {
        // The formatter spreads a long import over several lines.
        if line.starts_with("import ") || line.starts_with("} from ") {
            let line = line.replacen("import ", "const ", 1);
            block += &match line.split_once(" from ") {
                Some((names, file)) => format!("{names} = modules[{file}]"),
                None => line,
            };
        } else if let Some(item) = line.strip_prefix("export ") {
            exports.extend(item.trim_start_matches("async ").split([' ', '(']).nth(1));
            block += item;
        } else {
            block += line;
        }
        block.push('\n');
    }

    format!("{block}modules[\"./{}\"] = {{ {} }}\n}}\n", module.name, exports.join(", "))
}

/// A file of the page, if there is one of this name.
pub(crate) fn answer(name: &str, asked: &HeaderMap) -> Option<Response> {
    let asset = ASSETS.iter().find(|asset| asset.name == name)?;
    let is_known = asked.get(header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == VERSION.as_bytes());
    let mut response = if is_known {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        let text = if name == "app.js" { APP.as_str() } else { asset.text };
        Body::from(Bytes::from_static(text.as_bytes())).into_response()
    };

    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_TYPE, asset.kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-cache"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }

    if let Ok(version) = HeaderValue::from_str(&VERSION) {
        headers.insert(header::ETAG, version);
    }
    Some(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A phone loads all of it at the first visit.
    const BYTES_MAX: usize = 150 * 1024;

    #[test]
    fn a_module_becomes_a_block() {
        let text = "import { a, b } from \"./x.js\"\nexport async function f() {}\nconst own = 1\nexport const c = a";
        assert_eq!(
            as_block(&PageAsset { name: "y.js", kind: "", text }),
            "{\nconst { a, b } = modules[\"./x.js\"]\nasync function f() {}\nconst own = 1\nconst c = a\n\
             modules[\"./y.js\"] = { f, c }\n}\n"
        );
        assert_eq!(
            as_block(&PageAsset { name: "y.js", kind: "", text: "import {\n  a,\n} from \"./x.js\"" }),
            "{\nconst {\na,\n} = modules[\"./x.js\"]\nmodules[\"./y.js\"] = {  }\n}\n"
        );
        assert!(!APP.lines().any(|line| line.starts_with("import")), "the first view needs a single script");
    }

    #[test]
    fn the_page_is_small_and_names_only_its_own_files() {
        let is_in_app = |asset: &PageAsset| asset.name.ends_with(".js") && asset.name != "docs.js";
        let all = APP.len() + ASSETS.iter().filter(|it| !is_in_app(it)).map(|asset| asset.text.len()).sum::<usize>();
        assert!(all < BYTES_MAX, "{all} bytes");
        for (at, asset) in ASSETS.iter().enumerate() {
            for name in asset.text.split("from \"./").skip(1).filter_map(|rest| rest.split('"').next()) {
                assert!(ASSETS[..at].iter().any(|asset| asset.name == name), "{name} must come before {}", asset.name);
            }
            assert!(!asset.text.contains("innerHTML"), "{}: texts of users would become markup", asset.name);
        }
    }
}
