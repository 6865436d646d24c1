//! Says what the owner of a device can do so that it isolates commands better.

/// Advice on raising the tier of the system whose files are below `root`. `None` if no known obstacle is found.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(super) fn advice(root: &std::path::Path) -> Option<String> {
    let setting = |name: &str| std::fs::read_to_string(root.join("proc/sys").join(name)).unwrap_or_default();
    let is = |name: &str, value: &str| setting(name).trim() == value;
    let exists = |path: &str| root.join(path).exists();
    let advice = if rc_node_base::system::android::is_android() || setting("kernel/osrelease").contains("android") {
        "not possible: Android does not let apps isolate programs"
    } else if ["run/.containerenv", ".dockerenv", "run/systemd/container"].into_iter().any(exists) {
        "run the node outside of its container, or allow namespaces and landlock there"
    } else if is("user/max_user_namespaces", "0") {
        "sudo sysctl -w user.max_user_namespaces=10000, then restart the node"
    } else if is("kernel/unprivileged_userns_clone", "0") {
        "sudo sysctl -w kernel.unprivileged_userns_clone=1, then restart the node"
    } else if is("kernel/apparmor_restrict_unprivileged_userns", "1") {
        "add an AppArmor profile with `rc-node setup --finish`"
    } else if !exists("proc/self/ns/user") {
        "a kernel with user namespaces, or Linux 6.2 or newer with landlock"
    } else {
        return None;
    };
    Some(advice.to_owned())
}

/// Only Linux has what the sandbox is made of.
#[cfg(all(unix, not(any(target_os = "linux", target_os = "android"))))]
pub(super) fn advice(_: &std::path::Path) -> Option<String> {
    Some("not possible: rc-node isolates commands only on Linux".to_owned())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::advice;
    use std::fs;

    #[test]
    fn the_advice_names_what_stands_in_the_way() {
        let dir = tempfile::tempdir().unwrap();
        let put = |path: &str, text: &str| {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let says = |word: &str| advice(dir.path()).is_some_and(|advice| advice.contains(word));
        assert!(says("a kernel with user namespaces"));
        put("proc/self/ns/user", "");
        put("proc/sys/user/max_user_namespaces", "15000\n");
        put("proc/sys/kernel/unprivileged_userns_clone", "1\n");
        put("proc/sys/kernel/apparmor_restrict_unprivileged_userns", "0\n");
        assert_eq!(advice(dir.path()), None);
        put("proc/sys/kernel/apparmor_restrict_unprivileged_userns", "1\n");
        assert!(says("AppArmor"));
        put("proc/sys/kernel/unprivileged_userns_clone", "0\n");
        assert!(says("kernel.unprivileged_userns_clone=1"));
        put("proc/sys/user/max_user_namespaces", "0\n");
        assert!(says("user.max_user_namespaces="));
        put(".dockerenv", "");
        assert!(says("container"));
        put("proc/sys/kernel/osrelease", "5.10.157-android13-4-00001\n");
        assert!(says("Android"));
    }
}
