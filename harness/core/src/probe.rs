//! Probes: reports of a node about its own state. Only the harness reads them, never another node.
//!
//! The probes of a system are one enum with named fields, so an invariant matches on types and a renamed
//! field does not compile. The rest of the harness does not know that enum: it carries an [`AnyProbe`], and
//! reads it as a [`ProbeRecord`] where a plan, a file or a drawing names probes by text.
//!
//! A program has no such enum. Its probes are *events*: records that it reports itself, or that the harness
//! observes from outside.

use std::any::Any;
use std::fmt::{self, Debug};
use std::mem::discriminant;
use std::sync::Arc;

use serde::de::value::Error as SchemaError;
use serde::de::{self, DeserializeOwned, EnumAccess, IntoDeserializer, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, forward_to_deserialize_any};
use serde_json::{Map, Value};

/// The probes of one system: an enum with named fields that derives `Serialize` and `Deserialize`.
///
/// Implemented for every type that meets the bounds. `()` is the type of a system without probes.
pub trait Probe: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<P: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static> Probe for P {}

/// The serialized form of a probe: `{"probe": "leader", "term": 3}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProbeRecord {
    /// The name.
    pub probe: String,
    /// The fields.
    #[serde(flatten)]
    pub fields: Map<String, Value>,
}

impl ProbeRecord {
    /// A record without fields.
    pub fn new(name: impl Into<String>) -> ProbeRecord {
        ProbeRecord { probe: name.into(), fields: Map::new() }
    }

    /// A field that must be a non-negative integer.
    pub fn number(&self, field: &str) -> Option<u64> {
        self.fields.get(field)?.as_u64()
    }

    /// Adds a field.
    pub fn with(mut self, field: &str, value: impl Into<Value>) -> ProbeRecord {
        self.fields.insert(field.to_owned(), value.into());
        self
    }
}

/// A type-erased probe.
#[derive(Clone)]
pub struct AnyProbe(Arc<dyn ErasedProbe>);

trait ErasedProbe: Debug + Send + Sync {
    fn as_any(&self) -> &dyn Any;
    fn record(&self) -> ProbeRecord;
    fn is_like(&self, other: &dyn Any) -> bool;
}

impl<P: Probe> ErasedProbe for P {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn record(&self) -> ProbeRecord {
        // serde writes a variant as `{"leader": {"term": 3}}`, or as `"leader"` when it has no fields.
        match serde_json::to_value(self) {
            Ok(Value::Object(variant)) => match variant.into_iter().next() {
                Some((probe, Value::Object(fields))) => ProbeRecord { probe, fields },
                Some((probe, value)) => ProbeRecord::new(probe).with("value", value),
                None => ProbeRecord::new(""),
            },
            Ok(Value::String(probe)) => ProbeRecord::new(probe),
            Ok(other) => ProbeRecord::new("").with("value", other),
            Err(error) => ProbeRecord::new("").with("error", error.to_string()),
        }
    }

    fn is_like(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<P>().is_some_and(|other| discriminant(self) == discriminant(other))
    }
}

/// An event of a program.
#[derive(Debug)]
struct Event {
    record: ProbeRecord,
    /// The number of the leader, if the harness has detected a new leader. It is kept apart from the record,
    /// because a program may report its own event `leader` with other terms.
    term: Option<u64>,
}

impl ErasedProbe for Event {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn record(&self) -> ProbeRecord {
        self.record.clone()
    }

    fn is_like(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<Event>().is_some_and(|other| other.record.probe == self.record.probe)
    }
}

impl AnyProbe {
    /// An event of a program.
    #[doc(hidden)]
    pub fn event(record: ProbeRecord) -> AnyProbe {
        AnyProbe(Arc::new(Event { record, term: None }))
    }

    /// The event [`ProbeKind::LEADER`].
    #[doc(hidden)]
    pub fn leader(term: u64) -> AnyProbe {
        let record = ProbeKind::LEADER.record().with("term", term);
        AnyProbe(Arc::new(Event { record, term: Some(term) }))
    }

    /// The record, if this probe is an event.
    #[doc(hidden)]
    pub fn as_event(&self) -> Option<&ProbeRecord> {
        Some(&self.0.as_any().downcast_ref::<Event>()?.record)
    }

    /// The term, if this probe was made by [`AnyProbe::leader`].
    #[doc(hidden)]
    pub fn leader_term(&self) -> Option<u64> {
        self.0.as_any().downcast_ref::<Event>()?.term
    }

    /// Wraps a probe of a known system.
    #[doc(hidden)]
    pub fn new(probe: impl Probe) -> AnyProbe {
        AnyProbe(Arc::new(probe))
    }

    /// The probe itself; `None` when it belongs to another system.
    pub fn get<P: Probe>(&self) -> Option<&P> {
        self.0.as_any().downcast_ref()
    }

    /// The serialized form of the probe.
    #[doc(hidden)]
    pub fn record(&self) -> ProbeRecord {
        self.0.record()
    }

    /// Whether both probes have the same name, whatever their fields say.
    #[doc(hidden)]
    pub fn is_like(&self, other: &AnyProbe) -> bool {
        self.0.is_like(other.0.as_any())
    }

