//! Starts a node as on a desktop distribution, where every user may open `/dev/fuse`.

/// The words before a command line that give it such a device node, in a mount namespace of its own. Needs root.
pub fn with_open_device() -> Vec<String> {
    crate::needs!(Root);
    let script = r#"mount -t tmpfs tmpfs /dev/shm; mknod -m 666 /dev/shm/fuse c 10 229
        mount --bind /dev/shm/fuse /dev/fuse; umount /dev/shm; unset RC_NO_FUSE; exec "$@""#;
    ["unshare", "--mount", "sh", "-ec", script, "sh"].map(String::from).into()
}
