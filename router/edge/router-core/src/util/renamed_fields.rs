//! Sends renamed JSON fields under both their names. serde has `alias` for input, but no equivalent for output.

/// Declares a response body that wraps a struct and repeats some of its fields under their standard names.
///
/// The wrapped struct alone serializes as in release 0.1.0, which is the format of exports and archive records. The
/// wrapper borrows the values, so it allocates nothing. It has the wrapped struct's schema, to which
/// `api/deprecated.rs` adds the standard names.
#[macro_export]
macro_rules! with_standard_names {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $body:ident($inner:ty) {
            $($(#[$field_attribute:meta])* $new:ident: $type:ty = $old:ident,)+
        }
    ) => {
        $(#[$attribute])*
        $visibility struct $body($visibility $inner);

        impl std::ops::Deref for $body {
            type Target = $inner;
            fn deref(&self) -> &$inner {
                &self.0
            }
        }

        impl serde::Serialize for $body {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                #[derive(serde::Serialize)]
                struct BothNames<'a> {
                    #[serde(flatten)]
                    inner: &'a $inner,
                    $($(#[$field_attribute])* $new: &'a $type,)+
                }
                let both = BothNames { inner: &self.0, $($new: &self.0.$old,)+ };
                serde::Serialize::serialize(&both, serializer)
            }
        }

        impl utoipa::PartialSchema for $body {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                <$inner as utoipa::PartialSchema>::schema()
            }
        }

        impl utoipa::ToSchema for $body {
            fn name() -> std::borrow::Cow<'static, str> {
                <$inner as utoipa::ToSchema>::name()
            }
            fn schemas(schemas: &mut Vec<(String, utoipa::openapi::RefOr<utoipa::openapi::Schema>)>) {
                <$inner as utoipa::ToSchema>::schemas(schemas);
            }
        }
    };
}

pub use with_standard_names;

/// For `skip_serializing_if`.
pub(crate) fn is_false(value: &bool) -> bool {
    !value
}
