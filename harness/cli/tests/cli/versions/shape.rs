//! Lists every field and variant that a stored file can have.
//!
//! The list comes from the source of the types, since no sample has all optional fields. It leaves out the
//! names of nested types and the order of fields, which no file shows. A type that implements `Serialize` by
//! hand appears only with its name, so only the stored results test its form.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use syn::visit::{self, Visit};
use syn::{Attribute, Fields, GenericArgument, Meta, PathArguments, Type};

use super::files;

/// The crates that define stored types.
const CRATES: [&str; 7] = [
    "harness/core",
    "harness/nemesis",
    "harness/plan",
    "harness/live/sandbox",
    "harness/sim",
    "harness/verdict",
    "results",
];

/// The stored types that neither have a field `version`, nor are part of a type that has one. Each comes with
/// its place.
const UNVERSIONED: [(&str, &str); 10] = [
    ("Origin", "harness/core"),
    ("Op", "harness/core"),
    ("TraceEvent", "harness/core"),
    ("OpLine", "harness/plan"),
    ("MessageLine", "harness/plan"),
    ("Facts", "harness/verdict"),
    ("RecoveryFacts", "harness/verdict"),
    ("ScheduleEntry", "results"),
    ("Crash", "results"),
    ("Document", "results/src/model/comparison"),
];

pub(super) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap().to_owned()
}

/// One line for each field and variant, with its type and its attributes for serde.
pub(super) fn current() -> String {
    let mut sources = Sources::default();
    for folder in CRATES.map(|name| Path::new(name).join("src")) {
        for file in files(&workspace().join(&folder)).iter().filter(|file| is_product(file)) {
            sources.file = folder.join(file);
            let text = fs::read_to_string(workspace().join(&sources.file)).unwrap();
            if text.contains("erialize") {
                sources.visit_file(&syn::parse_file(&text).unwrap());
            }
        }
    }
    let all = &sources.definitions;
    let listed = UNVERSIONED.map(|(name, place)| find(all, name, place.as_ref()).expect(name));
    let mut roots: Vec<usize> =
        (0..all.len()).filter(|index| all[*index].is_versioned()).chain(listed).collect();
    roots.sort_by_key(|index| &all[*index].name);
    let mut shape = Shape { all, paths: BTreeMap::new(), lines: Vec::new() };
    for root in roots {
        shape.add_definition(root, &all[root].name);
    }
    shape.lines.sort();
    shape.lines.join("\n") + "\n"
}

fn is_product(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "rs")
        && file.with_extension("").iter().all(|part| part != "tests")
}

/// A struct or an enum that derives a trait of serde.
struct Definition {
    name: String,
    file: PathBuf,
    attributes: Vec<String>,
    /// The fields, the variants, and the fields of those variants, by name.
    members: BTreeMap<String, (Vec<String>, Option<Type>)>,
}

impl Definition {
    /// Whether it is a document or a header. A struct with nothing but the version is only part of a reader.
    fn is_versioned(&self) -> bool {
        self.members.contains_key("version") && self.members.len() > 1
    }

    fn add_fields(&mut self, prefix: &str, fields: &Fields) {
        for (position, field) in fields.iter().enumerate() {
            let name = field.ident.as_ref().map_or(position.to_string(), ToString::to_string);
            let attributes = serde_attributes(&field.attrs);
            if !attributes.iter().any(|attribute| attribute == "skip") {
                self.members.insert(format!("{prefix}{name}"), (attributes, Some(field.ty.clone())));
            }
        }
    }
}

/// The comma-separated arguments of the attributes with this name, without spaces.
fn arguments(attributes: &[Attribute], name: &str) -> Vec<String> {
    let mut arguments = Vec::new();
    for attribute in attributes {
        if let Meta::List(list) = &attribute.meta
            && list.path.is_ident(name)
        {
            arguments
                .extend(list.tokens.to_string().replace(' ', "").split_terminator(',').map(str::to_owned));
        }
    }
    arguments
}

fn serde_attributes(attributes: &[Attribute]) -> Vec<String> {
    let shorten =
        |one: String| if one.starts_with("skip_serializing_if") { "optional".to_owned() } else { one };
    let mut all: Vec<String> = arguments(attributes, "serde").into_iter().map(shorten).collect();
    all.sort();
    all
}

