use ollin_fuzz::Fuzz;

use super::*;

const WORDS: &str = "legal winner thank year wave sausage worth useful legal winner thank yellow";

#[test]
fn passwords_tokens_keys_and_mnemonics_are_redacted_in_common_formats() {
    let numbered: String = WORDS.split(' ').zip(1..).map(|(word, number)| format!("{number}. {word}\n")).collect();
    for (value, secret) in [
        ("postgresql://aztec:swordfish@db:5432/ha", "swordfish"),
        ("postgresql://aztec:s@w/o#r?d fish@db/ha", "fish"),
        ("aztec:swordfish@db/ha", "swordfish"),
        ("postgres://db/ha?user=aztec&password=swordfish", "swordfish"),
        ("host=db password='sword fish' user=aztec", "fish"),
        ("PGPASSWORD=swordfish", "swordfish"),
        (r#"{"path": "a.json", "password": "swordfish"}"#, "swordfish"),
        ("aztec:SwordFish", "SwordFish"),
        ("Bearer swordfish", "swordfish"),
        ("x-api-key: swordfish", "swordfish"),
        ("http://a.example,https://b.example/v3/SwordFish", "SwordFish"),
        ("https://SwordFish@b.example", "SwordFish"),
        ("b.example/v3/0123456789abcdef0123456789abcdef", "0123"),
        ("node-1 Zq3_x8LmT0aBcDeF-gHiJkLmNoPqRsTuVw", "Zq3"),
        (&format!("0x{}", "1f".repeat(31)), "1f1f"),
        (WORDS, "winner"),
        (&WORDS.replace(' ', ", "), "winner"),
        (&numbered, "winner"),
    ] {
        assert!(!hide(value).contains(secret) && hide(value).contains("<hidden"), "{}", hide(value));
    }
}

#[test]
fn values_without_secrets_are_not_redacted() {
    for value in [
        "http://proxy:8880/replica-3/cluster/status",
        "0x5fbdb2315678afecb367f032d93f642f64180aa3",
        "/var/lib/docker/volumes/0123456789abcdef0123/_data",
        "1=monkey:7000",
        "monkey:7000",
        "debug:sequencer,archiver",
        "a1b2c3d4e5f6a7b8c9d0.elb.example.com",
        "info;debug:sequencer,archiver",
        "--sequencer.l1PublishingTime",
    ] {
        assert_eq!(hide(value), value);
    }
}

#[test]
fn a_password_is_redacted_in_its_url_but_the_same_word_elsewhere_is_kept() {
    let message = "aztec cannot log in at postgres://aztec:aztec@db/ha: refused";
    assert_eq!(hide_arguments(message), "aztec cannot log in at postgres://aztec:<hidden>@db/ha: refused");
}

#[test]
fn a_fuzzed_password_is_hidden_whatever_characters_it_has() {
    Fuzz::new("password-in-url").seeds([b"p@ss: /?#".to_vec()]).dictionary(&["key=", "\"", "é"]).max_input_bytes(256).run(
        |bytes| {
            let noise = String::from_utf8_lossy(bytes);
            let hidden = hide(&format!("postgres://aztec:{noise}SwordFish@db/ha"));
            assert!(noise.contains("://") || !hidden.contains("SwordFish"), "{hidden}");
        },
    );
}
