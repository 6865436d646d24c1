//! The routes for blobs.

use crate::api::{ArrivalQuery, ArrivalView, BlobList, BlobView, BlobsView};
use crate::endpoint::routes;

routes! {
    /// The blobs on this device, and the room for them.
    BLOBS: Quick = GET "/v1/blobs" () -> BlobsView;
    /// Stores a blob.
    PUT_BLOB: Bulk = POST "/v1/blobs" (; Vec<u8>) -> BlobView;
    /// Stores a blob.
    PUT_BLOB_BY_PUT: Bulk = PUT "/v1/blobs" (; Vec<u8>) -> BlobView;
    /// The blobs among up to 200 that this device lacks. It keeps the others as if they had just been stored.
    MISSING_BLOBS: Quick = POST "/v1/blobs/missing" (; BlobList) -> BlobList;
    /// The bytes of a blob, from this device or another one.
    GET_BLOB: Bulk = GET "/v1/blobs/{hash}" () -> Vec<u8>;
    /// How much of some blobs has arrived on a device.
    ARRIVAL: Quick = GET "/v1/transfers" (ArrivalQuery) -> ArrivalView;
    /// Releases a blob; this device keeps it only if a task names it.
    RELEASE_BLOB: Bulk = DELETE "/v1/blobs/{hash}" () -> ();
}

/// Most blobs in the answer of [`BLOBS`].
pub const BLOBS_LISTED_MAX: usize = 10_000;
