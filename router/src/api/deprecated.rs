//! The names from release 0.1.0 that have a standard replacement: routes, fields, tag values and schemas.
//!
//! Both spellings work. The route table mounts the old routes, and this module lists every old name in the OpenAPI
//! document as deprecated. The types themselves accept old names with `serde(alias)` and send both with
//! `with_standard_names!`.

use router_core::http::{renamed_routes::ROUTES, renamed_variants::VARIANTS};
use serde_json::{Value, json};

/// Schema, standard name and old name of each response field and optional request field.
const FIELDS: &[(&str, &str, &str)] = &[
    ("AccountExport", "messages", "said"),
    ("Auction", "min_next_bid", "least"),
    ("Auction", "relist_of", "again_of"),
    ("Bidder", "status", "standing"),
    ("Chat", "announcement", "loud"),
    ("ChatRecord", "announcement", "loud"),
    ("ChatRecord", "deleted_by", "gone_by"),
    ("ChatSettings", "moderators", "hosts"),
    ("ChatSettings", "muted", "quiet"),
    ("Clip", "complete", "whole"),
    ("LayerChoice", "max_height", "rows"),
    ("MediaInfo", "duration_ms", "film_ms"),
    ("NewAuction", "relist_of", "again_of"),
    ("ServerFrame", "capabilities", "hears"),
    ("ServerFrame", "unique_viewers", "came"),
    ("Session", "refresh_token", "key"),
    ("ShardRecovery", "drop_unreadable", "give_up_unreadable"),
    ("Verdict", "min_next_bid", "least"),
];

/// Schema, standard name and old name of each required request field. A request has exactly one of the two.
const REQUIRED_FIELDS: &[(&str, &str, &str)] = &[
    ("BidderStatusRequest", "status", "standing"),
    ("PushRequest", "refresh_token", "key"),
    ("RefreshRequest", "refresh_token", "key"),
];

/// Standard and old schema names. They are not on the wire, but generated clients name their types after them.
pub(super) const SCHEMAS: &[(&str, &str)] = &[
    ("AdminAccountChange", "AccountJudgement"),
    ("AuditPage", "DeedPage"),
    ("AuditRecord", "Deed"),
    ("BidderStatusRequest", "BidderStanding"),
    ("ChatHistoryPage", "SaidPage"),
    ("ChatRecord", "Said"),
    ("ChatSettings", "House"),
    ("ChunkRequest", "UploadPiece"),
    ("ClipPart", "PartBody"),
    ("Gallery", "Goods"),
    ("GalleryOrder", "GoodsOrder"),
    ("ItemMedia", "Good"),
    ("MapChangeRequest", "MapAsk"),
    ("MediaInfo", "GoodShown"),
    ("ModerationAction", "ChatOrder"),
    ("ModerationPage", "KeptPage"),
    ("ModerationRecord", "ChatDeed"),
    ("MutedUser", "Silenced"),
    ("MyAuction", "Mine"),
    ("MyAuctionPage", "MinePage"),
    ("OrderAction", "OrderStep"),
    ("OwnChatRecord", "OwnLine"),
    ("PresignedUrl", "UploadDoor"),
    ("PushRequest", "PushWish"),
    ("RefreshRequest", "KeyBody"),
    ("RelatedAuction", "AccountTie"),
    ("Reserve", "ReserveBody"),
    ("Rush", "RushBody"),
    ("SalePage", "SoldPage"),
    ("SaleRecord", "Sold"),
    ("SearchPage", "FoundPage"),
    ("SearchResult", "Found"),
    ("SoftClose", "SoftCloseBody"),
    ("StreamLocation", "StreamBody"),
];

/// Copies each renamed route's operations to its old path. `x-replaced-by` holds the standard path.
pub(super) fn document_routes(paths: &mut Value) {
    for (new, old) in ROUTES {
        let mut item = paths[new].clone();
        for operation in item.as_object_mut().into_iter().flat_map(|item| item.values_mut()) {
            operation["deprecated"] = json!(true);
            operation["x-replaced-by"] = json!(new);
            operation["summary"] = json!(format!("Deprecated: use `{new}`."));
            let parameters = operation.get_mut("parameters").and_then(Value::as_array_mut);
            for parameter in parameters.into_iter().flatten() {
                let mut names = path_parameters(new).zip(path_parameters(old));
                if let Some((_, old_name)) = names.find(|(name, _)| parameter["name"] == *name) {
                    parameter["name"] = json!(old_name);
                }
            }
        }
        paths[old] = item;
    }
}

