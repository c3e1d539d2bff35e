//! Messages, records, requests and timers of any system.

use std::any::Any;
use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::mem::discriminant;

use serde::Serialize;
use serde::de::DeserializeOwned;

const OWN_TYPE: &str = "a world returns a value to the system that made it";

/// A type-erased message, record or request. It prints like the value itself.
pub struct AnyValue(Box<dyn Erased>);

trait Erased: Any + Debug + Send {
    fn duplicate(&self) -> AnyValue;
    fn is_like(&self, other: &AnyValue) -> bool;
}

impl<T: Any + Clone + Debug + Send> Erased for T {
    fn duplicate(&self) -> AnyValue {
        AnyValue::new(self.clone())
    }

    fn is_like(&self, other: &AnyValue) -> bool {
        discriminant(self) == discriminant(other.get())
    }
}

impl AnyValue {
    /// Erases the type of a value.
    pub fn new(value: impl Any + Clone + Debug + Send) -> AnyValue {
        AnyValue(Box::new(value))
    }

    /// The value. Panics unless it has this type.
    pub fn get<T: Any>(&self) -> &T {
        (&*self.0 as &dyn Any).downcast_ref().expect(OWN_TYPE)
    }

    pub(super) fn take<T: Any>(self) -> T {
        *(self.0 as Box<dyn Any>).downcast().expect(OWN_TYPE)
    }

    /// Whether two values of one enum are the same variant.
    pub fn is_like(&self, other: &AnyValue) -> bool {
        (*self.0).is_like(other)
    }
}

impl Clone for AnyValue {
    fn clone(&self) -> AnyValue {
        (*self.0).duplicate()
    }
}

impl Debug for AnyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Converts the messages or the records of one system to JSON and back.
#[derive(Clone, Copy, Debug)]
pub struct Codec {
    /// Writes a value.
    pub encode: fn(&AnyValue) -> serde_json::Result<Vec<u8>>,
    /// Reads a value.
    pub decode: fn(&[u8]) -> serde_json::Result<AnyValue>,
}

impl Codec {
    pub(super) fn of<T: Any + Clone + Debug + Send + Serialize + DeserializeOwned>() -> Codec {
        Codec {
            encode: |value| serde_json::to_vec(value.get::<T>()),
            decode: |bytes| serde_json::from_slice::<T>(bytes).map(AnyValue::new),
        }
    }
}

/// A type-erased timer name. It prints and sorts like the name itself.
pub struct AnyTimer {
    pub(super) name: AnyValue,
    compare: fn(&AnyValue, &AnyValue) -> Ordering,
}

impl AnyTimer {
    pub(super) fn new<T: Any + Clone + Debug + Send + Ord>(name: T) -> AnyTimer {
        AnyTimer { name: AnyValue::new(name), compare: |one, other| one.get::<T>().cmp(other.get()) }
    }
}

impl Ord for AnyTimer {
    #[inline]
    fn cmp(&self, other: &AnyTimer) -> Ordering {
        (self.compare)(&self.name, &other.name)
    }
}

impl PartialOrd for AnyTimer {
    fn partial_cmp(&self, other: &AnyTimer) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for AnyTimer {
    fn eq(&self, other: &AnyTimer) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for AnyTimer {}

impl Debug for AnyTimer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}
