//! Writes to standard output and standard error. The standard library's macros panic if a write fails, as in `ollin status |
//! head`.
//!
//! A command whose reader has gone still finishes its work and keeps its exit code, because stopping between two steps could
//! leave a change half done. Any other failure, such as a full disk, is reported by [`failure`].

use std::fmt::Arguments;
use std::io::{self, ErrorKind, Write};
use std::sync::OnceLock;

/// The first error from writing to standard output, other than a closed pipe.
static FAILURE: OnceLock<io::Error> = OnceLock::new();

/// Prints to standard output like `print!`, but never panics.
#[macro_export]
macro_rules! out {
    ($($format:tt)*) => { $crate::output::print(format_args!($($format)*)) };
}

/// Prints a line to standard output like `println!`, but never panics.
#[macro_export]
macro_rules! outln {
    ($($format:tt)*) => { $crate::output::print(format_args!("{}\n", format_args!($($format)*))) };
}

/// Prints a line to standard error like `eprintln!`, but never panics.
#[macro_export]
macro_rules! errln {
    ($($format:tt)*) => { $crate::output::print_error(format_args!("{}\n", format_args!($($format)*))) };
}

/// Writes to standard output and flushes it, for a caller that must know whether the text was delivered.
///
/// # Errors
/// The error of the write, which is [`ErrorKind::BrokenPipe`] if the reader has gone.
pub fn try_print(text: Arguments<'_>) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_fmt(text).and_then(|()| stdout.flush())
}

/// Writes to standard output, and remembers any error for [`failure`].
pub fn print(text: Arguments<'_>) {
    if let Err(error) = ignore_closed_pipe(try_print(text)) {
        FAILURE.get_or_init(|| error);
    }
}

/// Writes to standard error. An error is ignored, because there is nowhere left to report it.
pub fn print_error(text: Arguments<'_>) {
    let _ = io::stderr().write_fmt(text);
}

/// Treats a write as successful if it failed only because the reader has gone.
///
/// # Errors
/// Any other error of the write.
pub fn ignore_closed_pipe(written: io::Result<()>) -> io::Result<()> {
    written.or_else(|error| if error.kind() == ErrorKind::BrokenPipe { Ok(()) } else { Err(error) })
}

/// Returns the error that kept some of this process's output from being written. A reader that has gone is not an error.
pub fn failure() -> Option<&'static io::Error> {
    FAILURE.get()
}