fn path_parameters(path: &str) -> impl Iterator<Item = &str> {
    path.split('/')
        .filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'))
}

/// Lists both spellings of each field, tag value and schema name.
pub(super) fn document_schemas(schemas: &mut Value) {
    for (schema, new, old) in FIELDS {
        for object in objects(&mut schemas[schema]) {
            add_field(object, new, old);
        }
    }
    for (schema, new, old) in REQUIRED_FIELDS {
        let mut variants: Vec<Value> = objects(&mut schemas[schema]).to_vec();
        let old_variants: Vec<Value> = variants.iter().map(|one| with_old_field(one, new, old)).collect();
        variants.extend(old_variants);
        schemas[schema] = json!({"description": schemas[schema]["description"], "oneOf": variants});
    }
    for (schema, tag, new, old) in VARIANTS {
        for variant in objects(&mut schemas[schema]) {
            let field = variant.pointer_mut(&format!("/properties/{tag}"));
            if let Some(field) = field.filter(|field| field["enum"][0] == *new || field["enum"][0] == *old) {
                field["enum"] = json!([new, old]);
                field["description"] = json!(format!("`{old}` is the deprecated spelling."));
            }
        }
    }
    for (new, old) in SCHEMAS {
        schemas[old] = deprecate(json!({"$ref": format!("#/components/schemas/{new}")}), new);
    }
}

/// The alternatives or parts of a composite schema, or else the schema itself.
fn objects(schema: &mut Value) -> &mut [Value] {
    match ["oneOf", "allOf"].into_iter().find(|key| schema[key].is_array()) {
        Some(key) => schema[key].as_array_mut().map(Vec::as_mut_slice).unwrap_or_default(),
        None => std::slice::from_mut(schema),
    }
}

/// Describes a field under both names, if the object has it. The standard name is optional, so that a generated
/// client also accepts the responses of release 0.1.0.
fn add_field(object: &mut Value, new: &str, old: &str) {
    let fields = &object["properties"];
    let Some(field) = fields.get(new).or(fields.get(old)).cloned() else {
        return;
    };
    object["properties"][old] = deprecate(field.clone(), new);
    object["properties"][new] = field;
    if let Some(required) = object.get_mut("required").and_then(Value::as_array_mut) {
        required.retain(|name| name != new);
    }
}

/// A copy of an object schema in which a required field has its old name.
fn with_old_field(object: &Value, new: &str, old: &str) -> Value {
    let mut object = object.clone();
    let field = object["properties"]
        .as_object_mut()
        .and_then(|fields| fields.remove(new));
    object["properties"][old] = deprecate(field.unwrap_or_default(), new);
    let required = object["required"].as_array_mut().into_iter().flatten();
    for name in required.filter(|name| **name == new) {
        *name = json!(old);
    }
    object
}

fn deprecate(mut schema: Value, new: &str) -> Value {
    schema["deprecated"] = json!(true);
    schema["description"] = json!(format!("Use `{new}`."));
    schema
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches a table row that names a missing route, schema, field or variant.
    #[test]
    fn every_row_is_documented_under_both_names() {
        let api = crate::api::openapi::document();
        let schemas = &api["components"]["schemas"];
        for (new, old) in ROUTES {
            assert!(api["paths"][new].is_object() && api["paths"][old].is_object(), "{new}");
        }
        for (new, old) in SCHEMAS {
            assert!(schemas[new].is_object() && schemas[old]["deprecated"] == true, "{new}");
        }
        for (schema, new, old) in FIELDS.iter().chain(REQUIRED_FIELDS) {
            let text = schemas[schema].to_string();
            let has_field = |name: &str| text.contains(&format!("\"{name}\":{{"));
            assert!(has_field(new) && has_field(old), "{schema}.{new}");
        }
        for (schema, _, new, old) in VARIANTS {
            let values = json!([new, old]).to_string();
            assert!(schemas[schema].to_string().contains(&values), "{schema}: {new}");
        }
    }
}
