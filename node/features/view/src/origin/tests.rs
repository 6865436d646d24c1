//! Asks an origin about real directories.
