//! Rewrites valid OpenAPI into the forms that generators of clients can read. The meaning stays the same.

use serde_json::{Map, Value, json};

/// Calls `change` for a schema and for all schemas in it.
fn visit(schema: &mut Value, change: &impl Fn(&mut Value)) {
    change(schema);
    for (keyword, inner) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), inner) {
            ("properties", Value::Object(fields)) => fields.values_mut().for_each(|field| visit(field, change)),
            ("anyOf" | "oneOf" | "allOf" | "prefixItems", Value::Array(forms)) => {
                forms.iter_mut().for_each(|form| visit(form, change));
            }
            ("items", inner) | ("additionalProperties", inner @ Value::Object(_)) => visit(inner, change),
            _ => {}
        }
    }
}

/// Writes `{}` for `true`, gives 32-bit numbers their limit, and removes defaults: a missing field mostly means nothing.
pub(super) fn plain(mut schema: Value) -> Value {
    visit(&mut schema, &|schema| {
        if *schema == true {
            *schema = json!({});
        }
        let is_narrow = schema["format"] == "uint32";
        let Some(keywords) = schema.as_object_mut() else { return };
        keywords.remove("default");
        if is_narrow {
            keywords.entry("maximum").or_insert(u32::MAX.into());
        }
    });
    schema
}

/// Names each form of a union that contains this union again. Generators follow a cycle only through named objects.
pub(super) fn name_cycles(schemas: &mut Map<String, Value>) {
    let mut named = Map::new();
    for (name, schema) in schemas.iter_mut() {
        let itself = format!("\"#/components/schemas/{name}\"");
        for keyword in ["anyOf", "oneOf"] {
            let forms = schema.get_mut(keyword).and_then(Value::as_array_mut).into_iter().flatten();
            for (index, form) in forms.enumerate().filter(|(_, form)| form.to_string().contains(&itself)) {
                let own = format!("{name}{index}");
                let reference = json!({"$ref": format!("#/components/schemas/{own}")});
                named.insert(own, std::mem::replace(form, reference));
            }
        }
    }
    schemas.extend(named);
}

/// The content of a body of this media type. `schema` describes JSON, or each item of a stream.
pub(super) fn media(kind: &str, schema: Value) -> Value {
    match kind {
        super::JSON => json!({"schema": plain(schema)}),
        // Only OpenAPI 3.2 has `itemSchema`.
        _ if super::LINES.contains(&kind) => json!({"schema": {"type": "string"}, "x-itemSchema": plain(schema)}),
        _ if kind.starts_with("text/") => json!({"schema": {"type": "string"}}),
        _ => json!({"schema": {"type": "string", "format": "binary"}}),
    }
}

/// Moves the content of an answer into an extension if generators know none of its media types. They would leave such
/// an answer out, and read it as an error.
pub(super) fn hide_unknown_media(answer: &mut Value) {
    let is_known = |kind: &str| kind.starts_with("text/") || [super::JSON, super::BYTES].contains(&kind);
    let kinds: Vec<_> = answer["content"].as_object().into_iter().flat_map(Map::keys).cloned().collect();
    if !kinds.is_empty() && !kinds.iter().any(|kind| is_known(kind)) {
        let content = answer.as_object_mut().and_then(|answer| answer.remove("content"));
        answer["x-content"] = content.into();
        answer["description"] = format!("Done; the body is `{}`", kinds.join("` or `")).into();
    }
}
