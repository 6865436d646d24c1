//! Gives a command the values of its secrets, as variables or as private files, if its task is approved to use them.

use std::sync::Arc;

use rc_node_base::file_details::FileDetails;
use rc_node_handler::TaskContext;
use rc_node_model::command::secrets::{APPROVAL_VARIABLE, SecretUse, TaskApproval};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::{CheckedCommand, InputFile};
use rc_node_secrets::{ReleaseError, SecretVault};
use rc_scheduler::{BlobHash, DeviceFault};

use super::places::PlacedSecret;
use crate::handlers::command::CommandHandler;

impl CommandHandler {
    /// Lets commands use the secrets of this device.
    #[must_use]
    pub fn with_secrets(mut self, vault: Arc<SecretVault>) -> Self {
        self.secrets = Some(vault);
        self
    }

    /// Adds the values to the payload's variables and files, and has them hidden in the output. Returns those with
    /// absolute paths.
    pub(crate) fn add_secrets(
        &self,
        ctx: &TaskContext,
        payload: &mut CheckedCommand,
    ) -> Result<Vec<PlacedSecret>, TaskError> {
        if payload.secrets.is_empty() {
            return Ok(Vec::new());
        }

        let approval = ctx.env().iter().find(|(name, _)| name == APPROVAL_VARIABLE);
        let approval: TaskApproval = approval.and_then(|(_, json)| serde_json::from_str(json).ok()).unwrap_or_default();
        let mut values = Vec::new();
        let mut placed = Vec::new();
        for SecretUse { name, file, place, .. } in &payload.secrets {
            let released = match (&self.secrets, approval.proofs.get(name)) {
                (Some(vault), Some(proof)) => vault.release(name, &approval.digest, proof),
                _ => Err(ReleaseError::NotApproved),
            };
            let value = released.map_err(|why| withheld(ctx, name, why))?;
            if let Some(place) = place {
                placed.push((place.clone(), value.clone()));
            } else if let Some(path) = file.clone() {
                let inline = Some(value.as_slice().into());
                let details = FileDetails { mode: Some(0o600), ..FileDetails::default() };
                payload.input_files.push(InputFile {
                    path,
                    blob: BlobHash([0; 32]),
                    inline,
                    executable: false,
                    details,
                });
            } else {
                let text =
                    String::from_utf8(value.clone()).ok().filter(|text| !text.contains('\0')).ok_or_else(|| {
                        TaskError::invalid(format!(
                            "the secret {name} is not text; ask for a file: --secret {name}:FILE"
                        ))
                    })?;
                payload.env.push((name.clone(), text));
            }
            values.push(value);
        }

        ctx.set_hidden_values(values);
        Ok(placed)
    }
}

fn withheld(ctx: &TaskContext, name: &str, why: ReleaseError) -> TaskError {
    let message = match why {
        ReleaseError::Missing => {
            // The device has lost it since the task was placed, so the task waits for another one.
            ctx.set_device_fault(Some(DeviceFault::Killed));
            return TaskError::new(
                ErrorClass::ResourceExhausted,
                format!("the device does not have the secret {name}"),
            );
        }
        ReleaseError::NotApproved => format!(
            "the task is not approved to use the secret {name}; submit it, or add its schedule or service again, on a \
             device that `rc-node secret ls` names"
        ),
    };
    TaskError::new(ErrorClass::PermissionDenied, message)
}
