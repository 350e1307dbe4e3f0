//! The type of every path on a command line.

use std::ffi::{OsStr, OsString};
use std::ops::Deref;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser, ValueParserFactory};
use clap::{Arg, Command};

use super::{PathMistake, check, check_form, check_local, new_part};

/// A path from the command line. Unless its argument names another parser, a path that fails [`check`] is a usage error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathArgument {
    path: PathBuf,
    purpose: Purpose,
}

impl PathArgument {
    /// Returns the parser for a path that the command never creates. The command reports a missing path with its own error and
    /// exit code, and [`Self::cause_of_absence`] adds the cause.
    pub fn input() -> PathParser {
        PathParser(Purpose::Input)
    }

    /// Returns a parser like [`Self::input`] that also accepts an empty value, which overrides an environment variable.
    pub fn input_or_empty() -> PathParser {
        PathParser(Purpose::InputOrEmpty)
    }

    /// Returns the parser for a new backup. Scripts generate the names of backups, so more punctuation is accepted in them, as in
    /// `/backup/date=2026-01-01`.
    pub fn backup() -> PathParser {
        PathParser(Purpose::Backup)
    }

    /// Returns the mistake that explains why an input does not exist, if there is one.
    pub fn cause_of_absence(&self) -> Option<PathMistake> {
        // A lone `-` may mean standard input, and a stray character may belong to a secret.
        let mistake = check(self).err().filter(|mistake| !matches!(mistake, PathMistake::Flag | PathMistake::Character(_)));
        mistake
            .filter(|_| matches!(self.purpose, Purpose::Input | Purpose::InputOrEmpty) && matches!(self.try_exists(), Ok(false)))
    }
}

impl TryFrom<PathBuf> for PathArgument {
    type Error = PathMistake;

    fn try_from(path: PathBuf) -> Result<Self, PathMistake> {
        check(&path).map(|()| Self { path, purpose: Purpose::General })
    }
}

impl From<PathArgument> for PathBuf {
    fn from(argument: PathArgument) -> Self {
        argument.path
    }
}

impl Deref for PathArgument {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.path
    }
}

impl AsRef<Path> for PathArgument {
    fn as_ref(&self) -> &Path {
        self
    }
}

impl ValueParserFactory for PathArgument {
    type Parser = PathParser;

    fn value_parser() -> PathParser {
        PathParser(Purpose::General)
    }
}

/// The parser of a [`PathArgument`]. It strips the quotes from an argument that has an environment variable, as for a setting.
#[derive(Clone, Copy, Debug)]
pub struct PathParser(Purpose);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    General,
    Backup,
    Input,
    InputOrEmpty,
}

impl TypedValueParser for PathParser {
    type Value = PathArgument;

    fn parse_ref(&self, command: &Command, argument: Option<&Arg>, value: &OsStr) -> Result<PathArgument, clap::Error> {
        let Self(purpose) = *self;
        let setting = argument.and_then(Arg::get_env).and(value.to_str());
        let value = setting.map_or_else(|| value.to_owned(), |text| OsString::from(ollin_text::unquoted(text)));
        if value.is_empty() && purpose == Purpose::InputOrEmpty {
            return Ok(PathArgument { path: PathBuf::new(), purpose });
        }
        let parser = PathBufValueParser::new().try_map(move |path| match purpose {
            Purpose::General => PathArgument::try_from(path),
            Purpose::Backup => check_backup(&path).map(|()| PathArgument { path, purpose }),
            Purpose::Input | Purpose::InputOrEmpty => Ok(PathArgument { path, purpose }),
        });
        parser.parse(command, argument, value)
    }
}

/// Checks a path like [`check`], after replacing the punctuation that is usual in generated names.
fn check_backup(path: &Path) -> Result<(), PathMistake> {
    // A script that runs `mkdir -p` first has already made the mistaken folder, so its existence does not excuse these mistakes.
    if path.to_string_lossy().starts_with(['~', '$']) {
        return Err(PathMistake::Unexpanded);
    }
    check_local(path)?;
    let new = new_part(path)?.to_string_lossy();
    // In a shell too, `./~` is the way to name a folder that is called `~`.
    let new = if path.to_string_lossy().starts_with("./~") { new.trim_start_matches('~') } else { &new };
    new.split('/').try_for_each(|name| {
        let plain = name.char_indices().map(|(at, character)| match character {
            '(' | ')' | '[' | ']' => '_',
            '~' if at > 0 => '_',
            '=' | ',' | ':' if at > 0 && at + 1 < name.len() => '_',
            other => other,
        });
        // `date` pads the day of the month with a second space.
        check_form(Path::new(&plain.collect::<String>().replace("  ", " ")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(parser: PathParser, text: &str) -> Option<PathArgument> {
        parser.parse_ref(&Command::new("ollin"), None, OsStr::new(text)).ok()
    }

    #[test]
    fn a_path_to_be_written_must_be_expanded_and_on_this_host() {
        for text in ["~", "~ollin/b", "$HOME/b", "/b/$(date)", "/b/%F", "gs://b/c", "nas:/b", "nas:b", "DIR=/b", "-", " ", ""] {
            assert_eq!([PathArgument::value_parser(), PathArgument::backup()].map(|parser| parse(parser, text)), [None, None]);
        }
    }

    #[test]
    fn a_backup_may_have_a_generated_name() {
        for text in [
            "./~",
            "./~/b",
            "./nas:b",
            "b:1",
            "b:2026-01-01",
            "b~",
            "b(1)",
            "/b/date=2026-01-01",
            "10:00:00,5",
            "/b/Thu Jan  1 10:00:00",
        ] {
            assert_eq!(parse(PathArgument::backup(), text).as_deref(), Some(Path::new(text)));
        }
    }

    #[test]
    fn an_input_is_accepted_and_knows_why_it_is_missing() {
        let causes = ["~/key", "https://host/key", "-", "missing"]
            .map(|text| parse(PathArgument::input(), text).unwrap().cause_of_absence());
        assert_eq!(causes, [Some(PathMistake::Unexpanded), Some(PathMistake::Url), None, None]);
    }

    #[test]
    fn an_input_may_be_empty_only_if_its_argument_says_so() {
        assert!(parse(PathArgument::input(), "").is_none());
        assert!(parse(PathArgument::input_or_empty(), "").is_some());
    }
}
