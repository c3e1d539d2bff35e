//! Tests of the rules on hand-written, generated and recorded timelines, and of the outcomes of failed
//! recoveries.

mod baseline;
mod limits;
mod generated;
mod recorded;
mod outcomes;
