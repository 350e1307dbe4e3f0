//! The fuzz targets with which crates check their decoders against hostile input, in their own tests.
//!
//! A *target* is a function that takes bytes and panics if a property is violated. The fuzzer also requires every target to use
//! memory in proportion to its input, and to return within seconds.
//!
//! A run takes these steps:
//!
//! 1. A test configures a [`Fuzz`] with seed inputs and calls [`Fuzz::run`] with the target.
//! 2. The target is called with each seed and each input committed to the repository. These inputs form the pool.
//! 3. The `mutation` module changes a random input from the pool, and the target is called with the result.
//! 4. If the target fails, the input is shrunk and saved to a file, and the test panics.
//!
//! By default a run is short and tries the same sequence of inputs on every machine. The crate's `run` script builds with the
//! feature `libfuzzer` instead, and libFuzzer then chooses the inputs.
//!
//! | variable | meaning |
//! |---|---|
//! | `OLLIN_FUZZ_SECONDS` | the time for which libFuzzer runs |
//! | `OLLIN_FUZZ_SEED` | use this random seed instead of the default |
//! | `OLLIN_FUZZ_TARGET` | run only this target |
//! | `OLLIN_FUZZ_CORPUS` | a directory with a folder for each target, in which libFuzzer keeps its inputs |
//! | `OLLIN_FUZZ_TRACE` | a file that always holds the current input, so that it survives if the process dies |
//!
//! Only tests use the crate, and no release binary links it.

mod allocation;
mod corpus;
mod cpu_time;
#[cfg(feature = "libfuzzer")]
mod libfuzzer;
mod mutation;
mod random;
mod run;
mod settings;

pub use run::Fuzz;
