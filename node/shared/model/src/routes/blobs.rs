//! The routes for blobs.

use crate::api::{ArrivalQuery, ArrivalView, BlobList, BlobView, BlobsView};
use crate::command::inline_files::InlineRoom;
use crate::command::payload::CommandFile;
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// The blobs on this device, and the room for them.
    BLOBS: Quick = GET "/v1/blobs" () -> BlobsView;
    /// Stores a blob.
    PUT_BLOB: Bulk = POST "/v1/blobs" (; Vec<u8>) -> BlobView;
    /// Stores a blob.
    PUT_BLOB_BY_PUT: Bulk = PUT "/v1/blobs" (; Vec<u8>) -> BlobView;
    /// Takes an input for one task that a client on this device has copied into `blobs/drafts` in the data directory.
    PUT_DRAFT: Bulk = POST "/v1/blobs/drafts" (; BlobDraft) -> BlobView;
    /// The blobs among up to 200 that this device lacks. It keeps the others as if they had just been stored.
    MISSING_BLOBS: Quick = POST "/v1/blobs/missing" (; BlobList) -> BlobList;
    /// How much of a command's files should travel inside its task, in place of blobs.
    INLINE_ROOM: Quick = GET "/v1/blobs/inline" () -> InlineRoom;
    /// Stores the directory in a tar archive, and returns its entry for the `in` or `data` of a command.
    PUT_DIRECTORY: Bulk = POST "/v1/directories" (DirectoryQuery; Vec<u8>) -> CommandFile;
    /// The bytes of a blob, from this device or another one.
    GET_BLOB: Bulk = GET "/v1/blobs/{hash}" () -> Vec<u8>;
    /// How much of some blobs has arrived on a device.
    ARRIVAL: Quick = GET "/v1/transfers" (ArrivalQuery) -> ArrivalView;
    /// Releases a blob; this device keeps it only if a task names it.
    RELEASE_BLOB: Bulk = DELETE "/v1/blobs/{hash}" () -> ();
}

/// The query of [`PUT_DIRECTORY`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DirectoryQuery {
    /// The directory's path for the command; by default its work directory.
    pub path: Option<String>,
}

/// A copy of an input in `blobs/drafts`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BlobDraft {
    /// The name of the copy, of letters and digits.
    pub name: String,
    /// The absolute path of the file. The node reads it only to restore the same content.
    pub original: String,
}

/// Most blobs in the answer of [`BLOBS`].
pub const BLOBS_LISTED_MAX: usize = 10_000;
/// The header of [`PUT_BLOB`] by which a client says that it has the original, and will release the blob after one task.
pub const TRANSIENT_HEADER: &str = "rc-transient";
