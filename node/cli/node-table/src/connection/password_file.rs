//! Looks up a password in a `.pgpass` file, whose lines have the form `host:port:database:user:password`.

/// Returns the password of the first line that matches the host, port, database and user in `wanted`. A `*` matches anything.
pub(super) fn find(file: &str, wanted: [&str; 4]) -> Option<String> {
    let matches = |fields: &Vec<String>| fields.iter().zip(wanted).all(|(field, wanted)| field == "*" || field == wanted);
    ollin_text::lines(file).map(fields).filter(|fields| fields.len() == 5).find(matches)?.pop()
}

/// Splits a line at its first four colons. A backslash escapes a colon or another backslash.
fn fields(line: &str) -> Vec<String> {
    let (mut fields, mut field, mut characters) = (Vec::new(), String::new(), line.chars().peekable());
    while let Some(character) = characters.next() {
        match character {
            '\\' => field.push(characters.next_if(|next| matches!(next, ':' | '\\')).unwrap_or('\\')),
            ':' if fields.len() < 4 => fields.push(std::mem::take(&mut field)),
            other => field.push(other),
        }
    }
    fields.push(field);
    fields
}
