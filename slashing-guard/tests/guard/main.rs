//! Tests of the guard's public API, with scripted command sequences and with random sequences that are compared against a naive
//! model.

mod claim;
mod entry;
mod fixture;
mod limit;
mod line;
mod model;
mod property;
mod roster;
mod snapshot;
