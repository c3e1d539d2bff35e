//! The `apply` requests of clients. They are the only source of instances, and define the desired final
//! state.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Op};

use super::values::{KINDS, Resources, Template, number, optional, word};
use crate::jobs::span::Span;

#[derive(Clone, Copy)]
pub(super) struct Apply {
    pub(super) invoked: u32,
    pub(super) tenant: u32,
    pub(super) replicas: u32,
    pub(super) priority: u32,
    pub(super) template: Template,
    pub(super) is_closing: bool,
    generation: u64,
    /// How the request ended. It also counts as `Fail` if a higher generation of the app was acknowledged
    /// before it began, since it can then have no effect.
    outcome: Kind,
}

impl Apply {
    /// Whether this `apply` may have `version`. A missing version matches any.
    pub(super) fn may_have(&self, version: Option<u32>) -> bool {
        self.template.version.zip(version).is_none_or(|(own, other)| own == other)
    }

    fn parse(invoke: &Op) -> Result<(u32, Apply), String> {
        let value = &invoke.value;
        let apply = Apply {
            invoked: invoke.index as u32,
            tenant: number(value, "tenant")?,
            replicas: number(value, "replicas")?,
            priority: optional(value, "priority")?.unwrap_or(0),
            template: Template {
                kind: word(value, "kind", &[&KINDS[..3]])?,
                resources: Resources::parse(value)?,
                version: optional(value, "version")?,
            },
            is_closing: !value["closing"].is_null(),
            generation: value["generation"].as_u64().ok_or("`generation` is not an integer")?,
            outcome: Kind::Info,
        };
        Ok((number(value, "app")?, apply))
    }
}

/// The desired state of an app, according to the `apply` request with the highest generation.
pub(super) struct Desired {
    pub(super) apply: Apply,
    /// Whether that `apply` is known to have taken effect.
    pub(super) is_certain: bool,
    /// The lowest and the highest priority that one of its instances may have.
    pub(super) priorities: (u32, u32),
}

#[derive(Default)]
struct App {
    /// The `apply` requests for this app, in the order of their invocations.
    applies: Vec<Apply>,
    acknowledged: u64,
}

#[derive(Default)]
pub(super) struct Apps(BTreeMap<u32, App>);

impl Apps {
    pub(super) fn bytes(&self) -> usize {
        self.0.values().map(|app| size_of::<App>() + size_of_val(&*app.applies)).sum()
    }

    /// Records an `apply` and returns its index in its app. A malformed `apply` causes an error only when it
    /// completes.
    pub(super) fn invoke(&mut self, invoke: &Op) -> usize {
        let Ok((name, mut apply)) = Apply::parse(invoke) else { return 0 };
        let app = self.0.entry(name).or_default();
        if apply.generation < app.acknowledged {
            apply.outcome = Kind::Fail;
        }
        app.applies.push(apply);
        app.applies.len() - 1
    }

    pub(super) fn complete(&mut self, position: usize, pair: &Pair<'_>) -> Result<(), String> {
        let app = self.0.get_mut(&Apply::parse(pair.invoke)?.0).expect("it was invoked");
        let apply = &mut app.applies[position];
        if apply.outcome != Kind::Fail {
            apply.outcome = pair.outcome();
        }
        if apply.outcome == Kind::Ok {
            app.acknowledged = app.acknowledged.max(apply.generation);
        }
        Ok(())
    }

    /// The applies of an app that a read may reflect, the latest first.
    pub(super) fn sources(&self, app: u32, read: Span) -> impl Iterator<Item = &Apply> + Clone {
        let applies = self.0.get(&app).map_or(&[][..], |app| &app.applies);
        let earlier = &applies[..applies.partition_point(|apply| apply.invoked < read.ended)];
        earlier.iter().rev().filter(|apply| apply.outcome != Kind::Fail)
    }

    pub(super) fn desired(&self) -> BTreeMap<u32, Desired> {
        let desired = |(name, app): (&u32, &App)| {
            let applies = app.applies.iter().filter(|apply| apply.outcome != Kind::Fail);
            let apply = *applies.clone().max_by_key(|apply| apply.generation)?;
            let priorities = applies.map(|apply| apply.priority);
            let priorities = (priorities.clone().min()?, priorities.max()?);
            Some((*name, Desired { apply, is_certain: apply.outcome == Kind::Ok, priorities }))
        };
        self.0.iter().filter_map(desired).collect()
    }
}
