//! Shortens a list for a message.

use std::collections::BTreeSet;
use std::fmt;

use ollin_text::comma_separated;

/// Lists a few names, and counts the others.
pub fn first_few<T: fmt::Display>(names: &BTreeSet<T>) -> String {
    const SHOWN: usize = 5;
    let more = if names.len() > SHOWN { format!(" and {} more", names.len() - SHOWN) } else { String::new() };
    comma_separated(names.iter().take(SHOWN)) + &more
}
