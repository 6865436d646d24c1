//! The environment variables that keep a test node independent of the machine around it. Flags override them.

/// Nothing can listen on port 0.
const NOWHERE: &str = "http://127.0.0.1:0";
const OWN_HOSTS: &str = "127.0.0.1,localhost";

/// The node, also a temporary one, listens only on loopback and looks neither for peers nor for the Internet.
pub const LOOPBACK: [(&str, &str); 3] =
    [("RC_NODE_LISTEN", "127.0.0.1:0"), ("RC_NODE_NO_MDNS", "true"), ("RC_NODE_INTERNET_PROBE", "off")];

/// Public package sources cannot be reached, and requests to the test's servers bypass the machine's proxy.
pub const NO_DOWNLOADS: [(&str, &str); 5] = [
    ("HTTPS_PROXY", NOWHERE),
    ("https_proxy", NOWHERE),
    ("NO_PROXY", OWN_HOSTS),
    ("no_proxy", OWN_HOSTS),
    ("APT_CONFIG", concat!(env!("CARGO_MANIFEST_DIR"), "/apt-without-sources.conf")),
];

/// The files of an idle device on mains power, with 6 of 8 GB free. The Python tests use them, too.
pub const SENSORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/sensors");

/// The node measures neither the load nor the speed of the machine. Tests of these measurements unset it.
pub const FIXED_HARDWARE: [(&str, &str); 2] = [("RC_NODE_SENSORS", SENSORS), ("RC_NODE_SPEED", "100")];

/// The node cannot use `--with local`, whoever may open the machine's `/dev/fuse`. That decides which hints it gives.
pub const NO_FUSE: [(&str, &str); 1] = [("RC_NO_FUSE", "true")];

/// For `env`: the program's clock is wrong by the offset in `FAKETIME`. The loader expands `$LIB`, so a shell must not.
/// The `faketime` program is no alternative: it fails if an earlier process with its id has left a semaphore behind.
pub const WRONG_CLOCK: &str = "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1";
