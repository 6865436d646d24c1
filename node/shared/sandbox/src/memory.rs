//! Returns unused memory to the system. Phones kill the processes that hold the most memory first.

/// Releases program code that only the start needed, and freed memory that the allocator still holds. Pages that are
/// needed again are read from the file one by one. Call it when no task is running; it takes well under a millisecond.
pub fn give_back() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: takes no pointers; the allocator locks what it touches.
    unsafe {
        libc::malloc_trim(0);
    }
    #[cfg(any(target_os = "linux", target_os = "android"))]
    if let Some(code) = std::fs::read_to_string("/proc/self/maps").ok().as_deref().and_then(code) {
        // SAFETY: `code` is a read-only mapping of this process, still in place because it contains this function. Its
        // pages come from the file and are read from there when needed again.
        unsafe {
            libc::madvise(code.start as *mut libc::c_void, code.len(), libc::MADV_DONTNEED);
        }
    }
}

/// Keeps Linux from backing the heap with pages of 2 MB. The start leaves it mostly untouched, so they would add 4 MB.
#[cfg(target_os = "linux")]
pub fn keep_pages_small() {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
    for (heap, _) in maps.lines().filter_map(mapping).filter(|(_, rest)| rest.ends_with("[heap]")) {
        // SAFETY: this advice changes no content.
        unsafe { libc::madvise(heap.start as *mut libc::c_void, heap.len(), libc::MADV_NOHUGEPAGE) };
    }
}

/// Address range of the program's code, from the list of memory mappings.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn code(maps: &str) -> Option<std::ops::Range<usize>> {
    let here = give_back as *const () as usize;
    let mut all = maps.lines().filter_map(mapping);
    all.find_map(|(range, rest)| (range.contains(&here) && rest.starts_with("r-xp")).then_some(range))
}

/// The address range in a line of that list, and the rest of the line.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn mapping(line: &str) -> Option<(std::ops::Range<usize>, &str)> {
    let (range, rest) = line.split_once(' ')?;
    let (start, end) = range.split_once('-')?;
    let address = |text| usize::from_str_radix(text, 16).ok();
    Some((address(start)?..address(end)?, rest))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Resident pages of the mapping with the program's code, in KiB.
    fn resident() -> u64 {
        let range = code(&std::fs::read_to_string("/proc/self/maps").expect("a list")).expect("code");
        let text = std::fs::read_to_string("/proc/self/smaps").expect("a list");
        let mut lines = text.lines().skip_while(|line| !line.starts_with(&format!("{:x}-", range.start)));
        let rss = lines.find_map(|line| line.strip_prefix("Rss:")).expect("its size");
        rss.trim().trim_end_matches(" kB").parse().expect("a number")
    }

    #[test]
    fn the_program_still_runs_after_releasing_its_code() {
        if rc_rig::own_process::ran() {
            return;
        }
        let text = some_code();
        let before = resident();
        give_back();
        let after = resident();
        assert!(after < before, "{before} KiB, then {after} KiB");
        assert_eq!(some_code(), text);
    }

    #[test]
    fn the_heap_gets_no_huge_pages() {
        keep_pages_small();
        let text = std::fs::read_to_string("/proc/self/smaps").expect("a list");
        let mut lines = text.lines().skip_while(|line| !line.ends_with("[heap]"));
        let flags = lines.find(|line| line.starts_with("VmFlags:")).expect("a heap");
        assert_eq!(flags.contains(" nh"), std::path::Path::new("/sys/kernel/mm/transparent_hugepage").exists());
    }

    /// Runs through code that nothing else here has touched.
    fn some_code() -> String {
        serde_json::json!({ "a": [1, 2.5, null], "b": "c" }).to_string()
    }
}
