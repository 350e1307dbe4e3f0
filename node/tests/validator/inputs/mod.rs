//! Tests the commands with the kinds of input that operators bring. These tests need no L1.

mod closed_output;
mod endpoints;
mod secrets;
