//! Marks the names of [`router_core::dto::deprecated`] in the OpenAPI document.

use router_core::dto::deprecated::{REQUEST_FIELDS, REQUEST_VARIANTS, RESPONSE_FIELDS};
use serde_json::{Value, json};

/// Describes a response's old field as deprecated. A request's old name is only mentioned, so that no generated client
/// sends it.
pub(super) fn document(schemas: &mut Value) {
    for field in RESPONSE_FIELDS {
        for properties in properties_with(&mut schemas[field.schema], field.current) {
            properties[field.old] = properties[field.current].clone();
            properties[field.old]["deprecated"] = json!(true);
            properties[field.old]["description"] = json!(format!("Use `{}`.", field.current));
        }
    }
    for field in REQUEST_FIELDS {
        for properties in properties_with(&mut schemas[field.schema], field.current) {
            mention(&mut properties[field.current], field.old);
        }
    }
    for &(schema, tag, old, current) in REQUEST_VARIANTS {
        for properties in properties_with(&mut schemas[schema], tag) {
            if properties[tag]["enum"][0] == current {
                mention(&mut properties[tag], old);
            }
        }
    }
}

/// The `properties` of the schema, or of those of its alternatives, that have a field `name`.
fn properties_with<'a>(schema: &'a mut Value, name: &str) -> Vec<&'a mut Value> {
    let objects = if schema["oneOf"].is_array() {
        schema["oneOf"].as_array_mut().into_iter().flatten().collect()
    } else {
        vec![schema]
    };
    let properties = objects.into_iter().filter_map(|object| object.get_mut("properties"));
    properties.filter(|properties| properties[name].is_object()).collect()
}

fn mention(field: &mut Value, old: &str) {
    let description = field["description"].as_str().unwrap_or_default();
    field["description"] = json!(format!("{description} `{old}` is its deprecated name.").trim_start());
}

#[cfg(test)]
mod tests {
    use super::*;
    use router_core::dto::deprecated::MARKED_IN_PLACE;
    use std::collections::BTreeSet;

    /// Collects the JSON pointers of what is marked as deprecated.
    fn collect_marks(value: &Value, pointer: &str, marks: &mut BTreeSet<String>) {
        if value["deprecated"] == true {
            marks.insert(pointer.into());
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            collect_marks(field, &format!("{pointer}/{}", name.replace('/', "~1")), marks);
        }
        for alternative in value.as_array().into_iter().flatten() {
            collect_marks(alternative, pointer, marks);
        }
    }

    /// The marks of a document. A field of a composite schema counts as the schema's own.
    fn marks(document: &Value) -> BTreeSet<String> {
        let mut marks = BTreeSet::new();
        collect_marks(document, "", &mut marks);
        let flatten = |pointer: &String| pointer.replace("/oneOf", "").replace("/allOf", "");
        marks.iter().map(flatten).collect()
    }

    #[test]
    fn the_documents_mark_the_listed_names_and_no_others() {
        let fields = RESPONSE_FIELDS.iter();
        let fields = fields.map(|field| format!("/components/schemas/{}/properties/{}", field.schema, field.old));
        let listed: BTreeSet<String> = fields.chain(MARKED_IN_PLACE.iter().map(ToString::to_string)).collect();
        assert_eq!(marks(&crate::api::openapi::document()), listed);

        for mark in marks(&serde_json::from_str(&crate::asyncapi()).unwrap()) {
            let mark = mark.replace("messages/ServerFrame.counts/payload", "schemas/ServerFrame");
            assert!(listed.contains(&mark), "{mark}");
        }
    }
}
