//! Gives every handler of a Rust program a fingerprint, and the way to its node.

use async_trait::async_trait;
use rc_node_handler::{TaskContext, TaskHandler, TaskPermission};
use rc_node_model::json::payload_fields::PassedOn;
use rc_node_model::task::error::TaskError;
use serde_json::Value;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::{Arc, LazyLock};

const FINGERPRINT_DIGITS: usize = 12;

/// The hash of this program's file. If the file cannot be read, all builds look alike.
static EXECUTABLE_HASH: LazyLock<blake3::Hash> = LazyLock::new(|| {
    hash_executable().unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read this program for the fingerprints of its task types");
        blake3::hash(&[])
    })
});

fn hash_executable() -> io::Result<blake3::Hash> {
    let mut file = File::open(rc_node_sandbox::own_executable()?)?;
    let mut hasher = blake3::Hasher::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finalize()),
            count => hasher.update(&buffer[..count]),
        };
    }
}

/// The fingerprint of the code with this name in this executable.
pub(super) fn fingerprint_of(code_name: &str) -> String {
    blake3::keyed_hash(EXECUTABLE_HASH.as_bytes(), code_name.as_bytes()).to_hex()[..FINGERPRINT_DIGITS].to_owned()
}

/// A handler in a node that has a socket.
pub(crate) struct ProgramHandler {
    handler: Arc<dyn TaskHandler>,
    socket: Arc<Path>,
}

impl ProgramHandler {
    pub(crate) fn wrap(handler: Arc<dyn TaskHandler>, socket: &Path) -> Arc<dyn TaskHandler> {
        Arc::new(Self { handler, socket: socket.into() })
    }
}

#[async_trait]
impl TaskHandler for ProgramHandler {
    fn task_type(&self) -> &str {
        self.handler.task_type()
    }

    fn permissions(&self) -> &[TaskPermission] {
        self.handler.permissions()
    }

    fn side_effects(&self) -> bool {
        self.handler.side_effects()
    }

    fn runs_inline(&self) -> bool {
        self.handler.runs_inline()
    }

    fn fingerprint(&self) -> Option<String> {
        self.handler.fingerprint().or_else(|| Some(fingerprint_of(self.task_type())))
    }

    fn passes_on(&self) -> PassedOn {
        self.handler.passes_on()
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        ctx.settings().node_socket.get_or_init(|| Arc::clone(&self.socket));
        self.handler.execute(ctx, payload).await
    }
}
