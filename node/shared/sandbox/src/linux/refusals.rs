//! Turns system calls that would end the process into errors.
//!
//! Android's filter for apps sends SIGSYS for every call that it does not know, landlock among them. Programs built for
//! Linux make some of these calls, and use something else where the kernel lacks them. The filter also refuses old calls
//! that Android's own C library does not make, such as `rmdir`. Nothing expects those to be missing, so they are
//! repeated in their newer form. `aarch64` has no old calls.

use std::io;

use super::super::sys::check;

/// From `asm-generic/siginfo.h`: a seccomp filter has refused a call.
const SYS_SECCOMP: libc::c_int = 1;

/// From now on, a call that is refused with SIGSYS is made in its newer form, or fails with `ENOSYS`. Programs started
/// later are not affected.
pub(crate) fn survive() -> io::Result<()> {
    // SAFETY: a signal set and an action are plain data; the handler makes no call that could be refused.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = answer as extern "C" fn(_, _, _) as usize;
        action.sa_flags = libc::SA_SIGINFO;
        libc::sigemptyset(&mut action.sa_mask);
        check(libc::sigaction(libc::SIGSYS, &action, std::ptr::null_mut())).map(drop)
    }
}

extern "C" fn answer(signal: libc::c_int, info: *mut libc::siginfo_t, context: *mut libc::c_void) {
    // SAFETY: the kernel passes valid pointers to a handler with `SA_SIGINFO`, and `context` is where the thread goes
    // on.
    unsafe {
        if (*info).si_code == SYS_SECCOMP {
            let context = &mut *context.cast::<libc::ucontext_t>();
            set_result(context, repeat(&context.uc_mcontext).unwrap_or(-libc::ENOSYS));
        } else {
            // Somebody else's signal ends the process, as it would without this handler.
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }
}

/// Makes the refused call in its newer form, if it has one, and returns the result as the kernel does.
///
/// # Safety
/// `machine` has the registers of a thread that waits for this call.
#[cfg(any(target_arch = "arm", target_arch = "x86_64"))]
unsafe fn repeat(machine: &libc::mcontext_t) -> Option<i32> {
    use libc::c_long;
    #[cfg(target_arch = "x86_64")]
    use libc::{SYS_chown, SYS_lchown};
    #[cfg(target_arch = "arm")]
    use libc::{SYS_chown32 as SYS_chown, SYS_lchown32 as SYS_lchown};

    #[cfg(target_arch = "arm")]
    let registers =
        [machine.arm_r7, machine.arm_r0, machine.arm_r1, machine.arm_r2, machine.arm_r3].map(u32::cast_signed);
    // rax, rdi, rsi, rdx, r10.
    #[cfg(target_arch = "x86_64")]
    let registers = [13, 8, 9, 12, 2].map(|index| machine.gregs[index]);
    let [call, a, b, c, ..] = registers;
    let here = c_long::from(libc::AT_FDCWD);

    let newer = match call {
        libc::SYS_rmdir => [libc::SYS_unlinkat, here, a, c_long::from(libc::AT_REMOVEDIR), 0, 0],
        libc::SYS_chmod => [libc::SYS_fchmodat, here, a, b, 0, 0],
        libc::SYS_symlink => [libc::SYS_symlinkat, a, here, b, 0, 0],
        libc::SYS_link => [libc::SYS_linkat, here, a, here, b, 0],
        libc::SYS_mknod => [libc::SYS_mknodat, here, a, b, c, 0],
        _ if call == SYS_chown => [libc::SYS_fchownat, here, a, b, c, 0],
        _ if call == SYS_lchown => [libc::SYS_fchownat, here, a, b, c, c_long::from(libc::AT_SYMLINK_NOFOLLOW)],
        libc::SYS_getpgrp => [libc::SYS_getpgid, 0, 0, 0, 0, 0],
        libc::SYS_accept => [libc::SYS_accept4, a, b, c, 0, 0],
        #[cfg(target_arch = "arm")]
        libc::SYS_send => [libc::SYS_sendto, a, b, c, registers[4], 0],
        #[cfg(target_arch = "arm")]
        libc::SYS_recv => [libc::SYS_recvfrom, a, b, c, registers[4], 0],
        _ => return None,
    };

    // SAFETY: the newer call does with the arguments what the thread has asked for. The thread's errno is put back.
    unsafe {
        let errno = libc::__errno_location();
        let before = *errno;
        let result = libc::syscall(newer[0], newer[1], newer[2], newer[3], newer[4], newer[5], c_long::from(0));
        let error = errno.replace(before);
        Some(if result == -1 { -error } else { result as i32 })
    }
}

/// The other processors have no old calls, or no static program.
#[cfg(not(any(target_arch = "arm", target_arch = "x86_64")))]
unsafe fn repeat(_: &libc::mcontext_t) -> Option<i32> {
    None
}

/// Sets the register in which the kernel returns the result of a system call.
fn set_result(context: &mut libc::ucontext_t, result: i32) {
    let machine = &mut context.uc_mcontext;
    #[cfg(target_arch = "x86_64")]
    {
        machine.gregs[13] = i64::from(result);
    }
    #[cfg(target_arch = "x86")]
    {
        machine.gregs[11] = result;
    }

    #[cfg(target_arch = "aarch64")]
    {
        machine.regs[0] = i64::from(result) as _;
    }
    #[cfg(target_arch = "arm")]
    {
        machine.arm_r0 = result as _;
    }

    #[cfg(target_arch = "riscv64")]
    {
        machine.__gregs[10] = i64::from(result) as _;
    }
}
