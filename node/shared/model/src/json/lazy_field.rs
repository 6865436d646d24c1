//! A field of a JSON object that writer and readers share, and that keeps its bytes unless it is set.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

/// A field that is parsed only when it is read, so that a value of the wrong type hides no other field.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(untagged)]
pub enum LazyField<'a, T> {
    /// The field is left out.
    #[default]
    Unset,
    /// The field as it is stored.
    Json(&'a RawValue),
    /// A value to store.
    Value(T),
}

impl<'a, T: Deserialize<'a>> LazyField<'a, T> {
    /// The value; `None` if the field is unset or has another type.
    pub fn read(self) -> Option<T> {
        match self {
            Self::Value(value) => Some(value),
            stored => stored.read_as(),
        }
    }
}

impl<'a, T> LazyField<'a, T> {
    /// Reads a stored field as a more specific type.
    pub fn read_as<U: Deserialize<'a>>(&self) -> Option<U> {
        let Self::Json(json) = *self else { return None };
        serde_json::from_str(json.get()).ok()
    }

    /// Replaces the field.
    pub fn set(&mut self, value: T) {
        *self = Self::Value(value);
    }

    /// Whether the field is left out.
    pub const fn is_unset(&self) -> bool {
        matches!(self, Self::Unset)
    }
}

impl<T> From<Option<T>> for LazyField<'_, T> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Unset, Self::Value)
    }
}

impl<'de: 'a, 'a, T> Deserialize<'de> for LazyField<'a, T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        <&RawValue>::deserialize(from).map(Self::Json)
    }
}
