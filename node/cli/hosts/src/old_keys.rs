//! The keys in a node's own files with which it could sign beside the cluster, and the way in which they are set aside.
//!
//! `search` finds their files on the host, `variables` the lines that hold them, and `record` keeps what was seen of each node.

pub(crate) mod record;
mod search;
mod variables;

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_text::comma_separated;

use crate::fallback::Fallback;
use crate::list::first_few;
use crate::observed::ObservedNode;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OldKeys {
    /// The cluster's attesters in each keystore, by the path that the node sees, and in each variable, by its name.
    pub sources: BTreeMap<String, BTreeSet<Address>>,
    /// The files that Ollin may change, by their paths on the host. The cluster's folder has every key that this takes away.
    pub files: BTreeMap<String, OldKeyFile>,
    /// The sources that only the operator can take away, each with the reason.
    pub obstacles: BTreeMap<String, String>,
    /// True if the node's own files name a table that is locked.
    pub is_behind_lock: bool,
    /// True if the keys hold back no other node's, because the node needs them behind that lock: it has never run with Ollin's
    /// settings, or it returns to that table. Nothing signs during a move or a way back until some node has its keys.
    pub is_excused: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldKeyFile {
    /// The hash of the contents for which the proof was made.
    pub hash: String,
    pub part: KeyPart,
}

/// The part of a file that is set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyPart {
    Keystore,
    /// The lines with these numbers, counted from 1.
    Lines(BTreeSet<usize>),
}

impl OldKeys {
    /// Returns what is left once Ollin has set aside all that it can.
    pub fn remainder(&self) -> Fallback {
        let mut left = Self { files: BTreeMap::new(), ..self.clone() };
        left.sources.retain(|source, _| self.obstacles.contains_key(source));
        if left.sources.is_empty() { Fallback::Harmless } else { Fallback::Signs(left) }
    }

    /// Names what Ollin sets aside.
    pub fn places(&self) -> BTreeSet<String> {
        let place = |(path, file): (&String, &OldKeyFile)| match file.part {
            KeyPart::Keystore => path.clone(),
            KeyPart::Lines(_) => format!("the keys in {path}"),
        };
        self.files.iter().map(place).collect()
    }

    /// Says what the operator must take away, if there is anything.
    pub fn operator_task(&self, node: &ObservedNode) -> Option<String> {
        let reason = self.obstacles.values().next()?;
        let places = places_of(node, self.obstacles.keys());
        Some(
            format!("move {places} from its host to offline storage, which Ollin cannot do ({reason})")
                .replace(char::is_control, " "),
        )
    }

    /// Returns the input of the script's function `set_aside`.
    pub(crate) fn host_list(&self) -> String {
        let line = |(path, OldKeyFile { hash, part }): (&String, &OldKeyFile)| match part {
            KeyPart::Keystore => format!("{hash} all {path}\n"),
            KeyPart::Lines(numbers) => format!("{hash} {} {path}\n", comma_separated(numbers).replace(' ', "")),
        };
        self.files.iter().map(line).collect()
    }
}

/// Names the first few `sources` as the operator finds them on the node's host.
pub(crate) fn places_of<'a>(node: &ObservedNode, sources: impl Iterator<Item = &'a String>) -> String {
    let place = |source: &String| if is_variable(source) { format!("the variable {source}") } else { node.path_on_host(source) };
    first_few(&sources.map(place).collect()).replace(char::is_control, " ")
}

fn is_variable(source: &str) -> bool {
    !source.starts_with('/')
}
