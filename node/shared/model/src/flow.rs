//! Turns a flow file into tasks, ordered so that they can be submitted in one request.
//!
//! A flow is a set of named tasks that depend on each other and use each other's results. `tree` parses files,
//! `placeholder` and `fill` handle `{{…}}`, `definition` checks what a file says, `plan` fills in the variables,
//! `spelling` keeps numbers as they are written, and `graph` draws the result. Nothing here talks to a node.

pub mod definition;
pub mod graph;
pub mod number_literals;
mod order;
pub mod plan;
pub mod tree;

pub use definition::FlowDefinition;
pub use plan::{FlowPlan, PlannedTask};
pub use tree::{DocumentNode, FlowFileError, FlowFormat, SourcePosition};
