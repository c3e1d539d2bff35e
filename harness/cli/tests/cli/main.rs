//! Tests of the binary. They share one test program, because each program takes long to link.

#[path = "../../../../checkers/tests/checkers/cases.rs"]
mod cases;
#[expect(dead_code, reason = "these tests use only a part")]
#[path = "../support/mod.rs"]
mod support;

mod ack_queue;
mod book;
mod check;
mod check_files;
mod commands;
mod compare;
mod compare_nights;
mod compare_search;
mod crash_reports;
mod embedded;
mod events;
mod expectations;
mod fairness;
mod first_write;
mod formats;
mod figures;
mod functions;
mod health;
mod jepsen;
mod known;
mod kubernetes;
mod limits;
mod machines;
mod maelstrom;
mod maelstrom_rules;
mod class;
mod operations;
mod outputs;
mod parsers;
mod paths;
mod portable;
mod results;
mod scripted;
mod secrets;
mod shell;
mod stored;
mod suites;
mod system_files;
mod tools;
mod trace;
mod troubleshooting;
mod values;
mod versions;
mod word_count;
mod workloads;
