use std::assert_matches;

use ollin_fuzz::Fuzz;
use tempfile::NamedTempFile;

use super::*;

const FIRST: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
const SECOND: &str = "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359";

fn fingerprint(text: &str) -> B256 {
    FileVersion::of(text.into()).unwrap().fingerprint
}

#[test]
fn line_endings_comments_commas_case_and_order_make_no_difference() {
    let plain = fingerprint(&format!("a {FIRST} {SECOND}\nb {SECOND}\n"));
    for text in [
        format!("\u{feff}# Alice's \"nodes\"\r\n\r\na\t{FIRST}, {SECOND},\r\nb,{SECOND}#last"),
        format!("b {SECOND} # Bob\ra {SECOND}\ra {FIRST} {FIRST}\r"),
        format!("a {} 0x{}\n  b {SECOND}", FIRST.to_lowercase(), SECOND[2..].to_uppercase()),
    ] {
        assert_eq!(fingerprint(&text), plain, "{text:?}");
    }
    for text in [format!("a {SECOND}\nb {FIRST} {SECOND}"), format!("a {FIRST} {SECOND}\nb {SECOND}\nc")] {
        assert_ne!(fingerprint(&text), plain, "{text:?}");
    }
}

#[test]
fn an_error_gives_the_line_and_the_rule_but_no_secret() {
    let secret = "0123456789abcdef".repeat(4);
    for (text, expected) in [
        (format!("a {secret}"), "line 1: word 2 is no address"),
        (format!("a {FIRST}\r\n\rb {FIRST} 0x{secret}"), "line 3: word 3 is no address"),
        (format!("a {}", &FIRST[2..]), "word 2 is no address"),
        (format!("a {}", &FIRST[..41]), "word 2 is no address"),
        (format!("a, b {FIRST}"), "only one name"),
        (format!("a {}", FIRST.replace("5aA", "5AA")), "the checksum of 0x5AAeb"),
        (format!("a {FIRST},\n  {SECOND}"), "line 2: begin it with a name"),
        (format!("a: {FIRST}"), "line 1: begin it with a name"),
        (format!("a \"{FIRST}\""), "line 1 has quotes"),
        (format!("a {FIRST}\u{200b}"), "U+200B"),
    ] {
        let said = parse(&text).unwrap_err().to_string();
        assert!(said.contains(expected) && !said.contains(&secret), "{said}");
    }
    let large = NamedTempFile::new().unwrap();
    for blank in [&b"\n"[..], b"\xef\xbb\xbf", b"\xff\xfe\r\0\n\0"] {
        std::fs::write(large.path(), blank).unwrap();
        assert_matches!(read(large.path()), Err(FileFault::Empty));
    }
    std::fs::write(large.path(), "#".repeat(limit::ADDRESS_LIST.bytes() + 1)).unwrap();
    for (path, expected) in [(large.path(), "more than 1048576 bytes"), (&std::env::temp_dir(), "a regular file")] {
        assert!(LoginKeys::open(path).is_err_and(|error| error.to_string().contains(expected)), "{expected}");
    }
}

#[test]
fn a_change_takes_effect_at_the_second_read_and_an_invalid_file_never_does() {
    let (file, both) = (NamedTempFile::new().unwrap(), format!("a {FIRST}\nb {SECOND}\n"));
    std::fs::write(file.path(), &both).unwrap();
    let keys = LoginKeys::open(file.path()).unwrap();
    let reload = |text: &str| {
        std::fs::write(file.path(), text).unwrap();
        (keys.refresh().is_ok(), keys.of("b").contains(&SECOND.parse().unwrap()))
    };
    assert_eq!(["", "", "b 0x", "b 0x"].map(reload), [(false, true); 4]);
    assert_eq!(["a", &both, "a"].map(reload), [(true, true); 3], "the file is being written");
    assert_eq!(["# nobody", "# nobody"].map(reload), [(true, true), (true, false)]);
}

#[test]
fn a_fuzzed_file_allows_only_addresses_that_it_spells_out() {
    Fuzz::new("login-keys").seeds([format!("a {FIRST}, {SECOND}\r\n# b\nc\r").into_bytes()]).run(|bytes| {
        let Ok(version) = FileVersion::of(bytes.to_vec()) else { return };
        let text = String::from_utf8_lossy(bytes).to_lowercase();
        assert!(version.keys.values().flat_map(|addresses| addresses.iter()).all(|one| text.contains(&format!("{one:#x}"))));
    });
}
