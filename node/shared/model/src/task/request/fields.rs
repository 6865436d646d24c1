//! Lists the fields that a type deserializes, by asking its own `Deserialize` implementation, so that the list is
//! always complete. Also reads the objects inside a request.

use crate::stored_forms::fields_of_list;
use serde::de::value::{Error, MapAccessDeserializer};
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, SeqAccess, Unexpected, Visitor};
use serde_json::Value;
use std::marker::PhantomData;

/// A deserializer without data that records the requested fields.
struct FieldNameRecorder<'a>(&'a mut &'static [&'static str]);

fn nothing<T>() -> Result<T, Error> {
    Err(Error::custom("there is nothing to read"))
}

impl<'de> Deserializer<'de> for FieldNameRecorder<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        nothing()
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Error> {
        *self.0 = fields;
        nothing()
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq
        tuple tuple_struct map enum identifier ignored_any
    }
}

/// The fields that a struct deserializes; empty if `T` is not a struct.
pub(crate) fn fields_of<'de, T: Deserialize<'de>>() -> &'static [&'static str] {
    let mut fields: &[&str] = &[];
    // This always fails, because there is no data.
    drop(T::deserialize(FieldNameRecorder(&mut fields)));
    fields
}

/// Reads a struct from an object, or `None` from `null`. The work of a stored schedule may have a list instead.
pub(super) fn some_object<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Option<T>, D::Error> {
    struct ObjectVisitor<T>(PhantomData<T>);
    impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
        type Value = Option<T>;
        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("an object")
        }
        fn visit_unit<E>(self) -> Result<Option<T>, E> {
            Ok(None)
        }
        fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Option<T>, A::Error> {
            T::deserialize(MapAccessDeserializer::new(fields)).map(Some)
        }
        /// PHP and Lua also write an empty object as an empty list.
        fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Option<T>, A::Error> {
            let refusal = || A::Error::invalid_type(Unexpected::Seq, &self);
            let mut values = Vec::new();
            while let Some(value) = items.next_element()? {
                values.push(value);
            }

            let fields = fields_of_list(fields_of::<T>(), values).ok_or_else(refusal)?;
            T::deserialize(Value::Object(fields)).map(Some).map_err(|_| refusal())
        }
    }
    from.deserialize_any(ObjectVisitor(PhantomData))
}

/// Like [`some_object`], with the default for `null`.
pub(super) fn object<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    some_object(from).map(Option::unwrap_or_default)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_lists_its_fields() {
        #[derive(serde::Deserialize)]
        #[expect(dead_code, reason = "nothing is read")]
        struct Some {
            one: u8,
            #[serde(rename = "other")]
            two: Option<String>,
            #[serde(skip)]
            three: u8,
        }
        assert_eq!(fields_of::<Some>(), ["one", "other"]);
        assert!(fields_of::<Vec<u8>>().is_empty());
    }
}
