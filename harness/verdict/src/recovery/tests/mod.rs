//! Tests of the rules on generated and recorded timelines, and of the outcomes of failed recoveries.

mod generated;
mod recorded;
mod outcomes;
