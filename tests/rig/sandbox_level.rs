//! Starts a node as on a kernel that offers a weaker sandbox.

/// Takes a level and a command line. A filter refuses user namespaces below level 2, and Landlock below level 1.
const AT_LEVEL: &str = r#"
import ctypes, os, struct, sys
LOAD, IF_EQUAL, IF_BIT, ANSWER, EPERM, ALLOW = 0x20, 0x15, 0x45, 6, 0x50001, 0x7FFF0000
clone, unshare = (56, 272) if os.uname().machine == "x86_64" else (220, 97)
landlock = [(IF_EQUAL, 0, 1, 444), (ANSWER, 0, 0, EPERM)]
namespaces = [(IF_EQUAL, 1, 0, clone), (IF_EQUAL, 0, 3, unshare), (LOAD, 0, 0, 16), (IF_BIT, 0, 1, 0x10000000), (ANSWER, 0, 0, EPERM)]
rules = [(LOAD, 0, 0, 0), *[landlock + namespaces, namespaces, []][int(sys.argv[1])], (ANSWER, 0, 0, ALLOW)]
code, prctl = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules)), ctypes.CDLL(None).prctl
assert prctl(38, 1, 0, 0, 0) == prctl(22, 2, struct.pack("HP", len(rules), ctypes.addressof(code)), 0, 0) == 0
os.execv(sys.argv[2], sys.argv[2:])
"#;

/// The words before a command line that keep its sandbox at or below a level.
pub fn at_level(level: u8) -> Vec<String> {
    ["/usr/bin/python3", "-c", AT_LEVEL, &level.to_string()].map(String::from).into()
}
