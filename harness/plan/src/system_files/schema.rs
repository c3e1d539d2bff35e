//! The JSON Schema of plans, and of `[defaults]` in a system file.
//!
//! Both are derived from [`PlanFile`], so they follow the parser. Doc comments become the descriptions.

use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::{Value, json};

use crate::PlanFile;

/// The keys of a plan that `[defaults]` cannot have.
pub(super) const WITHOUT_DEFAULT: [&str; 3] = ["system", "settings", "version"];

/// The JSON Schema of plan files. It accepts any value as a fault or as an option of a system.
pub fn plan_schema() -> Value {
    let mut plan = generate(SchemaSettings::draft07());
    plan["title"] = json!("A plan of Rashomon");
    plan
}

/// The JSON Schema of system files.
pub fn system_file_schema() -> Value {
    let mut settings = SchemaSettings::draft07().with_transform(RecursiveTransform(relax_for_defaults));
    settings.meta_schema = None;
    let mut defaults = generate(settings);
    let keys = defaults["properties"].as_object_mut().expect("a plan is a struct");
    keys.retain(|key, _| !WITHOUT_DEFAULT.contains(&key.as_str()));
    // The nemesis may also be written like the flags `--nemesis` and `--nemesis-interval`.
    let forms = keys["nemesis"]["anyOf"].as_array_mut().expect("every key has been relaxed");
    forms.push(json!({"type": ["array", "string"]}));
    keys.insert("nemesis-interval".to_owned(), json!({"type": "string"}));
    rashomon_system_file::schema(&defaults)
}

fn generate(mut settings: SchemaSettings) -> Value {
    // References would break when this schema becomes a part of the schema of system files.
    settings.inline_subschemas = true;
    let mut schema = settings.into_generator().into_root_schema_for::<PlanFile>();
    // The name and the comment of the Rust type mean nothing to users.
    schema.remove("title");
    schema.remove("description");
    schema.to_value()
}

/// Adapts the schema of a table to `[defaults]`. There, any value may come from a setting such as `"{rate}"`,
/// and `false` removes the value of a base. No key is required, since a base may provide it.
fn relax_for_defaults(table: &mut Schema) {
    table.remove("required");
    let Some(Value::Object(keys)) = table.get_mut("properties") else { return };
    for key in keys.values_mut() {
        let description = key.as_object_mut().and_then(|schema| schema.remove("description"));
        *key = json!({"anyOf": [key.take(), {"type": "string", "pattern": "^\\{"}, {"const": false}]});
        if let Some(description) = description {
            key["description"] = description;
        }
    }
}
