//! Definitions of the keys of system files. The parser, the JSON Schema and the tables in the reference all
//! use these definitions, so they cannot disagree.

/// The keys of one kind of table.
#[derive(Debug)]
pub struct Keys {
    /// The name of its `static`.
    pub name: &'static str,
    /// The keys that only this kind of table has.
    pub own: &'static [Key],
    /// The keys that it shares with other tables.
    pub included: &'static [&'static Keys],
    /// The shape of fields whose names the user chooses, if there can be any.
    pub others: Option<Shape>,
}

/// A key of a system file.
#[derive(Debug)]
pub struct Key {
    /// Its name.
    pub name: &'static str,
    /// The values that it can have.
    pub shape: Shape,
    /// Its default as JSON, if that is a constant.
    pub default: Option<&'static str>,
    /// The description. A default that is not a constant is given at its end, in brackets.
    pub meaning: &'static str,
    /// Words of the description that the reference turns into links, each with its target.
    pub links: &'static [(&'static str, &'static str)],
}

/// The type of a value. A flag, number or choice may also be written as a setting, such as `"{replicas}"`.
#[derive(Debug)]
pub enum Shape {
    /// Any value.
    Any,
    /// A string.
    Text,
    /// `true` or `false`.
    Flag,
    /// A number.
    Number,
    /// One of these strings.
    Choice(fn() -> Vec<&'static str>),
    /// A list whose elements have this shape.
    List(&'static Shape),
    /// A table whose values have this shape, and whose keys the user chooses.
    Entries(&'static Shape),
    /// A table with these keys.
    Table(&'static Keys),
    /// Any of these shapes.
    Either(&'static [Shape]),
}

impl Keys {
    /// All keys, the table's own first.
    pub fn all(&self) -> Vec<&'static Key> {
        self.own.iter().chain(self.included.iter().flat_map(|keys| keys.all())).collect()
    }

    /// The names of all keys.
    pub fn names(&self) -> Vec<&'static str> {
        self.all().iter().map(|key| key.name).collect()
    }

    /// The key of this name.
    pub fn find(&self, name: &str) -> Option<&'static Key> {
        self.all().into_iter().find(|key| key.name == name)
    }
}

/// The names of some choices, for [`Shape::Choice`].
pub fn names<T>(choices: &[(&'static str, T)]) -> Vec<&'static str> {
    choices.iter().map(|(name, _)| *name).collect()
}

/// Defines [`Keys`]. A table is `NAME: INCLUDED, ... { KEYS .. OTHERS }`, and a key is
/// `"name": SHAPE => DEFAULT, "meaning", link "words" => "target";`. The included tables, the others, the
/// default and the links are optional.
#[macro_export]
macro_rules! keys {
    (@some) => { None };
    (@some $value:expr) => { Some($value) };
    ($($(#[$doc:meta])* $vis:vis $table:ident $(: $($included:ident),+)? {
        $($name:literal: $shape:expr $(=> $default:literal)?, $meaning:literal
            $(, link $words:literal => $target:literal)*;)*
        $(.. $others:expr)?
    })*) => {$(
        $(#[$doc])*
        $vis static $table: $crate::fields::Keys = $crate::fields::Keys {
            name: stringify!($table),
            own: &[$($crate::fields::Key {
                name: $name,
                shape: $shape,
                default: $crate::keys!(@some $(stringify!($default))?),
                meaning: $meaning,
                links: &[$(($words, $target)),*],
            }),*],
            included: &[$($(&$included),+)?],
            others: $crate::keys!(@some $($others)?),
        };
    )*};
}