    /// Reads a record as a probe of the system whose probes are `P`.
    #[doc(hidden)]
    pub fn parse<P: Probe>(record: ProbeRecord) -> Result<AnyProbe, serde_json::Error> {
        let ProbeRecord { probe, fields } = record;
        let unit = fields.is_empty().then(|| serde_json::from_value::<P>(Value::String(probe.clone())));
        let parsed = match unit {
            Some(Ok(parsed)) => parsed,
            Some(Err(_)) | None => {
                serde_json::from_value(Value::Object(Map::from_iter([(probe, Value::Object(fields))])))?
            }
        };
        Ok(AnyProbe::new(parsed))
    }
}

impl Debug for AnyProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The name of a probe and the names of its fields, by which plans refer to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ProbeKind {
    /// The name.
    #[serde(rename = "probe")]
    pub name: &'static str,
    /// The fields.
    pub fields: &'static [&'static str],
}

impl ProbeKind {
    /// A node has acknowledged a write to a client. `f` is the name of the operation.
    pub const ACK: ProbeKind = ProbeKind { name: "ack", fields: &["f"] };
    /// A node has become the leader. `term` counts the leaders of the run.
    pub const LEADER: ProbeKind = ProbeKind { name: "leader", fields: &["term"] };
    /// A node is ready again after its process has ended.
    pub const RESTART: ProbeKind = ProbeKind { name: "restart", fields: &[] };
    /// A node begins to sync.
    pub const SYNC: ProbeKind = ProbeKind { name: "sync", fields: &[] };
    /// The events that the harness observes in any program.
    pub const OBSERVED: [ProbeKind; 4] = [Self::ACK, Self::LEADER, Self::RESTART, Self::SYNC];

    /// A record of this kind, without fields so far.
    pub fn record(self) -> ProbeRecord {
        ProbeRecord::new(self.name)
    }

    /// Every kind of probe of the enum `P`, in the order of its variants; none for `()`.
    pub fn all<P: Probe>() -> Vec<ProbeKind> {
        let mut kinds: Vec<ProbeKind> = Vec::new();
        let mut variant = 0;
        loop {
            // Deserialising names the variants and, for the chosen one, its fields. It then stops with an
            // error.
            let _ = P::deserialize(Schema { variant, kinds: &mut kinds });
            variant += 1;
            if variant >= kinds.len() {
                return kinds;
            }
        }
    }
}

/// A deserializer that has no data: it learns from serde what the type would accept.
struct Schema<'a> {
    variant: usize,
    kinds: &'a mut Vec<ProbeKind>,
}

/// Ends the deserialisation once the schema is known.
fn learned<T>() -> Result<T, SchemaError> {
    Err(de::Error::custom("the schema is known"))
}

impl<'de> Deserializer<'de> for Schema<'_> {
    type Error = SchemaError;

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, SchemaError> {
        learned()
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, SchemaError> {
        if self.kinds.is_empty() {
            self.kinds.extend(variants.iter().map(|name| ProbeKind { name, fields: &[] }));
        }
        visitor.visit_enum(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de> EnumAccess<'de> for Schema<'_> {
    type Error = SchemaError;
    type Variant = Self;

    fn variant_seed<V: de::DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), SchemaError> {
        Ok((seed.deserialize((self.variant as u32).into_deserializer())?, self))
    }
}

impl<'de> VariantAccess<'de> for Schema<'_> {
    type Error = SchemaError;

    fn unit_variant(self) -> Result<(), SchemaError> {
        learned()
    }

    fn newtype_variant_seed<T: de::DeserializeSeed<'de>>(self, _seed: T) -> Result<T::Value, SchemaError> {
        learned()
    }

    fn tuple_variant<V: Visitor<'de>>(self, _len: usize, _visitor: V) -> Result<V::Value, SchemaError> {
        learned()
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        _visitor: V,
    ) -> Result<V::Value, SchemaError> {
        self.kinds[self.variant].fields = fields;
        learned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    enum Report {
        Leader { term: u64 },
        VoteGiven { term: u64, candidate: NodeId },
        Idle,
    }

    #[test]
    fn a_probe_and_its_record_convert_into_each_other() {
        for (probe, text) in [
            (Report::Leader { term: 3 }, r#"{"probe":"leader","term":3}"#),
            (
                Report::VoteGiven { term: 3, candidate: NodeId(2) },
                r#"{"probe":"vote-given","candidate":"n2","term":3}"#,
            ),
            (Report::Idle, r#"{"probe":"idle"}"#),
        ] {
            let record = AnyProbe::new(probe.clone()).record();
            assert_eq!(serde_json::to_value(&record).unwrap(), serde_json::from_str::<Value>(text).unwrap());
            assert_eq!(AnyProbe::parse::<Report>(record).unwrap().get(), Some(&probe));
        }
    }

    #[test]
    fn a_record_that_the_system_does_not_know_is_an_error() {
        let error = |record| AnyProbe::parse::<Report>(record).unwrap_err().to_string();
        assert!(error(ProbeRecord::new("lieder")).contains("unknown variant `lieder`"));
        assert!(error(ProbeRecord::new("leader")).contains("missing field `term`"));
        assert!(error(ProbeRecord::new("leader").with("term", "x")).contains("invalid type"));
    }

    #[test]
    fn the_kinds_of_an_enum_are_known_without_a_value() {
        let kind = |name, fields| ProbeKind { name, fields };
        assert_eq!(
            ProbeKind::all::<Report>(),
            [kind("leader", &["term"]), kind("vote-given", &["term", "candidate"]), kind("idle", &[])]
        );
        assert_eq!(ProbeKind::all::<()>(), []);
    }
}
