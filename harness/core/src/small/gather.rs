//! Collects entries into a B-tree without a sort.

/// An alternative to `collect` for a `BTreeMap` or a JSON object, whose `collect` compiles a sort for each
/// call.
pub trait Gather: Iterator + Sized {
    /// Inserts the items one by one. As in `collect`, the last value of a key stays.
    fn gather<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> Gather for I {}
