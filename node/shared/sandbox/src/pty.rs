//! Gives a program a pseudo-terminal of its own, as the leader of a new session.

use std::io;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};

use rustix::io::{FdFlags, fcntl_setfd};

use super::WindowSize;
use super::sys::check;

/// Opens a pseudo-terminal, and returns its master and its slave.
pub(super) fn open(size: WindowSize) -> io::Result<(OwnedFd, OwnedFd)> {
    let mut size = libc::winsize { ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0 };
    let mut master = -1;
    let mut slave = -1;
    // SAFETY: the pointers are null or to plain data that outlives the calls. Nothing else owns the new files.
    let (master, slave) = unsafe {
        check(libc::openpty(&mut master, &mut slave, std::ptr::null_mut(), std::ptr::null_mut(), &raw mut size))?;
        let mut modes: libc::termios = std::mem::zeroed();
        if libc::tcgetattr(slave, &mut modes) == 0 {
            // Backspace then erases a whole character.
            modes.c_iflag |= libc::IUTF8;
            libc::tcsetattr(slave, libc::TCSANOW, &modes);
        }
        (OwnedFd::from_raw_fd(master), OwnedFd::from_raw_fd(slave))
    };

    fcntl_setfd(&master, FdFlags::CLOEXEC)?;
    fcntl_setfd(&slave, FdFlags::CLOEXEC)?;
    Ok((master, slave))
}

/// Makes a slave the controlling terminal and the three streams of this process, which must not lead a group. Only makes
/// system calls.
pub(super) fn adopt(slave: RawFd) -> io::Result<()> {
    // SAFETY: plain integers, and SIG_DFL is a valid disposition.
    unsafe {
        check(libc::setsid())?;
        check(libc::ioctl(slave, libc::TIOCSCTTY as _, 0))?;
        for stream in 0..=2 {
            check(libc::dup2(slave, stream))?;
        }
        // A node that was started with `nohup` or `&` ignores some of the signals that a terminal sends.
        for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU] {
            libc::signal(signal, libc::SIG_DFL);
        }
    }
    Ok(())
}
