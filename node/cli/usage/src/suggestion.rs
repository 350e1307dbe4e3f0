//! Finds the commands that an unknown word may mean, at every level of the command line. Clap searches only one level.

use clap::Command;

/// The number of first letters that a word must share with a command to count as a longer or shorter form of it.
const STEM_LETTERS: usize = 4;

/// The commands that are most like an unknown word.
pub(crate) struct Suggestion {
    pub(crate) likeness: Likeness,
    /// The commands without the program's name, such as `cluster init`.
    commands: Vec<String>,
}

/// The ways in which a word can be like a command, with the closest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Likeness {
    Same,
    OneTypingError,
    SameStem,
}

impl Suggestion {
    pub(crate) fn find(program: &Command, word: &str) -> Option<Self> {
        let word = letters(word);
        let alike: Vec<_> =
            commands(program).into_iter().filter_map(|command| Some((likeness(&word, &command)?, command))).collect();
        let likeness = alike.iter().map(|(likeness, _)| *likeness).min()?;
        Some(Self {
            likeness,
            commands: alike.into_iter().filter(|(own, _)| *own == likeness).map(|(_, command)| command).collect(),
        })
    }

    pub(crate) fn tip(&self, program: &Command) -> String {
        let commands: Vec<_> = self.commands.iter().map(|command| format!("`{} {command}`", program.get_name())).collect();
        format!("did you mean {}?", commands.join(" or "))
    }
}

fn commands(parent: &Command) -> Vec<String> {
    let mut all = Vec::new();
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        all.push(command.get_name().to_owned());
        all.extend(commands(command).iter().map(|nested| format!("{} {nested}", command.get_name())));
    }
    all
}

/// Compares a word with the last name of a command, and with all of its names joined, as in `cluster-init` or `init-cluster`.
fn likeness(word: &[u8], command: &str) -> Option<Likeness> {
    let name = letters(command.rsplit(' ').next()?);
    let has_stem = common_prefix(word, &name) >= STEM_LETTERS;
    let forms = [name, letters(command), command.rsplit(' ').flat_map(letters).collect()];
    if forms.iter().any(|form| form == word) {
        Some(Likeness::Same)
    } else if forms.iter().any(|form| differs_by_one_error(word, form)) {
        Some(Likeness::OneTypingError)
    } else {
        has_stem.then_some(Likeness::SameStem)
    }
}

/// Returns a text in lower case and without separators.
fn letters(text: &str) -> Vec<u8> {
    text.bytes().filter(|byte| !b" -_:".contains(byte)).map(|byte| byte.to_ascii_lowercase()).collect()
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// Checks whether one letter was added, left out, replaced, or swapped with the next.
fn differs_by_one_error(word: &[u8], name: &[u8]) -> bool {
    let same = common_prefix(word, name);
    let (word, name) = (&word[same..], &name[same..]);
    let is_swap = word.first() == name.get(1) && word.get(1) == name.first() && word.get(2..) == name.get(2..);
    word.get(1..) == Some(name) || name.get(1..) == Some(word) || word.get(1..) == name.get(1..) || is_swap
}
