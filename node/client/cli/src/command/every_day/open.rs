//! `open`: opens the node's web page in a browser that is signed in by it, or signs in a phone with a QR code.

use crate::args::OpenArgs;
use crate::command::shared::membership::qr;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow, prose_for_stderr};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::{END_SESSION, OPEN_PAGE, SESSIONS};
use serde::Serialize;
use serde_json::json;
use std::io::{IsTerminal, Write};

#[derive(Serialize)]
struct BrowserRow {
    id: String,
    browser: String,
    signed_in_at: String,
    read_only: bool,
    templates_only: bool,
}

pub(crate) async fn open(paths: &NodePaths, args: OpenArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    if let Some(id) = &args.end {
        session.client.call(END_SESSION.of(id)).await?;
        return Ok(ExitKind::Ok.code());
    }

    if args.list {
        let browsers = session.client.call(SESSIONS.call()).await?;
        let rows: Vec<_> = browsers.into_iter().map(BrowserRow::from).collect();
        FormatPrinter::stdout(args.output.output).list(&rows)?;
        return Ok(ExitKind::Ok.code());
    }

    let wanted = json!({ "phone": args.phone, "read_only": args.read_only, "templates_only": args.templates_only });
    let started = session.client.call(OPEN_PAGE.call().body(wanted.to_string().into_bytes())).await;
    let started = started.map_err(|error| match CliError::from(error) {
        closed if args.phone && closed.exit == ExitKind::NotAllowed => {
            CliError { what: "other devices cannot open the web page of this node".to_owned(), ..closed }
        }
        error => error,
    })?;

    let minutes = started.expires_seconds / 60;
    let stderr = std::io::stderr();
    if args.phone && stderr.is_terminal() {
        let mut text = qr::picture(&started.url).unwrap_or_default();
        let what = "Scan this with the phone's camera. It signs in one browser, once, within ";
        text.push_str(&prose_for_stderr(&format!("{what}{minutes} minutes.\n"), 0));
        // The address itself follows on stdout, so a failure here does not matter.
        let _ = stderr.lock().write_all(text.as_bytes());
    }

    let shows = args.phone || args.print;
    if !shows {
        if launch(&started.url) {
            return Ok(ExitKind::Ok.code());
        }
        ProgressReporter::stderr()
            .notice(&format!("found no browser; open this address on this device within {minutes} minutes:"));
    }

    FormatPrinter::stdout(OutputFormat::Table).text(&format!("{}\n", started.url))?;
    Ok(ExitKind::Ok.code())
}

/// Opens the address in the user's browser. Returns `false` if there is none.
fn launch(url: &str) -> bool {
    // Without a display, some browsers start in the terminal.
    let is_headless = cfg!(target_os = "linux")
        && ["DISPLAY", "WAYLAND_DISPLAY", "ANDROID_ROOT", "BROWSER"]
            .iter()
            .all(|name| std::env::var_os(name).is_none());
    !is_headless && open::that_detached(url).is_ok()
}

impl From<rc_node_model::routes::SessionView> for BrowserRow {
    fn from(view: rc_node_model::routes::SessionView) -> Self {
        let rc_node_model::routes::SessionView { id, browser, read_only, templates_only, signed_in_at, .. } = view;
        Self { id, browser, signed_in_at, read_only, templates_only }
    }
}

impl TableRow for BrowserRow {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = (&["ID", "BROWSER", "SIGNED IN", "ACCESS"], &[]);
    const FIT: TableFit = TableFit { spare: &["SIGNED IN"], clipped: &["BROWSER"] };
    fn id(&self) -> String {
        self.id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let access = match (self.templates_only, self.read_only) {
            (true, _) => "templates only",
            (false, true) => "read-only",
            (false, false) => "full",
        };
        vec![
            StyledCell::new(&self.id),
            StyledCell::new(&self.browser),
            StyledCell::new(&self.signed_in_at),
            StyledCell::new(access),
        ]
    }
}
