//! Compares the near-linear monitors with an oracle that tries every order, and with the search. Compares the
//! checkers of sessions with oracles too.

mod agreement;

mod queues;
mod register;
mod sets;

mod sessions;
