
use std::path::{Component, Path};

use ollin_fuzz::Fuzz;

use super::*;

#[test]
fn no_answer_of_a_host_names_a_file_outside_the_folder() {
    let answer = |name: &str| encode(&[(name.to_owned(), Some(b"x".to_vec()))].into(), &Files::new()).into_bytes();
    assert_eq!(HostReport::parse(&answer("keys/a $(b).json")).unwrap().files["keys/a $(b).json"], b"x");
    Fuzz::new("host-report").seeds(["keys/a.json", "keys/../../a", "/etc/a"].map(answer)).run(|bytes| {
        for name in HostReport::parse(bytes).unwrap_or_default().files.keys() {
            assert!(Path::new(name).components().all(|part| matches!(part, Component::Normal(_))));
        }
    });
}