/// Collects the definitions of the files that it visits.
#[derive(Default)]
struct Sources {
    file: PathBuf,
    definitions: Vec<Definition>,
}

impl Sources {
    fn define(&mut self, name: &syn::Ident, attributes: &[Attribute]) -> Option<&mut Definition> {
        arguments(attributes, "derive").iter().find(|name| name.ends_with("erialize"))?;
        self.definitions.push(Definition {
            name: name.to_string(),
            file: self.file.clone(),
            attributes: serde_attributes(attributes),
            members: BTreeMap::new(),
        });
        self.definitions.last_mut()
    }
}

impl Visit<'_> for Sources {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_struct(&mut self, item: &syn::ItemStruct) {
        if let Some(definition) = self.define(&item.ident, &item.attrs) {
            definition.add_fields("", &item.fields);
        }
    }

    fn visit_item_enum(&mut self, item: &syn::ItemEnum) {
        let Some(definition) = self.define(&item.ident, &item.attrs) else { return };
        for variant in &item.variants {
            definition.members.insert(variant.ident.to_string(), (serde_attributes(&variant.attrs), None));
            definition.add_fields(&format!("{}.", variant.ident), &variant.fields);
        }
    }
}

/// The index of the definition with this name that lies nearest to a place in the sources.
fn find(all: &[Definition], name: &str, place: &Path) -> Option<usize> {
    let nearness =
        |index: &usize| all[*index].file.iter().zip(place).take_while(|(one, other)| one == other).count();
    (0..all.len()).filter(|index| all[*index].name == name).max_by_key(nearness)
}

struct Shape<'a> {
    all: &'a [Definition],
    /// Where each definition is listed, by its index.
    paths: BTreeMap<usize, String>,
    lines: Vec<String>,
}

impl Shape<'_> {
    /// Lists a definition below `path`, unless it is listed already. Returns the text that stands for it.
    fn add_definition(&mut self, index: usize, path: &str) -> String {
        if let Some(first) = self.paths.get(&index) {
            return format!("(like {first})");
        }
        self.paths.insert(index, path.to_owned());
        let definition = &self.all[index];
        if !definition.attributes.is_empty() {
            self.lines.push(format!("{path} has {}", definition.attributes.join(" ")));
        }
        let into = definition.attributes.iter().find_map(|one| one.strip_prefix("into=")?.split('"').nth(1));
        if let Some(stored) = into.and_then(|name| find(self.all, name, &definition.file)) {
            return self.add_definition(stored, path);
        }
        for (name, (attributes, kind)) in &definition.members {
            let path = format!("{path}.{name}");
            let kind = kind.as_ref().map(|kind| self.add_type(kind, &path, &definition.file));
            self.lines.push([vec![path], Vec::from_iter(kind), attributes.clone()].concat().join(" "));
        }
        "{}".to_owned()
    }

    /// Lists the definitions that a type in `file` mentions. Returns the type as text.
    fn add_type(&mut self, kind: &Type, path: &str, file: &Path) -> String {
        let (name, inner): (String, Vec<&Type>) = match kind {
            Type::Reference(reference) => return self.add_type(&reference.elem, path, file),
            Type::Array(array) => ("Array".to_owned(), vec![&array.elem]),
            Type::Slice(slice) => ("Vec".to_owned(), vec![&slice.elem]),
            Type::Tuple(tuple) => ("Tuple".to_owned(), tuple.elems.iter().collect()),
            Type::Path(named) => {
                let last = named.path.segments.last().unwrap();
                // A small collection is stored like a B-tree.
                (last.ident.to_string().replace("Small", "BTree"), type_arguments(&last.arguments))
            }
            _ => panic!("{}: the type of {path} has no shape", file.display()),
        };
        let inner: Vec<String> = inner.into_iter().map(|kind| self.add_type(kind, path, file)).collect();
        let name = find(self.all, &name, file).map_or(name, |index| self.add_definition(index, path));
        if inner.is_empty() { name } else { format!("{name}<{}>", inner.join(", ")) }
    }
}

fn type_arguments(arguments: &PathArguments) -> Vec<&Type> {
    let PathArguments::AngleBracketed(list) = arguments else { return Vec::new() };
    list.args
        .iter()
        .filter_map(|one| if let GenericArgument::Type(kind) = one { Some(kind) } else { None })
        .collect()
}
