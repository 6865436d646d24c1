//! The user of this process, and the files that only this user may open.

use super::{check, owned};
use std::io;
use std::os::windows::ffi::OsStrExt;
use std::os::windows::io::{AsRawHandle, OwnedHandle};
use std::path::Path;
use std::ptr::null_mut;
use windows_sys::Win32::Foundation::LocalFree;
use windows_sys::Win32::Security::Authorization::{
    ConvertSidToStringSidW, ConvertStringSecurityDescriptorToSecurityDescriptorW, SDDL_REVISION_1,
};
use windows_sys::Win32::Security::{
    DACL_SECURITY_INFORMATION, GetTokenInformation, PROTECTED_DACL_SECURITY_INFORMATION, PSID, SetFileSecurityW,
    SetTokenInformation, TOKEN_ADJUST_DEFAULT, TOKEN_INFORMATION_CLASS, TOKEN_OWNER, TOKEN_QUERY, TOKEN_USER,
    TokenElevation, TokenOwner, TokenUser,
};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, OpenProcessToken};

/// Room for a `TOKEN_USER` with the longest SID behind it, aligned as its pointer.
type TokenAnswer = [usize; 32];

fn token(access: u32) -> io::Result<OwnedHandle> {
    let mut token = null_mut();
    // SAFETY: the call stores a new handle.
    unsafe {
        check(OpenProcessToken(GetCurrentProcess(), access, &raw mut token))?;
        owned(token)
    }
}

/// Reads a property of this process's token that takes at most `bytes`.
fn ask(class: TOKEN_INFORMATION_CLASS, answer: &mut TokenAnswer, bytes: usize) -> io::Result<()> {
    let token = token(TOKEN_QUERY)?;
    let bytes = bytes.min(size_of::<TokenAnswer>()) as u32;
    // SAFETY: the call writes no more than `answer` holds.
    check(unsafe { GetTokenInformation(token.as_raw_handle(), class, answer.as_mut_ptr().cast(), bytes, &mut 0) })
}

/// Calls a function with the user's SID, which is valid meanwhile.
fn with_user<T>(work: impl FnOnce(PSID) -> io::Result<T>) -> io::Result<T> {
    let mut answer = TokenAnswer::default();
    ask(TokenUser, &mut answer, usize::MAX)?;
    // SAFETY: the answer begins with this type.
    work(unsafe { answer.as_ptr().cast::<TOKEN_USER>().read() }.User.Sid)
}

/// Whether this process has an administrator's rights.
#[must_use]
pub fn is_elevated() -> bool {
    let mut answer = TokenAnswer::default();
    ask(TokenElevation, &mut answer, size_of::<u32>()).is_ok() && answer[0] != 0
}

/// The user's security identifier, such as `S-1-5-21-…`.
///
/// # Errors
/// The system does not tell.
pub fn user_sid() -> io::Result<String> {
    let mut text = null_mut();
    // SAFETY: the call stores a new text that ends with a zero, which is read up to there and then freed.
    with_user(|sid| unsafe {
        check(ConvertSidToStringSidW(sid, &raw mut text))?;
        let units: Vec<u16> = (0..).map(|at| text.add(at).read()).take_while(|unit| *unit != 0).collect();
        LocalFree(text.cast());
        Ok(String::from_utf16_lossy(&units))
    })
}

/// Makes the user the owner of new pipes and files. With an administrator's rights they would belong to that group, and
/// the user's ordinary terminals could not write to them.
pub(super) fn own_new_objects() -> io::Result<()> {
    let token = token(TOKEN_ADJUST_DEFAULT)?;
    with_user(|sid| {
        let owner = TOKEN_OWNER { Owner: sid };
        let bytes = size_of::<TOKEN_OWNER>() as u32;
        // SAFETY: the call copies a value of the type that it expects.
        check(unsafe { SetTokenInformation(token.as_raw_handle(), TokenOwner, (&raw const owner).cast(), bytes) })
    })
}

/// Lets only the user, the system and administrators open an empty directory and all that is put into it.
///
/// # Errors
/// The system refuses, or the file system has no permissions.
pub fn make_private(dir: &Path) -> io::Result<()> {
    let rules = format!("D:P(A;OICI;FA;;;{})(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)", user_sid()?);
    let rules: Vec<u16> = rules.encode_utf16().chain([0]).collect();
    let dir: Vec<u16> = dir.as_os_str().encode_wide().chain([0]).collect();
    let mut descriptor = null_mut();
    let parts = DACL_SECURITY_INFORMATION | PROTECTED_DACL_SECURITY_INFORMATION;
    // SAFETY: both texts end with a zero. The first call stores a new descriptor, which is freed after its use.
    unsafe {
        let convert = ConvertStringSecurityDescriptorToSecurityDescriptorW;
        check(convert(rules.as_ptr(), SDDL_REVISION_1, &raw mut descriptor, null_mut()))?;
        let set = check(SetFileSecurityW(dir.as_ptr(), parts, descriptor));
        LocalFree(descriptor);
        set
    }
}
