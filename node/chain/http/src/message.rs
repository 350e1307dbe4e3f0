//! Finds the cause of a refusal in the body of a response.

use serde_json::Value;

/// The number of bytes of a body that are searched.
const SEARCHED_BYTES: usize = 16 << 10;

/// Returns what a server says in the body of an error response, as one line: the message of a JSON error, the title of an HTML
/// page, or else the whole text. The result is empty for a binary body. Pass it through [`crate::redact_message`] before it is shown.
pub fn server_message(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(SEARCHED_BYTES)]);
    let text = text.trim();
    let message = if text.starts_with(['{', '[']) {
        json_message(text).unwrap_or_else(|| text.to_owned())
    } else if text.starts_with('<') {
        markup_message(text)
    } else {
        text.to_owned()
    };
    let is_binary = message.contains(|character: char| character.is_control() && !character.is_whitespace());
    if is_binary { String::new() } else { message.split_whitespace().collect::<Vec<_>>().join(" ") }
}

fn json_message(text: &str) -> Option<String> {
    let body: Value = serde_json::from_str(text).ok()?;
    ["/error/message", "/message", "/error", "/detail"].iter().find_map(|place| body.pointer(place)?.as_str()).map(str::to_owned)
}

/// Returns the title of an HTML page, or else the text between the tags.
fn markup_message(text: &str) -> String {
    let title = text.split_once("<title>").and_then(|(_, rest)| Some(rest.split_once("</title>")?.0));
    let between_tags = || text.split('<').filter_map(|tag| Some(tag.split_once('>')?.1)).collect::<Vec<_>>().join(" ");
    title.map_or_else(between_tags, str::to_owned)
}
