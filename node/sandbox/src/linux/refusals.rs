//! Turns system calls that would end the process into errors.
//!
//! Android's filter for apps sends SIGSYS for every call that it does not know, landlock among them. Programs built for
//! Linux make some of these calls, and use something else where the kernel lacks them.

use std::io;

use super::super::sys::check;

/// From `asm-generic/siginfo.h`: a seccomp filter has refused a call.
const SYS_SECCOMP: libc::c_int = 1;

/// From now on, a call that is refused with SIGSYS fails with `ENOSYS` instead. Programs started later are not
/// affected.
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
            set_result(&mut *context.cast::<libc::ucontext_t>(), -libc::ENOSYS);
        } else {
            // Somebody else's signal ends the process, as it would without this handler.
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }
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
