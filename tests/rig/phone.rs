//! Starts programs in the stand-in of Android that `phone.py` describes.

use std::path::Path;

/// The words before a command line that run it on a phone, which sees only this directory of the machine. The line begins
/// with the path of rc-node, or with the name of any program.
pub fn on_phone(directory: &Path) -> Vec<String> {
    crate::needs!(Python, UserNamespaces, Program("mksh"), Found("x86_64", cfg!(target_arch = "x86_64")));
    ["/usr/bin/python3", "-Ic", include_str!("phone.py"), directory.to_str().expect("UTF-8")].map(String::from).into()
}
