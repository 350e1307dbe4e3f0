//! Checks the paths that operators type. Linux accepts almost any text as a path, so a stray character would send a replica's
//! files to a new folder beside the volume that was meant.
//!
//! The check describes a sound path, and refuses everything else. Each name in a sound path consists of words that are separated
//! by single spaces. A word has letters and digits of any script and `. _ - + @`, and does not start with `-`. A few more
//! characters may stand inside a word, and a word after the first may be a dash or start with a part in parentheses.

mod argument;

use std::net::Ipv4Addr;
use std::path::{Component, Path};

use unicode_normalization::char::is_combining_mark;

use crate::sandbox::Restriction;
pub use argument::{PathArgument, PathParser};

/// The reason why a path is not sound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathMistake {
    #[error("no shell has expanded it, write it in full")]
    Unexpanded,
    #[error("it is a URL, write the path of a file or folder on this host")]
    Url,
    #[error("the part before its `:` looks like another host, write the path of a file or folder on this host")]
    Remote,
    #[error("a quote ({0}) has become a part of it, write it without quotes")]
    Quote(char),
    #[error("a comment has become a part of it")]
    Comment,
    #[error("a name in it starts with `-`, like a flag")]
    Flag,
    #[error("a name in it has a space at its start or end, or several in a row")]
    Space,
    #[error("it has the character {}: remove that character, or create the path first if it is meant", describe(*.0))]
    Character(char),
}

/// Checks the part of a path that does not exist yet. A path that exists is accepted whatever its name, because it may already
/// hold a signing log, which a corrected path would leave behind.
///
/// # Errors
/// The first [`PathMistake`].
pub fn check(path: &Path) -> Result<(), PathMistake> {
    check_form(new_part(path)?)
}

/// Returns the part of a path that does not exist yet. Fails if that part names a place outside this host.
fn new_part(path: &Path) -> Result<&Path, PathMistake> {
    if !path.exists() {
        check_local(path)?;
    }
    // An earlier mistake may have left a folder such as `~` or `“` here. Such a folder does not excuse a new path inside it.
    let starts_soundly = path.to_string_lossy().starts_with(|first: char| first.is_ascii_alphanumeric() || "./".contains(first));
    let existing = path.ancestors().find(|above| (starts_soundly || *above == path) && above.exists());
    Ok(existing.and_then(|existing| path.strip_prefix(existing).ok()).unwrap_or(path))
}

/// Checks every name in a path, whether or not it exists.
///
/// # Errors
/// The first [`PathMistake`].
pub fn check_form(path: &Path) -> Result<(), PathMistake> {
    let mut names = path.components().filter(|part| matches!(part, Component::Normal(_)));
    names.try_for_each(|name| check_name(&name.as_os_str().to_string_lossy()))
}

/// Returns a remark, to follow a message about a file that cannot be read, that names the folder in which a relative path is
/// sought, or the setting of systemd that may hide the file. The remark is empty if neither applies.
pub fn sought_in(path: &Path) -> String {
    if let Some(restriction) = Restriction::on_reading(path).filter(|_| path.is_absolute()) {
        return format!(" ({restriction})");
    }
    let folder = std::env::current_dir().ok().filter(|_| path.is_relative());
    folder
        .map(|folder| format!(" (a relative path is sought in the working directory, {})", folder.display()))
        .unwrap_or_default()
}

/// Refuses a URL, and the `host:path` of tools such as `scp`.
fn check_local(path: &Path) -> Result<(), PathMistake> {
    let text = path.to_string_lossy();
    let Some((host, rest)) = text.split_once(':') else { return Ok(()) };
    let is_host = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+@[".contains(&byte));
    let is_time_of_day = host.ends_with(|last: char| last.is_ascii_digit())
        && rest.bytes().take_while(u8::is_ascii_digit).count() == 2
        && host.parse::<Ipv4Addr>().is_err();
    let is_date_or_number = !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit() || b"-_:TZ".contains(&byte));
    if !is_host || is_time_of_day || is_date_or_number {
        return Ok(());
    }
    Err(if rest.starts_with("//") { PathMistake::Url } else { PathMistake::Remote })
}

fn check_name(name: &str) -> Result<(), PathMistake> {
    name.split(' ').enumerate().try_for_each(|(index, word)| {
        let in_parentheses = word.strip_prefix('(').and_then(|word| word.split_once(')'));
        match in_parentheses.filter(|_| index > 0) {
            Some((inner, rest)) => check_word(&format!("{inner}{rest}")),
            None if index > 0 && word == "-" => Ok(()),
            None => check_word(word),
        }
    })
}

