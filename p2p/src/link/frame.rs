//! The wire format of frames: a length (u32, big-endian) and that many bytes. The length is checked before memory is
//! allocated.

use std::io;

use futures::{AsyncRead, AsyncReadExt};

const HEADER_BYTES: usize = 4;

/// Appends the header of one frame.
pub(super) fn put_header(buffer: &mut Vec<u8>, length: usize) {
    // The cast is safe: queued frames are far below 4 GiB.
    buffer.extend_from_slice(&(length as u32).to_be_bytes());
}

/// Reads the next frame's length; `None` at a clean end of the stream.
pub(super) async fn read_length<R: AsyncRead + Unpin>(reader: &mut R) -> io::Result<Option<usize>> {
    let mut header = [0; HEADER_BYTES];
    let first = reader.read(&mut header).await?;
    if first == 0 {
        return Ok(None);
    }
    reader.read_exact(&mut header[first..]).await?;
    Ok(Some(u32::from_be_bytes(header) as usize))
}

/// Reads the frame's bytes.
pub(super) async fn read_body<R: AsyncRead + Unpin>(reader: &mut R, length: usize) -> io::Result<Vec<u8>> {
    let mut body = vec![0; length];
    reader.read_exact(&mut body).await?;
    Ok(body)
}

/// Fuzz target: reads frames as a link does.
pub(crate) fn fuzz(bytes: &[u8]) {
    use crate::parsers::{FuzzStream, finish_now};
    /// The default of `NetworkLimits::frame_bytes_max`.
    const FRAME_BYTES_MAX: usize = 4 << 20;
    let mut stream = FuzzStream(bytes);
    while let Ok(Some(length)) = finish_now(read_length(&mut stream)) {
        if length > FRAME_BYTES_MAX || finish_now(read_body(&mut stream, length)).is_err() {
            return;
        }
    }
}
