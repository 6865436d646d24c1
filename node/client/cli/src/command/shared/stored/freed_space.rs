//! Prints how much room a removal has freed on each device.

use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputStyle, StyledCell, TableRow};
use rc_node_base::units::show_size;
use rc_node_model::api::{StoreView, StoresView, UnreachedReason};
use serde::Serialize;
use std::io::Stdout;

/// Offline and old devices are no error: a cluster of old devices almost always has some.
pub(crate) fn exit_code(view: &StoresView) -> u8 {
    let has_failed = view.unreached.iter().any(|store| store.reason == UnreachedReason::Failed);
    if has_failed { ExitKind::SomeFailed } else { ExitKind::Ok }.code()
}

/// Prints a line for each device. `later` continues the notes of offline devices.
pub(crate) fn print_devices(
    out: &mut FormatPrinter<Stdout>,
    view: &StoresView,
    note: impl Fn(&StoreView) -> String,
    later: &str,
) -> Result<(), CliError> {
    let reached = view.devices.iter().map(|store| DeviceRow {
        name: &store.device,
        id: &store.device_id,
        sizes: [store.freed, Some(store.used), Some(store.max_bytes)],
        note: note(store),
    });

    let unreached = view.unreached.iter().map(|store| {
        let note = match store.reason {
            UnreachedReason::Offline => format!("offline{later}"),
            UnreachedReason::Failed => format!("failed: {}", store.error.as_deref().unwrap_or_default()),
        };
        DeviceRow { name: &store.device, id: &store.device_id, sizes: [None; 3], note }
    });
    out.list(&reached.chain(unreached).collect::<Vec<_>>())
}

#[derive(Serialize)]
struct DeviceRow<'a> {
    name: &'a str,
    id: &'a str,
    sizes: [Option<u64>; 3],
    note: String,
}

impl TableRow for DeviceRow<'_> {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["DEVICE", "FREED", "USED", "LIMIT", "NOTE"], &["ID"]);
    fn id(&self) -> String {
        self.id.to_owned()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let [freed, used, limit] = self.sizes.map(|bytes| StyledCell::some(bytes.map(show_size)));
        vec![StyledCell::new(self.name), freed, used, limit, StyledCell::new(&self.note), StyledCell::new(self.id)]
    }
}
