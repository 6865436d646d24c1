//! Binds a thread to one core.

/// Binds the calling thread to the core with this number. Returns false if it may not run there, or the system cannot
/// bind threads.
#[must_use]
pub fn pin_thread(core: usize) -> bool {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    if core < 8 * size_of::<libc::cpu_set_t>() {
        // SAFETY: all zeros are the empty set, `core` is within its size, and the call only reads that many bytes.
        return unsafe {
            let mut set: libc::cpu_set_t = std::mem::zeroed();
            libc::CPU_SET(core, &mut set);
            libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &raw const set) == 0
        };
    }
    let _: usize = core;
    false
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    fn a_thread_is_bound_to_a_core_that_exists() {
        let bound = std::thread::spawn(|| {
            assert!(!super::pin_thread(usize::MAX));
            let core = (0..1_024).find(|core| super::pin_thread(*core)).unwrap();
            let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
            assert!(status.contains(&format!("Cpus_allowed_list:\t{core}\n")), "{status}");
        });
        bound.join().unwrap();
    }
}
