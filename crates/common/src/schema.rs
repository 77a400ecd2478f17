//! Generates JSON schemas from types. Editors use them for completion, and raftq checks its files
//! with them.

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

/// The schema of a type for input, in draft 7. Null is allowed only where it has a meaning, and
/// unknown fields are refused.
#[must_use]
pub fn of<T: JsonSchema>(title: &str) -> Schema {
    let mut schema = SchemaSettings::draft07().into_generator().into_root_schema_for::<T>();
    RecursiveTransform(refuse_null).transform(&mut schema);
    RecursiveTransform(refuse_strangers).transform(&mut schema);
    schema.insert("title".to_owned(), json!(title));
    schema
}

/// The schema of a type for output, in draft 7: which fields are always present, and which can be
/// null. Unknown fields are allowed, because later versions may add some.
#[must_use]
pub fn of_output<T: JsonSchema>(title: &str) -> Schema {
    let settings = SchemaSettings::draft07().for_serialize();
    let mut schema = settings.into_generator().into_root_schema_for::<T>();
    schema.insert("title".to_owned(), json!(title));
    schema
}

/// The schema as pretty JSON, ending with a newline.
#[must_use]
pub fn text(schema: &Schema) -> String {
    let mut text = serde_json::to_string_pretty(schema).unwrap_or_default();
    text.push('\n');
    text
}

/// Refuses null for optional fields. `Option` means that a field can be left out, not that it can
/// be null: an empty value is treated as a mistake. An intended null has a description, and is
/// kept.
fn refuse_null(schema: &mut Schema) {
    let null = json!("null");
    let is_null = |form: &Value| *form == json!({ "type": "null" });
    if let Some(Value::Array(types)) = schema.get_mut("type")
        && types.contains(&null)
    {
        types.retain(|t| *t != null);
        if let [only] = types.as_slice() {
            let only = only.clone();
            schema.insert("type".to_owned(), only);
        }
    }
    if let Some(Value::Array(words)) = schema.get_mut("enum") {
        words.retain(|word| !word.is_null());
    }
    let Some(Value::Array(forms)) = schema.get_mut("anyOf") else { return };
    if !forms.iter().any(is_null) {
        return;
    }
    forms.retain(|form| !is_null(form));
    if let [only] = forms.as_slice() {
        // In draft 7, the description next to a reference is kept only if the reference is in an
        // `allOf`.
        let only = only.clone();
        schema.remove("anyOf");
        schema.insert("allOf".to_owned(), json!([only]));
    }
}

/// Refuses unknown fields. The derived schema of a type with a flattened field does not.
fn refuse_strangers(schema: &mut Schema) {
    if schema.get("properties").is_some() && schema.get("additionalProperties").is_none() {
        schema.insert("additionalProperties".to_owned(), json!(false));
    }
}
