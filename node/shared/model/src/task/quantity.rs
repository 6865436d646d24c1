//! The kinds of values that a request may have as text, such as `"1h30m"`, `"512MiB"`, `"50%"` or `"yes"`.

/// The meaning of a field's number or boolean.
#[derive(Clone, Copy)]
pub enum QuantityKind {
    /// A duration in seconds.
    Seconds,
    /// A size in GiB.
    Gigabytes,
    /// A share in percent.
    Percent,
    /// A plain number.
    Number,
    /// A boolean.
    Switch,
}
