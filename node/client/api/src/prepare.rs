//! The second stage of a command: an [`InputStager`] lists and stores its inputs. Small ones travel inside the task, all
//! others as blobs.

mod here_summary;
mod inline;
mod last_visit;
mod preview;
mod stager;

pub(crate) use here_summary::first_of;
pub use here_summary::{folder_links, folder_origin, folder_summary};
pub use inline::read_inline;
pub(crate) use last_visit::LastVisit;
pub use last_visit::{add_folder_hints, preferred_platform};
pub use preview::describe_input;
pub(crate) use stager::InputKey;
pub use stager::{InlineShare, InputStager, STDIN};

use crate::client::ApiClient;
use rc_node_model::inline_files::InlineRoom;
use rc_node_model::routes::INLINE_ROOM;

/// Asks the node how much of a command's files may travel inside its task. An older node lacks the route, and any
/// other problem shows at the next request.
pub async fn inline_room(client: &mut ApiClient) -> InlineRoom {
    client.call(INLINE_ROOM.call()).await.unwrap_or_default()
}
