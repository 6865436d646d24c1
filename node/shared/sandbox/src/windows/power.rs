//! Keeps Windows from sleeping, and reads its power supply and whether it has a lid.

use super::{check, owned};
use std::io;
use std::os::windows::io::{AsRawHandle, OwnedHandle};
use windows_sys::Win32::System::Power::{
    GetPwrCapabilities, GetSystemPowerStatus, PowerCreateRequest, PowerRequestExecutionRequired,
    PowerRequestSystemRequired, PowerSetRequest, SYSTEM_POWER_CAPABILITIES, SYSTEM_POWER_STATUS,
};
use windows_sys::Win32::System::Threading::{POWER_REQUEST_CONTEXT_SIMPLE_STRING, REASON_CONTEXT, REASON_CONTEXT_0};

/// Holds off the idle timer until it is dropped or the process ends. `powercfg /requests` lists it.
#[derive(Debug)]
pub struct AwakeRequest {
    _handle: OwnedHandle,
}

impl AwakeRequest {
    /// A request with a reason for people.
    ///
    /// # Errors
    /// The system refuses.
    pub fn new(reason: &str) -> io::Result<Self> {
        let mut reason: Vec<u16> = reason.encode_utf16().chain([0]).collect();
        let context = REASON_CONTEXT {
            Version: 0,
            Flags: POWER_REQUEST_CONTEXT_SIMPLE_STRING,
            Reason: REASON_CONTEXT_0 { SimpleReasonString: reason.as_mut_ptr() },
        };
        // SAFETY: the first call copies the text, which ends with a zero, and returns a new handle for the others.
        unsafe {
            let handle = owned(PowerCreateRequest(&raw const context))?;
            check(PowerSetRequest(handle.as_raw_handle(), PowerRequestSystemRequired))?;
            // With Modern Standby, Windows otherwise suspends programs once the screen is off.
            PowerSetRequest(handle.as_raw_handle(), PowerRequestExecutionRequired);
            Ok(Self { _handle: handle })
        }
    }
}

/// Whether the device has a lid.
#[must_use]
pub fn has_lid() -> bool {
    let mut capabilities = SYSTEM_POWER_CAPABILITIES::default();
    // SAFETY: the call fills in a value of the type that it expects.
    unsafe { GetPwrCapabilities(&raw mut capabilities) != 0 && capabilities.LidPresent != 0 }
}

/// `ACLineStatus`, `BatteryFlag` and `BatteryLifePercent`.
#[must_use]
pub fn power_status() -> Option<[u8; 3]> {
    let mut status = SYSTEM_POWER_STATUS::default();
    // SAFETY: the call fills in a value of the type that it expects.
    check(unsafe { GetSystemPowerStatus(&raw mut status) }).ok()?;
    Some([status.ACLineStatus, status.BatteryFlag, status.BatteryLifePercent])
}
