//! Hands a target to libFuzzer, which is guided by the edges and the comparisons of an instrumented build.

#![allow(unsafe_code, reason = "libFuzzer's entry point is a C function, whose callback takes no context")]

use std::cell::Cell;
use std::ffi::{CString, c_char, c_int};

type Target<'a> = &'a dyn Fn(&[u8]);

thread_local! {
    static TARGET: Cell<Option<Target<'static>>> = const { Cell::new(None) };
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| TARGET.get().expect("libFuzzer calls back on the thread that started it")(input));

unsafe extern "C" {
    /// The callback that `fuzz_target!` defines.
    fn LLVMFuzzerTestOneInput(input: *const u8, length: usize) -> c_int;
    fn LLVMFuzzerRunDriver(
        count: *mut c_int,
        arguments: *mut *const *const c_char,
        callback: unsafe extern "C" fn(*const u8, usize) -> c_int,
    ) -> c_int;
}

/// Runs libFuzzer with these command-line arguments. It ends the process when it is done.
pub(crate) fn run(arguments: Vec<String>, target: Target<'_>) {
    let arguments = ["libfuzzer".to_owned()].into_iter().chain(arguments);
    let arguments = Vec::from_iter(arguments.map(|argument| CString::new(argument).expect("an argument has no NUL byte")));
    let pointers = Vec::from_iter(arguments.iter().map(|argument| argument.as_ptr()));
    let mut count = c_int::try_from(pointers.len()).expect("there are only a few arguments");
    // SAFETY: the target is taken away again before its lifetime ends. The arguments outlive the call, and `count` is their number.
    unsafe {
        TARGET.set(Some(std::mem::transmute::<Target<'_>, Target<'static>>(target)));
        LLVMFuzzerRunDriver(&mut count, &mut pointers.as_ptr(), LLVMFuzzerTestOneInput);
        TARGET.set(None);
    }
}
