//! The parts of a request for software that the client, the model and the installer share: the names of packages, images
//! and programs, and the files for pip. Resolves and installs nothing.

#![forbid(unsafe_code)]

pub mod further_packages;
pub mod image_name;
pub mod package_manager;
pub mod pip_files;
