//! The core's tests, in one program: it is compiled and linked once.

mod golden;
mod handlers;
mod ids;
mod laws;
mod members;
mod placement;
mod records;
mod reruns;
mod schedules;
mod shell;
