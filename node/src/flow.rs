//! Turns a flow file into tasks, ordered so that they can be submitted in one request.

pub use rc_node_model::flow::{
    DocumentNode, FlowDefinition, FlowFileError, FlowFormat, FlowPlan, PlannedTask, SourcePosition,
};

// The names of earlier releases.
#[doc(hidden)]
pub use rc_node_model::flow::{
    DocumentNode as Node, FlowDefinition as Definition, FlowFileError as Refused, FlowFormat as Format,
    FlowPlan as Plan, PlannedTask as Planned, SourcePosition as Place,
};
#[doc(hidden)]
pub use {number_literals as spelling, placeholder as hole};

/// Validates a flow file: its tasks, groups, chains and variables. Finds every error that does not depend on the values
/// of the variables.
pub mod definition {
    pub use rc_node_model::flow::definition::FlowDefinition;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::flow::definition::FlowDefinition as Definition;
}

/// Fills the placeholders of a JSON text with the results of other tasks.
pub mod fill {
    pub use rc_node_model::json::interpolate::{InterpolationError, fill, references, used_names};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::json::interpolate::InterpolationError as FillError;
}

/// Draws a flow as text, for people, Graphviz or Mermaid.
pub mod graph {
    pub use rc_node_model::flow::graph::{DiagramFormat, draw};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::flow::graph::DiagramFormat as Picture;
}

/// Preserves the spelling of numbers in a YAML or TOML file and in `--set`. A flow travels as JSON, which has no `007`
/// and no `0x1F`, and devices format JSON numbers in their own way. Such a number becomes text where a task needs text,
/// and stays a number where it is used as one.
pub mod number_literals {
    pub use rc_node_model::flow::number_literals::{kept_set, read};
}

/// Parses placeholders in strings: `{{variable}}` and `{{tasks.NAME.result.field}}`, with `{{{{` for two literal
/// braces.
pub mod placeholder {
    pub use rc_node_model::json::placeholder::{
        MalformedPlaceholder, NAME_CHARS_MAX, PathStep, ROOTS, ResultReference, StringPart, escaped, is_name, parts,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::json::placeholder::{
        MalformedPlaceholder as Malformed, PathStep as Step, ResultReference as Reference, StringPart as Part,
    };
}

/// Fills in a flow's variables and puts its tasks in order. Finds all remaining errors before anything is submitted.
pub mod plan {
    pub use rc_node_model::flow::plan::{
        AFTER_MAX, FlowPlan, PlannedTask, TASKS_MAX, USES_MAX, set_of, set_of_table, without,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::flow::plan::{FlowPlan as Plan, PlannedTask as Planned};
}

/// Parses TOML, YAML and JSON files into the same kind of tree, in which each value has its position in the file.
pub mod tree {
    pub use rc_node_model::flow::tree::{
        DocumentField, DocumentNode, DocumentValue, FlowFileError, FlowFormat, SourcePosition,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::flow::tree::{
        DocumentField as Field, DocumentNode as Node, DocumentValue as Kind, FlowFileError as Refused,
        FlowFormat as Format, SourcePosition as Place,
    };
}
