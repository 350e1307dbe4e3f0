//! Keeps the generated tables of the manual equal to the code.
//!
//! A generated table stands between the lines `<!-- NAME: begin -->` and `<!-- NAME: end -->`. The crate that defines its rows
//! has a test, with a name that starts with `the_manual_lists_`, which passes the table to [`assert_current`].

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::Path;

const UPDATE_VARIABLE: &str = "OLLIN_UPDATE_MANUAL";

/// Checks that the table `name` on `page` equals `generated`, apart from white space around it. With `OLLIN_UPDATE_MANUAL=1`,
/// rewrites the table instead. `page` is a path from the root of the workspace, such as `docs/reference.md`.
///
/// # Panics
/// If the table differs, if the page does not have its two markers, or if the page cannot be read or written.
#[track_caller]
pub fn assert_current(page: &str, name: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page);
    let action = if std::env::var_os(UPDATE_VARIABLE).is_some_and(|value| value == "1") { rewrite } else { compare };
    if let Err(error) = action(&path, name, generated.trim()) {
        panic!("{page}: {error}");
    }
}

fn compare(path: &Path, name: &str, generated: &str) -> io::Result<()> {
    let (_lock, page) = lock_and_read(path)?;
    let mut written = page[between_markers(&page, name)?].trim().lines();
    let mut generated = generated.lines();
    loop {
        match (written.next(), generated.next()) {
            (None, None) => return Ok(()),
            (written, generated) if written == generated => {}
            (written, generated) => {
                let [written, generated] = [written, generated].map(|line| line.unwrap_or("(no more lines)"));
                return Err(io::Error::other(format!(
                    "the table `{name}` differs from the code\n  page: {written}\n  code: {generated}\n\
                     Make your change in the code, then run `{UPDATE_VARIABLE}=1 cargo test --workspace the_manual_lists_`."
                )));
            }
        }
    }
}

fn rewrite(path: &Path, name: &str, generated: &str) -> io::Result<()> {
    let (_lock, page) = lock_and_read(path)?;
    let mut updated = page.clone();
    updated.replace_range(between_markers(&page, name)?, &format!("\n\n{generated}\n\n"));
    if updated == page { Ok(()) } else { fs::write(path, updated) }
}

/// Reads a page under a lock that lasts as long as the returned file. Tests in other processes rewrite the page's other tables.
fn lock_and_read(path: &Path) -> io::Result<(File, String)> {
    let file = File::open(path)?;
    file.lock()?;
    let page = io::read_to_string(&file)?;
    Ok((file, page))
}

fn between_markers(page: &str, name: &str) -> io::Result<Range<usize>> {
    let (begin, end) = (format!("<!-- {name}: begin -->"), format!("<!-- {name}: end -->"));
    let only = |marker: &str| page.find(marker).filter(|first| page.rfind(marker) == Some(*first));
    match (only(&begin), only(&end)) {
        (Some(first), Some(last)) if first < last => Ok(first + begin.len()..last),
        _ => Err(io::Error::other(format!("the page needs one line `{begin}` and, after it, one line `{end}`"))),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    struct TemporaryPage(PathBuf);

    impl TemporaryPage {
        fn new(test: &str, text: &str) -> Self {
            let path = std::env::temp_dir().join(format!("ollin-manual-{}-{test}.md", std::process::id()));
            fs::write(&path, text).unwrap();
            Self(path)
        }
    }

    impl Drop for TemporaryPage {
        fn drop(&mut self) {
            fs::remove_file(&self.0).ok();
        }
    }

    fn section(name: &str, table: &str) -> String {
        format!("Before.\n<!-- {name}: begin -->\n\n{table}\n\n<!-- {name}: end -->\nAfter.\n")
    }

    #[test]
    fn a_stale_table_is_reported_with_its_first_difference_and_the_remedy() {
        let page = TemporaryPage::new("stale", &section("table", "a\nb"));
        compare(&page.0, "table", "a\nb").unwrap();
        for (generated, difference) in [
            ("a\nc\nd", "page: b\n  code: c\n"),
            ("a", "page: b\n  code: (no more lines)\n"),
            ("a\nb\nc", "page: (no more lines)\n  code: c\n"),
        ] {
            let message = compare(&page.0, "table", generated).unwrap_err().to_string();
            assert!(message.contains(difference) && message.contains("OLLIN_UPDATE_MANUAL=1"), "{message}");
        }
    }

    #[test]
    fn missing_repeated_and_swapped_markers_are_refused() {
        for page in ["", "<!-- t: begin -->", "<!-- t: end --><!-- t: begin -->", &section("t", "a").repeat(2)] {
            assert!(between_markers(page, "t").is_err(), "{page}");
        }
    }

    #[test]
    fn concurrent_rewrites_of_one_page_keep_each_other_and_the_text_around_them() {
        let names: Vec<_> = (0..64).map(|number| format!("table {number}")).collect();
        let text = |table| names.iter().map(|name| section(name, table)).collect::<String>();
        let page = TemporaryPage::new("concurrent", &text("the old rows"));
        let start = std::sync::Barrier::new(names.len());
        std::thread::scope(|scope| {
            for name in &names {
                scope.spawn(|| {
                    start.wait();
                    rewrite(&page.0, name, "new").unwrap();
                });
            }
        });
        assert_eq!(fs::read_to_string(&page.0).unwrap(), text("new"));
    }
}
