//! Catches the signals that ask this program to end: Ctrl-C, SIGTERM, and SIGHUP when the terminal closes.

use super::error::{CliError, ExitKind};
use rc_node_base::text::strip_os_error_code;
#[cfg(unix)]
use rc_node_sandbox::ignores;
#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{
    CtrlBreak, CtrlC, CtrlClose, CtrlShutdown, ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown,
};

/// 128 and the number of SIGHUP.
#[cfg(unix)]
const HANGUP_CODE: u8 = 129;

fn cannot_catch(error: &std::io::Error) -> CliError {
    CliError::new(ExitKind::Failed, "cannot handle signals", strip_os_error_code(error), "")
}

/// Fetches files. A signal ends that, and removes what is half written.
pub(super) async fn fetched<T, E: Into<CliError>>(work: impl Future<Output = Result<T, E>>) -> Result<T, CliError> {
    let mut interrupt = InterruptListener::arm()?;
    tokio::select! {
        done = work => done.map_err(Into::into),
        () = interrupt.hit() => {
            let hint = "run the command again";
            Err(CliError::new(ExitKind::Interrupted, "interrupted before all files were written", "", hint))
        }
    }
}

/// Catches the signals. Create it before sending anything: from then on, they no longer end the process by themselves.
#[cfg(unix)]
pub(super) struct InterruptListener {
    /// `None` in the background of a script, where Ctrl-C is meant for others.
    interrupt: Option<Signal>,
    quit: Option<Signal>,
    terminate: Signal,
    /// `None` after `nohup`: then the program must outlive its terminal.
    hangup: Option<Signal>,
    code: u8,
}

#[cfg(unix)]
impl InterruptListener {
    /// Starts catching them.
    pub(super) fn arm() -> Result<Self, CliError> {
        let on = |kind| signal(kind).map_err(|error| cannot_catch(&error));
        let unless_ignored =
            |kind: SignalKind| if ignores(kind.as_raw_value()) { Ok(None) } else { on(kind).map(Some) };
        Ok(Self {
            interrupt: unless_ignored(SignalKind::interrupt())?,
            quit: unless_ignored(SignalKind::quit())?,
            terminate: on(SignalKind::terminate())?,
            hangup: unless_ignored(SignalKind::hangup())?,
            code: ExitKind::Interrupted.code(),
        })
    }

    /// Returns when a signal arrives.
    pub(super) async fn hit(&mut self) {
        let Self { interrupt, quit, terminate, hangup, .. } = self;
        let comes = async |signal: &mut Option<Signal>| match signal {
            Some(signal) => signal.recv().await,
            None => std::future::pending().await,
        };
        let kind = tokio::select! {
            _ = comes(interrupt) => SignalKind::interrupt(),
            _ = comes(quit) => SignalKind::quit(),
            _ = terminate.recv() => SignalKind::terminate(),
            _ = comes(hangup) => SignalKind::hangup(),
        };
        self.code = u8::try_from(128 + kind.as_raw_value()).unwrap_or(self.code);
    }

    /// Stops listening for SIGHUP, which a closing terminal or session sends beside other signals, and more than once.
    pub(super) fn ignore_hangup(&mut self) {
        self.hangup = None;
    }

    /// Whether the terminal has closed. A write to it may fail before the signal comes, which then counts as received.
    pub(super) fn has_hung_up(&mut self) -> bool {
        let is_cut_off = rustix::termios::tcgetattr(std::io::stdout()).err() == Some(rustix::io::Errno::IO);
        if is_cut_off && self.hangup.is_some() && self.code == ExitKind::Interrupted.code() {
            self.code = HANGUP_CODE;
        }
        self.code == HANGUP_CODE
    }

    /// The exit code after a signal: 128 and its number, as if it had ended the process.
    pub(super) const fn code(&self) -> u8 {
        self.code
    }
}

/// Catches what asks a program on Windows to end: keys, a closed console, the system's end, and that of the service.
/// Create it before sending anything.
#[cfg(windows)]
pub(super) struct InterruptListener {
    interrupt: CtrlC,
    stop: CtrlBreak,
    close: CtrlClose,
    shutdown: CtrlShutdown,
    service: tokio::sync::mpsc::Receiver<()>,
    is_closed: bool,
}

#[cfg(windows)]
impl InterruptListener {
    /// Starts catching them.
    pub(super) fn arm() -> Result<Self, CliError> {
        let arm = || -> std::io::Result<Self> {
            let (ended, service) = tokio::sync::mpsc::channel(1);
            rc_node_autostart::supervisor::when_ended(move || _ = ended.try_send(()));
            let interrupt = ctrl_c()?;
            let stop = ctrl_break()?;
            let close = ctrl_close()?;
            let shutdown = ctrl_shutdown()?;
            Ok(Self { interrupt, stop, close, shutdown, service, is_closed: false })
        };
        arm().map_err(|error| cannot_catch(&error))
    }

    /// Returns when one of them arrives.
    pub(super) async fn hit(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.stop.recv() => {}
            _ = self.close.recv() => self.is_closed = true,
            _ = self.shutdown.recv() => {}
            Some(()) = self.service.recv() => {}
        }
    }

    /// Whether the console has closed. Windows ends the process five seconds later.
    pub(super) const fn has_hung_up(&self) -> bool {
        self.is_closed
    }

    /// The exit code after one of them.
    pub(super) const fn code(&self) -> u8 {
        ExitKind::Interrupted.code()
    }
}
