//! The library as other programs use it: an embedded node, task types of their own, and the handlers that need worker
//! processes.

mod custom;
mod embedded;
mod handlers;
mod orphans;
mod python_eval;
mod typed;
mod wasm;
