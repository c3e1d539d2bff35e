//! The JSON Schemas of the types in a plan whose schema is not derived.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};

use crate::{Disruption, Fault, FaultKind, NodeId, Point, Value};

/// Gives each of the listed types the schema of another type.
macro_rules! same_schema {
    ($other:ty: $($own:ty),+) => {$(
        impl JsonSchema for $own {
            fn schema_name() -> Cow<'static, str> {
                stringify!($own).into()
            }

            fn json_schema(generator: &mut SchemaGenerator) -> Schema {
                <$other>::json_schema(generator)
            }
        }
    )+};
}

// A system file can define its own faults and names of nodes, so the schema cannot list the valid strings.
same_schema!(String: FaultKind, NodeId);
// The schema accepts any value for these types. They are validated when the plan is read.
same_schema!(Value: Disruption, Fault, Point);
