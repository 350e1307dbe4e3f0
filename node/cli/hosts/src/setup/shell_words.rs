//! Splits the text of a shell into commands and words, and quotes words for one. Nothing is run.

/// Quotes a word for a command that the operator copies.
pub(super) fn quoted(word: &str) -> String {
    let printable = word.replace(char::is_control, " ");
    shlex::try_quote(&printable).map(String::from).unwrap_or_default()
}

/// Returns the words of each command. A quote ends with its line, so that an apostrophe in a here-document hides nothing.
pub(super) fn commands(text: &str) -> Vec<Vec<String>> {
    let joined = text.replace("\\\r\n", " ").replace("\\\n", " ");
    let words = |command: &str| shlex::split(command).unwrap_or_else(|| command.split_whitespace().map(str::to_owned).collect());
    joined.lines().flat_map(split_line).map(words).filter(|words| !words.is_empty()).collect()
}

/// Splits a line at the operators outside quotes and substitutions, and drops its comment.
fn split_line(line: &str) -> Vec<&str> {
    let mut commands = Vec::new();
    let mut start = 0;
    let mut quote = None;
    let mut substitutions = 0_usize;
    let mut previous = ' ';
    for (index, letter) in line.char_indices() {
        match letter {
            _ if previous == '\\' => {}
            _ if quote.is_some() => quote = quote.filter(|open| *open != letter),
            '"' | '\'' => quote = Some(letter),
            '#' if previous.is_whitespace() => {
                commands.push(&line[start..index]);
                return commands;
            }
            '(' if previous == '$' => substitutions += 1,
            ')' if substitutions > 0 => substitutions -= 1,
            ';' | '&' | '|' | '(' | ')' if substitutions == 0 => {
                commands.push(&line[start..index]);
                start = index + 1;
            }
            _ => {}
        }
        previous = letter;
    }
    commands.push(&line[start..]);
    commands
}

/// Returns the files that a text loads with `source` or `.`, also inside the quoted command of another shell.
pub(super) fn loaded_files(text: &str) -> Vec<String> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let is_separator = |letter: char| letter.is_whitespace() || ";&|()\"'".contains(letter);
    let mut files = Vec::new();
    for line in lines {
        let words = Vec::from_iter(line.split(is_separator).filter(|word| !word.is_empty()));
        files.extend(words.windows(2).filter(|pair| ["source", "."].contains(&pair[0])).map(|pair| pair[1].to_owned()));
    }
    files
}
