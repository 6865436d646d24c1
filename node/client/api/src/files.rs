//! The files of a command, on their way there and back. Small ones travel inside the task and its result, all others as
//! blobs.
//!
//! There: a client fills a [`CommandSpec`], an [`InputStager`] stores what it names, and [`CommandSpec::fill`] writes the
//! payload. Back: [`OutputFiles`] fetches the results, and a [`ResultWriter`] puts each into its place.

mod arrival;
mod database;
mod dates;
mod decision;
mod device_path;
mod draft;
mod fetch;
mod folder;
mod inline;
mod last_visit;
mod links;
mod naming;
mod native;
mod preview;
mod receipt;
mod removal;
mod rights;
mod save;
mod sent;
mod spec;
mod stager;
mod stayed;
mod trees;
mod writer;

pub use arrival::{FetchedContent, FetchedFile, OverwriteBasis};
pub use database::fuzz_database_log;
pub use dates::InputState;
pub use decision::{FileVerdict, LocalContent};
pub use device_path::DevicePath;
pub use draft::{FileAttributes, TempDownload, is_stream, move_to_backup, name_drafts_after, remove_stale_drafts};
pub use fetch::{ArrivedDirectory, FileDestination, OutputFiles, device_path, not_requested};
pub use folder::{folder_links, folder_origin, folder_summary};
pub use inline::read_inline;
pub use last_visit::{add_folder_hints, preferred_platform};
pub use links::write_link;
pub use naming::{input_name, path_and_name};
pub(crate) use native::NativePlatform;
pub use native::{ForeignBuilder, fuzz_native_header};
pub use preview::describe_input;
pub use rc_node_map::file_system::{database_log, hash_of};
pub use rc_node_map::guess::InputNaming;
pub use rc_node_map::input::{InputSource, NamedInput, is_below};
pub use rc_node_map::layout::without_data;
pub use receipt::JobReceipt;
pub use removal::{RemovedPaths, is_database_part};
pub use rights::move_rights;
pub use save::{FileSaver, backup_notice, why_none};
pub use sent::{NO_HASH, SentFile, list_files, stand_in};
pub use spec::{CommandSpec, DataSpec, StdinSpec, as_data, check_outs};
pub use stager::{InlineShare, InputStager, STDIN};
pub use stayed::{COMPARED_BYTES, GivenFlags, ignored_hint};
pub use writer::{ResultTerms, ResultWriter, WriterTurn};

use crate::client::ApiClient;
use rc_node_base::file_details::out_pattern;
use rc_node_model::inline_files::InlineRoom;
use rc_node_model::routes::INLINE_ROOM;

/// Asks the node how much of a command's files may travel inside its task. An older node lacks the route, and any
/// other problem shows at the next request.
pub async fn inline_room(client: &mut ApiClient) -> InlineRoom {
    client.call(INLINE_ROOM.call()).await.unwrap_or_default()
}

/// The patterns of `--out` as devices match them.
pub fn patterns(outs: &[String]) -> Vec<String> {
    outs.iter().map(|out| out_pattern(out)).collect()
}