fn check_word(word: &str) -> Result<(), PathMistake> {
    let characters: Vec<char> = word.chars().collect();
    let is_sound = |index: usize| {
        let (before, after) = (index.checked_sub(1).map(|index| characters[index]), characters.get(index + 1).copied());
        let stands_between = |test: fn(char) -> bool| before.is_some_and(test) && after.is_some_and(test);
        match characters[index] {
            '.' | '_' | '-' | '+' | '@' => true,
            // As in `o'brien`, `kubernetes.io~csi` and `disk#2`.
            '\'' | '’' | '~' | '#' | '&' => stands_between(char::is_alphanumeric),
            // As in a time of day.
            ':' => stands_between(char::is_numeric),
            // Unicode counts these look-alikes of quotes as letters.
            '\u{2b0}'..='\u{2ff}' => false,
            // Unicode counts these invisible characters as letters or as marks.
            '\u{34f}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}' | '\u{3164}' => false,
            '\u{fe00}'..='\u{fe0f}' | '\u{ffa0}' | '\u{e0100}'..='\u{e01ef}' => false,
            mark if is_combining_mark(mark) => before.is_some(),
            other => other.is_alphanumeric(),
        }
    };
    match (characters.first(), (0..characters.len()).find(|index| !is_sound(*index))) {
        (None, _) => Err(PathMistake::Space),
        (Some('-'), _) => Err(PathMistake::Flag),
        (Some(_), Some(index)) => Err(explain(characters[index])),
        (Some(_), None) => Ok(()),
    }
}

/// Chooses the words for a character that has been refused.
fn explain(character: char) -> PathMistake {
    match character {
        '~' | '$' => PathMistake::Unexpanded,
        '"' | '\'' | '`' | '´' | '«' | '»' | '‹' | '›' | '‘'..='‟' => PathMistake::Quote(character),
        '#' => PathMistake::Comment,
        _ => PathMistake::Character(character),
    }
}

/// Names a character. Any but a printable ASCII character is named by its code point, because it may be invisible.
fn describe(character: char) -> String {
    if character.is_ascii_graphic() { format!("`{character}`") } else { format!("U+{:04X}", u32::from(character)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_folder_and_file_names_pass_path_validation() {
        for path in [
            "./data",
            "Backup - 2026/duties (1).json",
            "../.ollin/replica-1/",
            "/mnt/My Disk (2)/données",
            "/mnt/donne\u{301}es/数据/डेटा",
            "/home/o'brien/ollin@1/a+b",
            "/var/lib/kubelet/volumes/kubernetes.io~csi/pvc-1",
            "duties-2026-01-01T10:00:00+01:00.json",
        ] {
            assert_eq!(check_form(Path::new(path)), Ok(()), "{path}");
        }
    }

    #[test]
    fn a_path_with_a_suspicious_character_is_refused_with_the_reason() {
        for (path, cause) in [
            ("“/data”", "a quote"),
            ("/data’", "a quote"),
            ("`pwd`/data", "a quote"),
            ("\u{2bc}/data", "U+02BC"),
            ("\u{200b}/data", "U+200B"),
            ("/data\u{a0}", "U+00A0"),
            ("／data", "U+FF0F"),
            ("\u{fe0f}/data", "U+FE0F"),
            ("/data\u{3164}", "U+3164"),
            ("\u{301}/data", "U+0301"),
            ("/data;", "`;`"),
            ("/data,/other", "`,`"),
            ("/data:/var/lib/data", "`:`"),
            ("file:///data", "a URL"),
            ("s3://bucket/data", "a URL"),
            ("nas:data", "another host"),
            ("ollin@nas1:2026/data", "another host"),
            ("10.0.0.1:22/data", "another host"),
            ("[fd00::1]:/data", "another host"),
            ("~ollin/data", "no shell"),
            ("DATA_DIRECTORY=/data", "`=`"),
            ("<your folder>", "`<`"),
            ("{{ .Values.data }}", "`{`"),
            ("%h/data", "`%`"),
            ("/data/replica-$ID", "no shell"),
            ("/data --sequencer", "like a flag"),
            ("/data /other", "a space"),
        ] {
            assert!(check(Path::new(path)).is_err_and(|mistake| mistake.to_string().contains(cause)), "{path}");
        }
    }

    #[test]
    fn path_validation_accepts_any_name_for_an_existing_folder() {
        let folder = tempfile::Builder::new().prefix("a=b, c").tempdir().unwrap();
        assert_eq!([folder.path(), &folder.path().join("data")].map(check), [Ok(()); 2]);
        assert_eq!(check(&folder.path().join("data;")), Err(PathMistake::Character(';')));
    }
}
