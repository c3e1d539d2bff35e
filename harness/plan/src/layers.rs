//! The layers of a request. The highest layer that sets a key gives its value, and gets the blame for it.

use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{OrderBy, SmallMap};

use crate::file::{Mistake, line_of};
use crate::{KindList, Nemesis, PlanError, PlanFile};

/// Who sets the values of a layer. See [`LAYERS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`LAYERS` describes each")]
pub enum LayerKind {
    Flags,
    File,
    Defaults,
    Bug,
    Behaviour,
    Flaw,
    Seed,
    BuiltIn,
}

/// The layers from the highest to the lowest, each with its description in the book.
pub const LAYERS: [(LayerKind, &str); 8] = [
    (LayerKind::Flags, "the flags"),
    (LayerKind::File, "the file of `--plan`, or the run of `--replay`"),
    (LayerKind::Defaults, "the `[defaults]` of a system file"),
    (
        LayerKind::Bug,
        "the plan that reveals a seeded bug. A sweep takes only its workload, unless the bug needs exact timing",
    ),
    (LayerKind::Behaviour, "the plan of `--behaviour`"),
    (LayerKind::Flaw, "the plan that shows how a system fails by design"),
    (LayerKind::Seed, "what the seed draws, in `sim` and `explore`"),
    (LayerKind::BuiltIn, "the defaults that `rashomon test --help` lists"),
];

/// Where the values of a layer stand.
#[derive(Clone, Debug)]
pub(crate) enum Place {
    /// Each value has a flag.
    Flags,
    /// A plan file, or a plan that comes with a system.
    Text { name: String, text: String },
    /// One key of a system file. The reason of the error is the name of that key.
    #[cfg_attr(not(feature = "cli"), expect(dead_code, reason = "only system files have defaults"))]
    Key(PlanError),
    /// Code has chosen the values.
    Nowhere,
}

/// Where a value comes from.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(crate) layer: LayerKind,
    pub(crate) place: Place,
}

static BUILT_IN: Origin = Origin { layer: LayerKind::BuiltIn, place: Place::Nowhere };

impl Origin {
    fn rank(&self) -> usize {
        LAYERS.iter().position(|(layer, _)| *layer == self.layer).expect("every layer is in the order")
    }

    /// Whether the value was given for this command, by a flag or a plan file.
    pub(crate) fn is_command(&self) -> bool {
        matches!(self.layer, LayerKind::Flags | LayerKind::File)
    }

    /// Whether the user has written the value anywhere.
    pub(crate) fn is_user(&self) -> bool {
        self.is_command() || self.layer == LayerKind::Defaults
    }

    /// Whether the value is from a plan that comes with a reference system.
    pub(crate) fn is_built_into_system(&self) -> bool {
        matches!(self.layer, LayerKind::Bug | LayerKind::Behaviour | LayerKind::Flaw)
    }

    /// Whether the value is the same for all seeds, and no built-in default.
    pub(crate) fn is_fixed(&self) -> bool {
        !matches!(self.layer, LayerKind::Seed | LayerKind::BuiltIn)
    }

    /// An error in the value of a key whose flag has the same name.
    pub(crate) fn error(&self, key: &str, reason: String) -> PlanError {
        self.error_at(&format!("--{key}"), &[key], reason)
    }

    /// An error in the nemesis, or in the part of it that this `flag` sets.
    pub(crate) fn error_in_nemesis(&self, flag: &str, Mistake { path, reason }: Mistake) -> PlanError {
        let path: Vec<&str> = ["nemesis"].into_iter().chain(path.iter().map(String::as_str)).collect();
        self.error_at(flag, &path, reason)
    }

    /// An error in the value of an option of the system.
    pub(crate) fn error_in_option(&self, name: &str, reason: String) -> PlanError {
        self.error_at(&format!("--set {name}"), &["options", name], reason)
    }

    /// An error in the value of this `flag`. In a file, the value is at the end of `path`.
    pub(crate) fn error_at(&self, flag: &str, path: &[&str], reason: String) -> PlanError {
        match &self.place {
            Place::Flags => PlanError { origin: flag.to_owned(), line: None, reason },
            Place::Text { name, text } => {
                PlanError { origin: name.clone(), line: line_of(text, path), reason }
            }
            Place::Key(key) => PlanError { reason: format!("`{}`: {reason}", key.reason), ..key.clone() },
            Place::Nowhere => PlanError::of_flags(reason),
        }
    }
}

