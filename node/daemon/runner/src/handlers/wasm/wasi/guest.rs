//! Accesses a module's memory on behalf of its calls. An invalid pointer makes the call fail with an error number.

use super::{BADF, FAULT};

/// The linear memory of a module.
pub(super) struct GuestMemory<'a> {
    bytes: &'a mut [u8],
}

impl<'a> GuestMemory<'a> {
    pub(super) fn new(bytes: &'a mut [u8]) -> Self {
        Self { bytes }
    }

    /// The `bytes` bytes at pointer `at`.
    pub(super) fn slice(&self, at: u32, bytes: u32) -> Result<&[u8], i32> {
        let from = at as usize;
        let to = from.checked_add(bytes as usize).ok_or(FAULT)?;
        self.bytes.get(from..to).ok_or(FAULT)
    }

    /// The same bytes, to write to.
    pub(super) fn slice_mut(&mut self, at: u32, bytes: u32) -> Result<&mut [u8], i32> {
        let from = at as usize;
        let to = from.checked_add(bytes as usize).ok_or(FAULT)?;
        self.bytes.get_mut(from..to).ok_or(FAULT)
    }

    fn array<const N: usize>(&self, at: u32) -> Result<[u8; N], i32> {
        let from = at as usize;
        let slice = from.checked_add(N).and_then(|to| self.bytes.get(from..to));
        slice.and_then(|slice| slice.try_into().ok()).ok_or(FAULT)
    }

    pub(super) fn u8(&self, at: u32) -> Result<u8, i32> {
        Ok(u8::from_le_bytes(self.array(at)?))
    }

    pub(super) fn u16(&self, at: u32) -> Result<u16, i32> {
        Ok(u16::from_le_bytes(self.array(at)?))
    }

    pub(super) fn u32(&self, at: u32) -> Result<u32, i32> {
        Ok(u32::from_le_bytes(self.array(at)?))
    }

    pub(super) fn u64(&self, at: u32) -> Result<u64, i32> {
        Ok(u64::from_le_bytes(self.array(at)?))
    }

    pub(super) fn put_u32(&mut self, at: u32, value: u32) -> Result<(), i32> {
        self.slice_mut(at, 4)?.copy_from_slice(&value.to_le_bytes());
        Ok(())
    }

    pub(super) fn put_u64(&mut self, at: u32, value: u64) -> Result<(), i32> {
        self.slice_mut(at, 8)?.copy_from_slice(&value.to_le_bytes());
        Ok(())
    }

    /// Pointer and length of an entry in a list of buffers.
    pub(super) fn buffer(&self, list: u32, index: u32) -> Result<(u32, u32), i32> {
        let entry = index.checked_mul(8).and_then(|offset| list.checked_add(offset)).ok_or(FAULT)?;
        Ok((self.u32(entry)?, self.u32(entry.checked_add(4).ok_or(FAULT)?)?))
    }

    /// Writes the description of one of the three standard streams, `bytes` long. Its file type is 0, "unknown", as for a
    /// pipe: programs take a character device for a terminal, and would write colours and prompts into their results.
    pub(super) fn put_stream(&mut self, fd: u32, at: u32, bytes: u32) -> Result<(), i32> {
        if fd > 2 {
            return Err(BADF);
        }
        let out = self.slice_mut(at, bytes)?;
        out.fill(0);
        if bytes == 24 {
            // Rights of the stream: bit 1 is reading, bit 6 writing.
            out[8] = if fd == 0 { 1 << 1 } else { 1 << 6 };
        }
        Ok(())
    }
}