/// A value with its origin.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sourced<'a, T> {
    pub(crate) value: T,
    pub(crate) origin: &'a Origin,
}

/// The values that come from one place.
#[derive(Clone, Debug)]
pub(crate) struct Layer {
    pub(crate) origin: Origin,
    pub(crate) fields: PlanFile,
    /// The short forms of a nemesis: `--nemesis` and `--nemesis-interval`, or their defaults. They replace
    /// only these parts of a lower nemesis.
    pub(crate) kinds: Option<KindList>,
    pub(crate) interval: Option<Duration>,
}

impl Layer {
    pub(crate) fn new(layer: LayerKind, place: Place, fields: PlanFile) -> Layer {
        Layer { origin: Origin { layer, place }, fields, kinds: None, interval: None }
    }
}

/// Layers in the order of [`LAYERS`]. Of two with the same kind, the one that was added first is higher.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layers(Vec<Arc<Layer>>);

impl Layers {
    pub(crate) fn add(&mut self, layer: impl Into<Arc<Layer>>) {
        self.0.push(layer.into());
        self.0.order_by_key(|layer| layer.origin.rank());
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Layer> {
        self.0.iter().map(Arc::as_ref)
    }

    /// The highest layer, to change it.
    pub(crate) fn top(&mut self) -> &mut Layer {
        Arc::make_mut(self.0.first_mut().expect("a request has its flags"))
    }

    fn find<'a, T>(&'a self, value: impl Fn(&'a Layer) -> Option<T>) -> Sourced<'a, Option<T>> {
        let found =
            self.iter().find_map(|layer| Some(Sourced { value: Some(value(layer)?), origin: &layer.origin }));
        found.unwrap_or(Sourced { value: None, origin: &BUILT_IN })
    }

    /// The value of a key, if any layer sets it.
    pub(crate) fn get<'a, T>(&'a self, key: impl Fn(&'a PlanFile) -> Option<T>) -> Sourced<'a, Option<T>> {
        self.find(|layer| key(&layer.fields))
    }

    /// The value of a key that is a list. An empty list sets nothing.
    pub(crate) fn list<'a>(
        &'a self,
        key: impl Fn(&'a PlanFile) -> &'a [String],
    ) -> Sourced<'a, &'a [String]> {
        let Sourced { value, origin } = self.get(|fields| Some(key(fields)).filter(|list| !list.is_empty()));
        Sourced { value: value.unwrap_or_default(), origin }
    }

    /// The entries of a key that is a table. Each entry has its own layer.
    pub(crate) fn table<'a, T: 'a, I: IntoIterator<Item = (&'a String, &'a T)>>(
        &'a self,
        key: impl Fn(&'a PlanFile) -> I,
    ) -> Table<'a, T> {
        let mut entries = SmallMap::new();
        for Layer { origin, fields, .. } in self.iter() {
            for (name, value) in key(fields) {
                entries.entry(name.as_str()).or_insert(Sourced { value, origin });
            }
        }
        entries
    }

    pub(crate) fn nemesis(&self) -> Sourced<'_, Option<&Nemesis>> {
        self.get(|fields| fields.nemesis.as_ref())
    }

    /// The list of faults, unless a higher layer has a whole nemesis.
    pub(crate) fn kinds(&self) -> Sourced<'_, Option<&KindList>> {
        let names_faults = |layer: &Layer| layer.kinds.is_some() || layer.fields.nemesis.is_some();
        let Sourced { value, origin } =
            self.find(|layer| names_faults(layer).then_some(layer.kinds.as_ref()));
        Sourced { value: value.flatten(), origin }
    }

    /// The interval in its short form. A default gives way to a nemesis that has its own times.
    pub(crate) fn interval(&self) -> Sourced<'_, Option<Duration>> {
        let Sourced { value: nemesis, origin } = self.nemesis();
        let is_open = |nemesis: &Nemesis| nemesis.random().is_some_and(|random| random.interval().is_none());
        let takes_default = self.kinds().value.is_some() || !origin.is_user() || nemesis.is_none_or(is_open);
        self.find(|layer| layer.interval.filter(|_| takes_default || layer.origin.is_command()))
    }
}

/// The entries of a table such as `options`, by their names.
pub(crate) type Table<'a, T> = SmallMap<&'a str, Sourced<'a, &'a T>>;

/// The entries without their origins.
pub(crate) fn values<T: Clone, C: FromIterator<(String, T)>>(table: &Table<'_, T>) -> C {
    table.iter().map(|(name, entry)| ((*name).to_owned(), entry.value.clone())).collect()
}
